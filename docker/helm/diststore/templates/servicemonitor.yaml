{{- if .Values.serviceMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "diststore.name" . }}
  labels:
    {{- include "diststore.labels" . | nindent 4 }}
    {{- with .Values.serviceMonitor.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  # Selects the headless Service, which also lists the pods that are not ready, and the gateways' Service.
  selector:
    matchLabels: {{- include "diststore.release" . | nindent 6 }}
    matchExpressions: [{key: app.kubernetes.io/component, operator: In, values: [node, gateway]}]
  endpoints:
    {{- range $job, $path := dict "diststore" "/metrics" "diststore-queues" "/v1/queues/metrics" }}
    - port: http
      path: {{ $path }}
      interval: {{ $.Values.serviceMonitor.interval }}
      authorization:
        credentials:
          name: {{ include "diststore.secret" $ }}
          key: metrics-token
      # The alerts and Grafana's dashboard need the first two labels. A pod's name outlives its address.
      relabelings:
        - {action: replace, targetLabel: job, replacement: "{{ $job }}"}
        - {action: replace, targetLabel: cluster, replacement: "{{ $.Release.Namespace }}/{{ include "diststore.name" $ }}"}
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
    {{- end }}
{{- end }}
