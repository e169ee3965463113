{{- if .Values.prometheusRule.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "diststore.name" . }}
  labels:
    {{- include "diststore.labels" . | nindent 4 }}
    {{- with .Values.prometheusRule.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
# The file is a copy of observability/prometheus/alerts.yaml, because a chart cannot read outside of its folder.
spec: {{- .Files.Get "files/alerts.yaml" | nindent 2 }}
{{- end }}
