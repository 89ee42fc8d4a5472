# One image for kv-server, kv-gateway and kv.
#   docker build -t quorumkv .
#   docker run -p 127.0.0.1:8080:8080 -e KV_AUTH_OPEN=true -v quorumkv:/var/lib/quorumkv quorumkv

FROM node:24-slim AS build
WORKDIR /src
COPY package.json package-lock.json .npmrc ./
COPY client/package.json client/
# No package needs its scripts: the storage engine comes with its binary.
RUN npm ci --ignore-scripts
COPY . .
RUN npm run build && sh deploy/install-locked.sh /opt/quorumkv

FROM node:24-slim
ENV NODE_ENV=production PATH=/opt/quorumkv/bin:$PATH
# A sidecar or a port forwarder makes other machines look local, so nobody is served without
# credentials or KV_AUTH_OPEN=true.
ENV QUORUMKV_REMOTE_CLIENTS=1
COPY --from=build /opt/quorumkv /opt/quorumkv
COPY deploy/container.env deploy/healthcheck.mjs /opt/quorumkv/
# RocksDB needs libatomic.
RUN apt-get update && apt-get install -y --no-install-recommends libatomic1 && rm -rf /var/lib/apt/lists
RUN install -d -o node -g node /var/lib/quorumkv

# Relative data directories (data/node1) are in the volume; nothing else is written.
WORKDIR /var/lib/quorumkv
VOLUME /var/lib/quorumkv
# The user node, by number: Kubernetes can't tell from a name that it is not root.
USER 1000:1000
EXPOSE 8080
STOPSIGNAL SIGTERM
HEALTHCHECK --interval=10s --timeout=10s --start-period=30s CMD ["node", "/opt/quorumkv/healthcheck.mjs"]
CMD ["kv-server", "--env-file", "/opt/quorumkv/container.env"]
