{{- $name := include "quorumkv.name" . -}}
{{- $secret := include "quorumkv.authSecret" . -}}
{{- $scheme := include "quorumkv.scheme" . -}}
{{- $ownPods := dict "matchLabels" (include "quorumkv.selector" . | fromYaml) -}}
{{- $needsTmp := true -}}
{{- range .Values.extraVolumeMounts }}{{ if eq (clean .mountPath) "/tmp" }}{{ $needsTmp = false }}{{ end }}{{ end -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "quorumkv.labels" . | nindent 4 }}
  annotations:
    quorumkv/replicas: {{ .Values.replicas | quote }}
spec:
  serviceName: {{ $name }}-nodes
  replicas: {{ include "quorumkv.replicas" . }}
  # The first start requires all nodes at once; updates are still one by one.
  podManagementPolicy: Parallel
  selector: {{- toYaml $ownPods | nindent 4 }}
  template:
    metadata:
      labels: {{- merge (include "quorumkv.podLabels" . | fromYaml) .Values.podLabels | toYaml | nindent 8 }}
      annotations:
        # Leaves out cluster.peers and recovery, so that a change of those restarts no pod.
        checksum/settings: {{ include "quorumkv.settings" . | sha256sum | quote }}
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      serviceAccountName: {{ include "quorumkv.serviceAccount" . }}
      automountServiceAccountToken: true
      enableServiceLinks: false
      # After the delay, a node may have to leave the cluster, and to archive its last writes.
      terminationGracePeriodSeconds: {{ add .Values.stopDelaySeconds 40 }}
      securityContext: {{- include "quorumkv.podSecurityContext" . | nindent 8 }}
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- if ne .Values.spread.zones "none" }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: {{ eq .Values.spread.zones "required" | ternary "DoNotSchedule" "ScheduleAnyway" }}
          labelSelector: {{- toYaml $ownPods | nindent 12 }}
      {{- end }}
      {{- if or .Values.nodeAffinity (ne .Values.spread.hosts "none") }}
      affinity:
        {{- with .Values.nodeAffinity }}
        nodeAffinity: {{- toYaml . | nindent 10 }}
        {{- end }}
        {{- $sameHost := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $ownPods }}
        {{- if eq .Values.spread.hosts "required" }}
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution: {{- list $sameHost | toYaml | nindent 12 }}
        {{- else if eq .Values.spread.hosts "preferred" }}
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm: {{- toYaml $sameHost | nindent 16 }}
        {{- end }}
      {{- end }}
      containers:
        - name: node
          image: {{ printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: [kv-server, --config, /etc/quorumkv/config/node.yaml]
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: POD_NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
            {{- with include "quorumkv.clusterName" . }}
            # Not in the ConfigMap, which pods with the previous image read during an upgrade.
            - name: KV_CLUSTER_NAME
              value: {{ quote . }}
            - name: KV_CLUSTER_FORMER_NAME
              value: quorumkv
            {{- end }}
            - name: PEER_SECRET
              valueFrom: { secretKeyRef: { name: {{ $secret }}, key: peer-secret } }
            {{- if include "quorumkv.hasMetricsToken" . }}
            - name: METRICS_TOKEN
              valueFrom: { secretKeyRef: { name: {{ $secret }}, key: metrics-token } }
            {{- end }}
            # The following also let kv work in the pod, by kubectl exec.
            - name: KV_TOKEN
              valueFrom: { secretKeyRef: { name: {{ $secret }}, key: admin-token } }
            - name: KV_ENDPOINTS
              value: {{ $scheme }}://$(POD_NAME).{{ $name }}-nodes.$(POD_NAMESPACE).svc:8080
            {{- if .Values.tls.enabled }}
            - name: KV_CA
              value: /etc/quorumkv/tls/ca.crt
            {{- end }}
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          {{- with .Values.backups.s3.existingSecret }}
          envFrom:
            - secretRef: { name: {{ . }} }
          {{- end }}
          ports:
            - { name: client, containerPort: 8080 }
            - { name: peer, containerPort: 8081 }
            {{- if .Values.etcd.enabled }}
            - { name: etcd, containerPort: 2379 }
            {{- end }}
          startupProbe:
            httpGet: { path: /livez, port: client, scheme: {{ upper $scheme }} }
            periodSeconds: 2
            timeoutSeconds: 3
            # A day: a node reads its whole log before it listens, and a restart would begin anew.
            failureThreshold: 43200
          livenessProbe:
            httpGet: { path: /livez, port: client, scheme: {{ upper $scheme }} }
            periodSeconds: 10
            timeoutSeconds: 3
          readinessProbe:
            httpGet: { path: /readyz, port: client, scheme: {{ upper $scheme }} }
            periodSeconds: 2
            timeoutSeconds: 3
          lifecycle:
            preStop:
              exec: { command: [sleep, {{ .Values.stopDelaySeconds | quote }}] }
          resources: {{- toYaml .Values.resources | nindent 12 }}
          securityContext: {{- toYaml .Values.securityContext | nindent 12 }}
          volumeMounts:
            - { name: data, mountPath: /var/lib/quorumkv }
            - { name: config, mountPath: /etc/quorumkv/config, readOnly: true }
            {{- if $needsTmp }}
            - { name: quorumkv-tmp, mountPath: /tmp }
            {{- end }}
            {{- if .Values.tls.enabled }}
            - { name: tls, mountPath: /etc/quorumkv/tls, readOnly: true }
            {{- end }}
            {{- if .Values.backups.existingClaim }}
            - { name: backups, mountPath: /var/backups/quorumkv }
            {{- end }}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        - name: config
          configMap: { name: {{ $name }} }
        {{- if $needsTmp }}
        # For kv, which replays an archive and spools an import there.
        - name: quorumkv-tmp
          emptyDir: {}
        {{- end }}
        {{- if .Values.tls.enabled }}
        - name: tls
          secret:
            secretName: {{ include "quorumkv.tlsSecret" . }}
            # Not the key of a generated CA.
            items:
              - { key: tls.crt, path: tls.crt }
              - { key: tls.key, path: tls.key }
              - { key: ca.crt, path: ca.crt }
        {{- end }}
        {{- with .Values.backups.existingClaim }}
        - name: backups
          persistentVolumeClaim: { claimName: {{ . }} }
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests: { storage: {{ .Values.storage.size | quote }} }
