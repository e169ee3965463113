apiVersion: v1
kind: Service
metadata:
  name: {{ include "diststore.name" . }}
  labels: {{- include "diststore.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- include "diststore.selector" . | nindent 4 }}
  # Celery records a task on a second connection, which must reach the node that delivered the task.
  sessionAffinity: ClientIP
  sessionAffinityConfig:
    clientIP:
      timeoutSeconds: 86400
  ports:
    - {name: http, port: 8181, targetPort: http}
    {{- if hasKey .Values.settings "Https:CertificateFile" }}
    - {name: https, port: 8444, targetPort: https}
    {{- end }}
    - {name: redis, port: 6379, targetPort: redis}
    - {name: redis-cache, port: 6380, targetPort: redis-cache}
---
# Lists every pod, for the StatefulSet, the gateways and Prometheus.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "diststore.name" . }}-nodes
  labels:
    {{- include "diststore.labels" . | nindent 4 }}
    app.kubernetes.io/component: node
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "diststore.selector" . | nindent 4 }}
  ports:
    - {name: http, port: 8181, targetPort: http}
    - {name: redis, port: 6379, targetPort: redis}
{{- range $ordinal := until 3 }}
{{- $pod := printf "%s-%d" (include "diststore.name" $) $ordinal }}
---
# Gives a voter an address that outlives its pod. DNS would cache a pod's former address for 30 s. The name is the
# pod's, so the pod finds itself in /etc/hosts, and needs no route to itself through the Service.
apiVersion: v1
kind: Service
metadata:
  name: {{ $pod }}
  labels: {{- include "diststore.labels" $ | nindent 4 }}
spec:
  # No pod gets ready before it reaches the voters.
  publishNotReadyAddresses: true
  selector:
    statefulset.kubernetes.io/pod-name: {{ $pod }}
  ports:
    - {name: voter, port: 12111, targetPort: voter}
{{- end }}
