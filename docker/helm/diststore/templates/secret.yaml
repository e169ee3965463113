{{- if not .Values.existingSecret }}
{{- $name := include "diststore.name" . }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels: {{- include "diststore.labels" . | nindent 4 }}
  annotations:
    # The volumes outlive the release, so the access tokens for their data do too.
    helm.sh/resource-policy: keep
data:
  {{- with lookup "v1" "Secret" .Release.Namespace $name }}
  {{- /* An earlier version gave Prometheus the role read. */}}
  {{- $hash := get .data "metrics-token" | b64dec | sha256sum }}
  {{- $tokens := b64dec .data.tokens | replace (cat "read" $hash) (cat "metrics" $hash) }}
  {{- set .data "tokens" (b64enc $tokens) | toYaml | nindent 2 }}
  {{- else }}
  {{- $token := randAlphaNum 43 }}
  {{- $metricsToken := randAlphaNum 43 }}
  cluster-key: {{ randAlphaNum 43 | b64enc }}
  token: {{ b64enc $token }}
  metrics-token: {{ b64enc $metricsToken }}
  tokens: {{ printf "admin admin %s\nmetrics metrics %s\n" (sha256sum $token) (sha256sum $metricsToken) | b64enc }}
  {{- end }}
{{- end }}
