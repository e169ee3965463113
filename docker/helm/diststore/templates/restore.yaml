{{- if .Values.restoring }}
{{- $name := include "diststore.name" . }}
{{- range $number := until (int .Values.replicas) }}
{{- $node := printf "%s-%d" $name $number }}
{{- with $ }}
{{- /* An existing volume stays, because it has the cluster's access tokens, revocations and settings. */}}
{{- if not (lookup "v1" "PersistentVolumeClaim" .Release.Namespace (print "data-" $node)) }}
---
# Replaces a lost volume. Later, the StatefulSet finds it by its name.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: data-{{ $node }}
  labels: {{- include "diststore.selector" . | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
spec: {{- include "diststore.dataClaim" . | nindent 2 }}
{{- end }}
---
# Has the settings and the volume of a node, and waits for "kubectl exec". The first gets the backup.
apiVersion: v1
kind: Pod
metadata:
  name: {{ $name }}-{{ $number | eq 0 | ternary "restore" (print "empty-" $number) }}
  labels:
    {{- include "diststore.labels" . | nindent 4 }}
    app.kubernetes.io/component: {{ $number | eq 0 | ternary "restore" "empty" }}
spec:
  {{- include "diststore.pod" . | nindent 2 }}
  hostname: {{ $node }}
  terminationGracePeriodSeconds: 1
  {{- if .Values.onePodPerMachine }}
  # A new local volume stays on the machine of its first pod.
  affinity:
    podAntiAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
        - topologyKey: kubernetes.io/hostname
          labelSelector:
            matchLabels: {{- include "diststore.release" . | nindent 14 }}
            matchExpressions: [{key: app.kubernetes.io/component, operator: In, values: [restore, empty]}]
  {{- end }}
  containers:
    - name: restore
      {{- include "diststore.container" . | nindent 6 }}
      command: [sleep, infinity]
      env:
        - {name: Diststore__Node__Name, value: {{ $node }}}
        {{- include "diststore.nodeEnv" . | nindent 8 }}
      resources: {{- toYaml .Values.resources | nindent 8 }}
      volumeMounts:
        {{- include "diststore.nodeMounts" . | nindent 8 }}
        {{- if and .Values.backup.claim (eq $number 0) }}
        - {name: backups, mountPath: /backups}
        {{- end }}
  volumes:
    {{- include "diststore.nodeVolumes" . | nindent 4 }}
    - name: data
      persistentVolumeClaim: {claimName: data-{{ $node }}}
    {{- if and .Values.backup.claim (eq $number 0) }}
    - name: backups
      persistentVolumeClaim: {claimName: {{ quote .Values.backup.claim }}}
    {{- end }}
{{- end }}
{{- end }}
{{- end }}
