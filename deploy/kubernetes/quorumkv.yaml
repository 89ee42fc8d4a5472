# Three nodes that require a token, without TLS and backups. This file is rendered from the Helm
# chart by deploy/helm/render-manifest.sh; don't edit it in the repository.
#
#   kubectl create secret generic quorumkv \
#     --from-literal=admin-token="$(openssl rand -hex 32)" \
#     --from-literal=peer-secret="$(openssl rand -hex 32)"
#   kubectl apply -f deploy/kubernetes/quorumkv.yaml
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: quorumkv
  labels:
    app: quorumkv
    app.kubernetes.io/name: quorumkv
    app.kubernetes.io/instance: quorumkv
    app.kubernetes.io/version: "0.19.0"
spec:
  podSelector:
    matchLabels:
      app: quorumkv
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels:
              app: quorumkv
      ports: [{ port: 8080 }, { port: 8081 }]
    - from:
        - podSelector: {}
      ports: [{ port: 8080 }]
---
# One at a time, so that a majority remains.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: quorumkv
  labels:
    app: quorumkv
    app.kubernetes.io/name: quorumkv
    app.kubernetes.io/instance: quorumkv
    app.kubernetes.io/version: "0.19.0"
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app: quorumkv
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: quorumkv
  labels:
    app: quorumkv
    app.kubernetes.io/name: quorumkv
    app.kubernetes.io/instance: quorumkv
    app.kubernetes.io/version: "0.19.0"
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: quorumkv
  labels:
    app: quorumkv
    app.kubernetes.io/name: quorumkv
    app.kubernetes.io/instance: quorumkv
    app.kubernetes.io/version: "0.19.0"
data:
  node.yaml: |
    advertisedHttpAddr: ${POD_NAME}.quorumkv-nodes.${POD_NAMESPACE}.svc:8080
    advertisedRpcAddr: ${POD_NAME}.quorumkv-nodes.${POD_NAMESPACE}.svc:8081
    auth:
      clients:
      - name: admin
        rights: admin
        token: ${KV_TOKEN}
      peerSecret: ${PEER_SECRET}
    cluster:
      peers:
      - http: quorumkv-0.quorumkv-nodes.${POD_NAMESPACE}.svc:8080
        id: quorumkv-0
        raft: quorumkv-0.quorumkv-nodes.${POD_NAMESPACE}.svc:8081
        rpc: quorumkv-0.quorumkv-nodes.${POD_NAMESPACE}.svc:8081
      - http: quorumkv-1.quorumkv-nodes.${POD_NAMESPACE}.svc:8080
        id: quorumkv-1
        raft: quorumkv-1.quorumkv-nodes.${POD_NAMESPACE}.svc:8081
        rpc: quorumkv-1.quorumkv-nodes.${POD_NAMESPACE}.svc:8081
      - http: quorumkv-2.quorumkv-nodes.${POD_NAMESPACE}.svc:8080
        id: quorumkv-2
        raft: quorumkv-2.quorumkv-nodes.${POD_NAMESPACE}.svc:8081
        rpc: quorumkv-2.quorumkv-nodes.${POD_NAMESPACE}.svc:8081
    httpAddr: :8080
    kubernetes:
      statefulSet: quorumkv
    raft:
      advertisedAddr: ${POD_NAME}.quorumkv-nodes.${POD_NAMESPACE}.svc:8081
      bindAddr: :8081
      dataDir: /var/lib/quorumkv/data/${POD_NAME}
      nodeID: ${POD_NAME}
    rpcAddr: :8081
---
# By the number of replicas, a node tells whether its pod is restarted or scaled away.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: quorumkv
  labels:
    app: quorumkv
    app.kubernetes.io/name: quorumkv
    app.kubernetes.io/instance: quorumkv
    app.kubernetes.io/version: "0.19.0"
rules:
  - apiGroups: [apps]
    resources: [statefulsets/scale]
    resourceNames: [quorumkv]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: quorumkv
  labels:
    app: quorumkv
    app.kubernetes.io/name: quorumkv
    app.kubernetes.io/instance: quorumkv
    app.kubernetes.io/version: "0.19.0"
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: quorumkv }
subjects:
  - { kind: ServiceAccount, name: quorumkv }
