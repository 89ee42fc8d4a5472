{{- /* The Secrets that the values name. One that is missing may still come, as from an operator. */}}
{{- $authKeys := list "admin-token" "peer-secret" }}
{{- if include "quorumkv.hasMetricsToken" . }}{{ $authKeys = append $authKeys "metrics-token" }}{{ end }}
{{- $uses := list
  (dict "value" "auth.existingSecret" "name" .Values.auth.existingSecret "keys" $authKeys)
  (dict "value" "tls.existingSecret" "name" .Values.tls.existingSecret "keys" (list "tls.crt" "tls.key" "ca.crt")) }}
{{- /* Other settings may take the key of the bucket from variables with other names. */}}
{{- if and .Values.backups.to (not .Values.extraEnv) (not (dig "backups" "s3" "" .Values.config)) }}
{{- $uses = append $uses (dict "value" "backups.s3.existingSecret" "name" .Values.backups.s3.existingSecret
  "keys" (list "AWS_ACCESS_KEY_ID" "AWS_SECRET_ACCESS_KEY") "unless" "KV_BACKUPS_S3_ACCESS_KEY_ID") }}
{{- end }}
{{- range $use := $uses }}
{{- if $use.name }}
{{- with lookup "v1" "Secret" $.Release.Namespace $use.name }}
{{- $data := .data | default dict }}
{{- if ne (dig "annotations" "meta.helm.sh/release-name" "" .metadata) $.Release.Name }}
{{- range $use.keys }}
{{- if not (or (get $data .) (get $data ($use.unless | default .))) }}
{{- fail (printf "%s: the Secret %s has no key %s, only [%s]; add it" $use.value $use.name . (keys $data | sortAlpha | join ", ")) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
