{{- if .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "diststore.name" . }}
  labels: {{- include "diststore.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "diststore.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    # The nodes, the backups and the test.
    - from:
        - podSelector:
            matchLabels: {{- include "diststore.release" . | nindent 14 }}
    {{- with .Values.networkPolicy.clients }}
    - from: {{- toYaml . | nindent 8 }}
      ports: [{port: http}, {port: https}, {port: redis}, {port: redis-cache}]
    {{- end }}
{{- end }}