---
# For clients. Any node answers any request.
apiVersion: v1
kind: Service
metadata:
  name: quorumkv
  labels:
    app: quorumkv
    app.kubernetes.io/name: quorumkv
    app.kubernetes.io/instance: quorumkv
    app.kubernetes.io/version: "0.19.0"
spec:
  type: ClusterIP
  selector:
    app: quorumkv
  ports:
    - { name: client, port: 8080, targetPort: client }
---
# Gives each node its own name, also before it is ready, since the nodes have to find each other.
apiVersion: v1
kind: Service
metadata:
  name: quorumkv-nodes
  labels:
    app: quorumkv
    app.kubernetes.io/name: quorumkv
    app.kubernetes.io/instance: quorumkv
    app.kubernetes.io/version: "0.19.0"
    app.kubernetes.io/component: nodes
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app: quorumkv
  ports:
    - { name: client, port: 8080, targetPort: client }
    - { name: peer, port: 8081, targetPort: peer }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: quorumkv
  labels:
    app: quorumkv
    app.kubernetes.io/name: quorumkv
    app.kubernetes.io/instance: quorumkv
    app.kubernetes.io/version: "0.19.0"
spec:
  serviceName: quorumkv-nodes
  replicas: 3
  # The first start requires all nodes at once; updates are still one by one.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app: quorumkv
  template:
    metadata:
      labels:
        app: quorumkv
        app.kubernetes.io/instance: quorumkv
        app.kubernetes.io/name: quorumkv
      annotations:
        # Leaves out cluster.peers and recovery, so that a change of those restarts no pod.
        checksum/settings: "42befce36b91e7a0c297bd0431f53b4b1c72054b0fd57474562f35a61192b038"
    spec:
      serviceAccountName: quorumkv
      automountServiceAccountToken: true
      enableServiceLinks: false
      # After the delay, a node may have to leave the cluster, and to archive its last writes.
      terminationGracePeriodSeconds: 45
      securityContext:
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 1000
        runAsNonRoot: true
        runAsUser: 1000
        seccompProfile:
          type: RuntimeDefault
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app: quorumkv
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                labelSelector:
                  matchLabels:
                    app: quorumkv
                topologyKey: kubernetes.io/hostname
      containers:
        - name: node
          image: "quorumkv:0.19.0"
          imagePullPolicy: IfNotPresent
          command: [kv-server, --config, /etc/quorumkv/config/node.yaml]
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: POD_NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
            # Not in the ConfigMap, which pods with the previous image read during an upgrade.
            - name: KV_CLUSTER_NAME
              value: "$(POD_NAMESPACE).quorumkv"
            - name: KV_CLUSTER_FORMER_NAME
              value: quorumkv
            - name: PEER_SECRET
              valueFrom: { secretKeyRef: { name: quorumkv, key: peer-secret } }
            # The following also let kv work in the pod, by kubectl exec.
            - name: KV_TOKEN
              valueFrom: { secretKeyRef: { name: quorumkv, key: admin-token } }
            - name: KV_ENDPOINTS
              value: http://$(POD_NAME).quorumkv-nodes.$(POD_NAMESPACE).svc:8080
          ports:
            - { name: client, containerPort: 8080 }
            - { name: peer, containerPort: 8081 }
          startupProbe:
            httpGet: { path: /livez, port: client, scheme: HTTP }
            periodSeconds: 2
            timeoutSeconds: 3
            # A day: a node reads its whole log before it listens, and a restart would begin anew.
            failureThreshold: 43200
          livenessProbe:
            httpGet: { path: /livez, port: client, scheme: HTTP }
            periodSeconds: 10
            timeoutSeconds: 3
          readinessProbe:
            httpGet: { path: /readyz, port: client, scheme: HTTP }
            periodSeconds: 2
            timeoutSeconds: 3
          lifecycle:
            preStop:
              exec: { command: [sleep, "5"] }
          resources:
            limits:
              memory: 2Gi
            requests:
              cpu: 250m
              memory: 512Mi
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
          volumeMounts:
            - { name: data, mountPath: /var/lib/quorumkv }
            - { name: config, mountPath: /etc/quorumkv/config, readOnly: true }
            - { name: quorumkv-tmp, mountPath: /tmp }
      volumes:
        - name: config
          configMap: { name: quorumkv }
        # For kv, which replays an archive and spools an import there.
        - name: quorumkv-tmp
          emptyDir: {}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: "10Gi" }
