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
    # The nodes, the jobs and the test.
    - from:
        - podSelector:
            matchLabels: {{- include "diststore.release" . | nindent 14 }}
            matchExpressions: [{key: app.kubernetes.io/component, operator: NotIn, values: [gateway]}]
    # The gateways, and the pods of this namespace that have a gateway as a sidecar.
    - from:
        - podSelector:
            matchLabels: {{- include "diststore.gatewaySelector" . | nindent 14 }}
        - podSelector:
            matchLabels: {diststore/gateway-of: {{ include "diststore.name" . }}}
      ports: [{port: gateways}]
    {{- with .Values.networkPolicy.clients }}
    - from: {{- toYaml . | nindent 8 }}
      ports: [{port: http}, {port: https}, {port: redis}, {port: redis-cache}]
    {{- end }}
{{- if .Values.gateways.replicas }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "diststore.name" . }}-gateway
  labels: {{- include "diststore.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "diststore.gatewaySelector" . | nindent 6 }}
  policyTypes: [Ingress]
  {{- with .Values.networkPolicy.clients }}
  ingress:
    - from: {{- toYaml . | nindent 8 }}
      ports: [{port: http}, {port: https}, {port: redis}, {port: redis-cache}]
  {{- end }}
{{- end }}
{{- end }}
