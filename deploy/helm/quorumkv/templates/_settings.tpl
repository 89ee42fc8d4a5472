{{/* The settings of the nodes but for cluster.peers. Each node replaces ${...} by its variables. */}}
{{- define "quorumkv.settings" -}}
{{- $settings := include "quorumkv.ownSettings" . | fromYaml -}}
{{- $clients := concat $settings.auth.clients (dig "auth" "clients" list .Values.config) -}}
{{- $settings = mustMergeOverwrite $settings (deepCopy .Values.config) -}}
{{- $_ := set $settings.auth "clients" $clients -}}
{{- toYaml $settings -}}
{{- end }}

{{- define "quorumkv.domain" -}}
{{ include "quorumkv.name" . }}-nodes.${POD_NAMESPACE}.svc
{{- end }}

{{- define "quorumkv.ownSettings" -}}
{{- $host := printf "${POD_NAME}.%s" (include "quorumkv.domain" .) -}}
httpAddr: ':8080'
advertisedHttpAddr: '{{ $host }}:8080'
rpcAddr: ':8081'
advertisedRpcAddr: '{{ $host }}:8081'
raft:
  nodeID: '${POD_NAME}'
  bindAddr: ':8081'
  advertisedAddr: '{{ $host }}:8081'
  dataDir: '/var/lib/quorumkv/data/${POD_NAME}'
kubernetes:
  statefulSet: {{ include "quorumkv.name" . | quote }}
auth:
  peerSecret: '${PEER_SECRET}'
  clients:
    - { name: admin, token: '${KV_TOKEN}', rights: admin }
    {{- if include "quorumkv.hasMetricsToken" . }}
    - { name: metrics, token: '${METRICS_TOKEN}', rights: metrics }
    {{- end }}
{{- if .Values.tls.enabled }}
tls:
  certFile: /etc/quorumkv/tls/tls.crt
  keyFile: /etc/quorumkv/tls/tls.key
  caFile: /etc/quorumkv/tls/ca.crt
{{- end }}
{{- if .Values.etcd.enabled }}
etcd:
  addr: ':2379'
  advertisedAddr: '{{ $host }}:2379'
{{- end }}
{{- with .Values.backups }}
{{- if and .to .existingClaim }}
{{- fail "backups.to can't be combined with backups.existingClaim; set only one" }}
{{- end }}
{{- if or .to .existingClaim }}
backups:
  to: {{ .to | default "/var/backups/quorumkv" | quote }}
  every: {{ .every | toJson }}
  keep: {{ .keep | toJson }}
  restore: {{ .restore }}
  {{- if .to }}
  s3:
    endpoint: {{ .s3.endpoint | quote }}
    region: {{ .s3.region | quote }}
    credentialChain: {{ not .s3.existingSecret }}
  {{- end }}
{{- end }}
{{- end }}
{{- end }}

{{/*
The name that tells this release from others in an archive. Empty if the values name the cluster.
A name has 64 characters at most.
*/}}
{{- define "quorumkv.clusterName" -}}
{{- $isNamed := dig "cluster" "name" "" .Values.config -}}
{{- range .Values.extraEnv }}{{ if eq .name "KV_CLUSTER_NAME" }}{{ $isNamed = true }}{{ end }}{{ end -}}
{{- if not $isNamed -}}
{{- $full := printf "%s.%s" .Release.Namespace (include "quorumkv.name" .) -}}
{{- if le (len $full) 64 -}}
$(POD_NAMESPACE).{{ include "quorumkv.name" . }}
{{- else -}}
{{ trunc 55 $full }}-{{ sha256sum $full | trunc 8 }}
{{- end -}}
{{- end -}}
{{- end }}

{{/* The settings for the value recovery, which --reuse-values may lack. */}}
{{- define "quorumkv.recovery" -}}
{{- $recovery := .Values.recovery | default dict -}}
{{- $name := include "quorumkv.name" . -}}
{{- $rejoin := $recovery.rejoin | default list -}}
{{- range append $rejoin $recovery.forceNewCluster | compact -}}
{{- if not (regexMatch (printf "^%s-[0-8]$" $name) .) -}}
{{- fail (printf "recovery: %s is not a pod of this release; use a name such as %s-0" . $name) -}}
{{- end -}}
{{- end -}}
{{- if has $recovery.forceNewCluster $rejoin -}}
{{- fail "recovery.rejoin includes the recovery.forceNewCluster pod; list only the other pods" -}}
{{- end -}}
{{- if and $recovery.restoreAt (has (dig "backups" "restore" "manual" (include "quorumkv.settings" . | fromYaml)) (list "manual" "never")) -}}
{{- fail "recovery.restoreAt needs a backup target, and backups.restore set to if-exists or always" -}}
{{- end -}}
{{- if or $recovery.forceNewCluster $rejoin $recovery.restoreAt $recovery.skipFailedEntry }}
{{- $time := required "recovery needs recovery.requestedAt; set it to the output of: date -u +%FT%TZ" $recovery.requestedAt }}
{{- if (mustToDate "2006-01-02T15:04:05Z07:00" $time).After (now | dateModify "5m") }}
{{- fail "recovery.requestedAt is in the future; set it to the output of: date -u +%FT%TZ" }}
{{- end }}
recovery: {{ omit $recovery "takeOver" "acceptCopy" | toJson }}
{{- end }}
{{- with $recovery.takeOver }}
backups: { takeOver: {{ quote . }} }
{{- end }}
{{- with $recovery.acceptCopy }}
cluster: { acceptCopy: {{ join "," . | quote }} }
{{- end }}
{{- end }}
