{{- if .Values.restoring }}
{{- $name := include "diststore.name" . }}
# The volume of the first node. If it still exists, Helm refuses the upgrade. Later, the StatefulSet finds it by its name.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: data-{{ $name }}-0
  labels: {{- include "diststore.selector" . | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
spec: {{- include "diststore.dataClaim" . | nindent 2 }}
---
# Has the settings and the volume of the first node, and waits for "kubectl exec".
apiVersion: v1
kind: Pod
metadata:
  name: {{ $name }}-restore
  labels: {{- include "diststore.labels" . | nindent 4 }}
spec:
  {{- include "diststore.pod" . | nindent 2 }}
  hostname: {{ $name }}-0
  terminationGracePeriodSeconds: 1
  containers:
    - name: restore
      {{- include "diststore.container" . | nindent 6 }}
      command: [sleep, infinity]
      env:
        - {name: Diststore__Node__Name, value: {{ $name }}-0}
        {{- include "diststore.nodeEnv" . | nindent 8 }}
      resources: {{- toYaml .Values.resources | nindent 8 }}
      volumeMounts:
        {{- include "diststore.nodeMounts" . | nindent 8 }}
        {{- if .Values.backup.claim }}
        - {name: backups, mountPath: /backups}
        {{- end }}
  volumes:
    {{- include "diststore.nodeVolumes" . | nindent 4 }}
    - name: data
      persistentVolumeClaim: {claimName: data-{{ $name }}-0}
    {{- with .Values.backup.claim }}
    - name: backups
      persistentVolumeClaim: {claimName: {{ quote . }}}
    {{- end }}
{{- end }}
