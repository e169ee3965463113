# Any two pods can be the masters, and two of three voters must run. So only one pod may stop, however many there are.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "diststore.name" . }}
  labels: {{- include "diststore.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "diststore.selector" . | nindent 6 }}
