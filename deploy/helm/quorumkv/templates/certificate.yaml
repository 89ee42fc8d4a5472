{{- $tls := .Values.tls }}
{{- $name := include "quorumkv.name" . }}
{{- $secret := include "quorumkv.tlsSecret" . }}
{{- $hostNames := include "quorumkv.hostNames" . }}
{{- if and $tls.existingSecret $tls.certManager.issuerRef }}
{{- fail "tls.existingSecret can't be combined with tls.certManager.issuerRef; set only one" }}
{{- else if and (not $tls.enabled) (or $tls.existingSecret $tls.certManager.issuerRef) }}
{{- fail "tls.existingSecret and tls.certManager.issuerRef need tls.enabled" }}
{{- else if $tls.certManager.issuerRef }}
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "quorumkv.labels" . | nindent 4 }}
spec:
  secretName: {{ $secret }}
  issuerRef: {{- toYaml $tls.certManager.issuerRef | nindent 4 }}
  commonName: {{ $name }}
  dnsNames: {{- fromJsonArray $hostNames | toYaml | nindent 4 }}
  # A node shows its certificate to the others as a client, too.
  usages: [digital signature, server auth, client auth]
  privateKey: { algorithm: ECDSA, size: 256, rotationPolicy: Always }
  duration: {{ $tls.certManager.duration }}
  renewBefore: {{ $tls.certManager.renewBefore }}
{{- else if and $tls.enabled (not $tls.existingSecret) }}
{{- /* The CA is kept, and so is the certificate while its names are the same. */}}
{{- $kept := lookup "v1" "Secret" .Release.Namespace $secret }}
{{- $data := $kept.data | default dict }}
{{- $checksum := sha256sum $hostNames }}
{{- if ne $checksum (dig "metadata" "annotations" "checksum/names" "" $kept) }}
{{- $ca := dict }}
{{- if hasKey $data "ca.key" }}
{{- $ca = buildCustomCert (get $data "ca.crt") (get $data "ca.key") }}
{{- else }}
{{- $ca = genCA (printf "%s CA" $name) 3650 }}
{{- end }}
{{- $issued := genSignedCert $name nil (fromJsonArray $hostNames) 3650 $ca }}
{{- $data = dict "ca.crt" (b64enc $ca.Cert) "ca.key" (b64enc $ca.Key) "tls.crt" (b64enc $issued.Cert) "tls.key" (b64enc $issued.Key) }}
{{- end }}
apiVersion: v1
kind: Secret
type: kubernetes.io/tls
metadata:
  name: {{ $secret }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "quorumkv.labels" . | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
    checksum/names: {{ $checksum | quote }}
data: {{- toYaml $data | nindent 2 }}
{{- end }}
