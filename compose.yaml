# Three nodes, and a gateway on port 8080 of this machine:
#   docker compose up --build --wait
#   curl localhost:8080/set -d '{"key": "colour", "value": "blue"}'
name: quorumkv

x-node: &node
  image: quorumkv
  # node1 builds the image for all services, since concurrent builds of one tag can collide.
  pull_policy: never
  # Unlike on-failure, this also applies after a reboot. Stop a node that you remove from the cluster.
  restart: unless-stopped
  read_only: true
  stop_grace_period: 30s
  ulimits: { core: 0 }

x-cluster: &cluster
  CLUSTER_NODES: node1:8080,node2:8080,node3:8080
  # The containers call each other without credentials.
  KV_AUTH_OPEN: 'true'

services:
  node1:
    <<: *node
    build: .
    hostname: node1
    environment: { <<: *cluster, NODE_ID: node1 }
    volumes: ['node1:/var/lib/quorumkv']
  node2:
    <<: *node
    hostname: node2
    environment: { <<: *cluster, NODE_ID: node2 }
    volumes: ['node2:/var/lib/quorumkv']
  node3:
    <<: *node
    hostname: node3
    environment: { <<: *cluster, NODE_ID: node3 }
    volumes: ['node3:/var/lib/quorumkv']
  gateway:
    <<: *node
    command: ['kv-gateway']
    environment: { <<: *cluster, GATEWAY_ADDR: ':8080' }
    # Everybody who can reach PUBLISH_IP has full access, so add credentials before you change it.
    ports: ['${PUBLISH_IP:-127.0.0.1}:8080:8080']
    depends_on: [node1, node2, node3]

volumes:
  node1:
  node2:
  node3:
