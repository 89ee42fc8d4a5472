{{- if .Values.metrics.prometheusRule.enabled -}}
{{- if not .Values.metrics.serviceMonitor.enabled -}}
{{- fail "metrics.prometheusRule needs metrics.serviceMonitor, because the rules query its scrape job" -}}
{{- end -}}
{{- /* Each metric gets this release's job, or two releases would raise each other's alerts. */ -}}
{{- $job := printf "job=%q" (include "quorumkv.job" .) -}}
{{- $rules := .Files.Get "prometheus-alerts.yaml" | fromYaml -}}
{{- range $group := $rules.groups -}}
{{- range $rule := $group.rules -}}
{{- $expr := regexReplaceAll "\\b(kv_\\w+|up|ALERTS|quorumkv:\\w+)\\b(?:\\{([^}]*)\\})?" $rule.expr (printf "${1}{%s,${2}}" $job) -}}
{{- $_ := set $rule "expr" (replace ",}" "}" $expr) -}}
{{- end -}}
{{- end -}}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "quorumkv.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- merge (include "quorumkv.labels" . | fromYaml) .Values.metrics.prometheusRule.labels | toYaml | nindent 4 }}
spec: {{- toYaml $rules | nindent 2 }}
{{- end }}
