# Three nodes: kubectl apply -f deploy/kubernetes/quorumkv.yaml
# Other pods reach them at http://quorumkv:8080; any node answers any request.
apiVersion: v1
kind: Service
metadata:
  name: quorumkv
  labels: { app: quorumkv }
spec:
  selector: { app: quorumkv }
  ports:
    - { name: client, port: 8080, targetPort: client }
---
# Gives each node its own name, also before it is ready, since the nodes have to find each other.
apiVersion: v1
kind: Service
metadata:
  name: quorumkv-nodes
  labels: { app: quorumkv }
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app: quorumkv }
  ports:
    - { name: client, port: 8080, targetPort: client }
---
# One at a time, so that a majority remains.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: quorumkv
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: quorumkv }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: quorumkv
  labels: { app: quorumkv }
spec:
  serviceName: quorumkv-nodes
  # Further pods join by themselves. Before you lower it, run `kv members remove` for each pod that
  # goes: see docs/deploy.md.
  replicas: 3
  # The first start requires all nodes at once; updates are still one by one.
  podManagementPolicy: Parallel
  selector:
    matchLabels: { app: quorumkv }
  template:
    metadata:
      labels: { app: quorumkv }
    spec:
      enableServiceLinks: false
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        seccompProfile: { type: RuntimeDefault }
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: { app: quorumkv }
      containers:
        - name: node
          image: quorumkv:latest
          imagePullPolicy: IfNotPresent
          env:
            - name: NODE_ID
              valueFrom:
                fieldRef: { fieldPath: metadata.name }
            - { name: NODE_ADDR, value: ':8080' }
            # The pods that form the cluster; it stays the same when there are more.
            - name: CLUSTER_NODES
              value: quorumkv-0.quorumkv-nodes:8080,quorumkv-1.quorumkv-nodes:8080,quorumkv-2.quorumkv-nodes:8080
          ports:
            - { name: client, containerPort: 8080 }
          startupProbe:
            httpGet: { path: /livez, port: client }
            periodSeconds: 2
            failureThreshold: 150
          livenessProbe:
            httpGet: { path: /livez, port: client }
            periodSeconds: 10
            timeoutSeconds: 3
          readinessProbe:
            httpGet: { path: /readyz, port: client }
            periodSeconds: 2
            timeoutSeconds: 3
          resources:
            requests: { cpu: 250m, memory: 512Mi }
            limits: { memory: 2Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /var/lib/quorumkv }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 10Gi }
