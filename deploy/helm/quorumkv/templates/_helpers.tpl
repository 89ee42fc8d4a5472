{{/* Short enough for the names and labels that Kubernetes derives from it. */}}
{{- define "quorumkv.name" -}}
{{- $name := ternary .Release.Name (printf "%s-quorumkv" .Release.Name) (contains "quorumkv" .Release.Name) -}}
{{- .Values.fullnameOverride | default $name | trunc 46 | trimSuffix "-" -}}
{{- end }}

{{- define "quorumkv.selector" -}}
app: {{ include "quorumkv.name" . }}
{{- end }}

{{- define "quorumkv.podLabels" -}}
{{ include "quorumkv.selector" . }}
app.kubernetes.io/name: quorumkv
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- define "quorumkv.labels" -}}
{{ include "quorumkv.podLabels" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ .Chart.Name }}-{{ .Chart.Version | replace "+" "_" }}
{{- end }}

{{- define "quorumkv.serviceAccount" -}}
{{- $default := ternary (include "quorumkv.name" .) "default" .Values.serviceAccount.create -}}
{{- .Values.serviceAccount.name | default $default -}}
{{- end }}

{{- define "quorumkv.authSecret" -}}
{{- .Values.auth.existingSecret | default (include "quorumkv.name" .) -}}
{{- end }}

{{- define "quorumkv.tlsSecret" -}}
{{- .Values.tls.existingSecret | default (printf "%s-tls" (include "quorumkv.name" .)) -}}
{{- end }}

{{- define "quorumkv.scheme" -}}
{{- ternary "https" "http" .Values.tls.enabled -}}
{{- end }}

{{/* Not empty if Prometheus uses the key metrics-token. */}}
{{- define "quorumkv.hasMetricsToken" -}}
{{- with .Values.metrics.serviceMonitor }}{{ if and .enabled (not .tokenSecret) }}true{{ end }}{{ end -}}
{{- end }}

{{/* The job of Prometheus. The alert rules expect "quorumkv" in it. */}}
{{- define "quorumkv.job" -}}
quorumkv/{{ .Release.Namespace }}/{{ include "quorumkv.name" . }}
{{- end }}

{{/* The host names of the certificate, as a JSON list. A wildcard covers the pods to come. */}}
{{- define "quorumkv.hostNames" -}}
{{- $name := include "quorumkv.name" . -}}
{{- $service := printf "%s.%s.svc" $name .Release.Namespace -}}
{{- $pods := printf "*.%s-nodes.%s.svc" $name .Release.Namespace -}}
{{- $names := list $name (printf "%s.%s" $name .Release.Namespace) "localhost" -}}
{{- range list $service $pods -}}
{{- $names = concat $names (list . (printf "%s.%s" . $.Values.clusterDomain)) -}}
{{- end -}}
{{- concat $names .Values.tls.extraNames | toJson -}}
{{- end }}

{{/*
The number that kubectl scale has set stays until the value changes. Helm 4 would refuse to set it
back, and Helm 3 would add or remove members unasked.
*/}}
{{- define "quorumkv.replicas" -}}
{{- $replicas := .Values.replicas | int | toString -}}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (include "quorumkv.name" .) -}}
{{- $previous := dig "annotations" "quorumkv/replicas" "" .metadata -}}
{{- if eq $replicas $previous }}{{ $replicas = .spec.replicas }}{{ end -}}
{{- end -}}
{{- $replicas -}}
{{- end }}

{{/* OpenShift assigns the ids. Helm drops nulls in a parent chart, so they can't remove ours. */}}
{{- define "quorumkv.podSecurityContext" -}}
{{- $setting := toString .Values.openShift -}}
{{- $isDetected := .Capabilities.APIVersions.Has "security.openshift.io/v1" -}}
{{- $context := deepCopy (.Values.podSecurityContext | default dict) -}}
{{- if or (eq $setting "true") (and $isDetected (ne $setting "false")) -}}
{{- range list "runAsUser" "runAsGroup" "fsGroup" -}}
{{- if eq (get $context . | int) 1000 }}{{ $_ := unset $context . }}{{ end -}}
{{- end -}}
{{- end -}}
{{- toYaml $context -}}
{{- end }}
