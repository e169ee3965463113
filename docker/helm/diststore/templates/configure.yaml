{{- if not .Values.restoring }}
# Applies the cluster-wide settings. The nodes do not get them as variables, so a change restarts no pod.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "diststore.name" . }}-configure
  labels: {{- include "diststore.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: post-install,post-upgrade,post-rollback
spec:
  # A node can restart during the request, and the cluster refuses Masters:MinInSync=2 until two masters are in sync.
  backoffLimit: 6
  ttlSecondsAfterFinished: 86400
  template:
    metadata:
      labels: {{- include "diststore.release" . | nindent 8 }}
    spec:
      {{- include "diststore.pod" . | nindent 6 }}
      restartPolicy: Never
      containers:
        - name: configure
          {{- include "diststore.container" . | nindent 10 }}
          # Without --yes, a cluster with the restored data of a full cache would refuse its former settings.
          command: [bash, -c, 'printf "%s\n" "$SETTINGS" "$TOKENS" | diststore config apply - --yes --timeout 2m']
          env:
            {{- include "diststore.clientEnv" . | nindent 12 }}
            - name: SETTINGS
              value: |
                {{- if not (hasKey .Values.settings "Data:MaxBytes") }}
                Data:MaxBytes={{ include "diststore.quota" . }}
                {{- end }}
                {{- range $setting, $value := .Values.settings }}
                {{- if include "diststore.isClusterWide" $setting }}
                {{ $setting }}={{ kindIs "string" $value | ternary $value (toJson $value) }}
                {{- end }}
                {{- end }}
            {{- /* Not for the generated Secret: a rollback resets it, which would revoke its later tokens. */}}
            {{- with .Values.existingSecret }}
            - {name: TOKENS, valueFrom: {secretKeyRef: {name: {{ quote . }}, key: tokens}}}
            {{- end }}
          resources:
            requests: {cpu: 50m, memory: 128Mi}
            limits: {memory: 256Mi}
          volumeMounts:
            - {name: secrets, mountPath: /etc/diststore/secrets, readOnly: true}
      volumes: {{- include "diststore.clientSecrets" . | nindent 8 }}
{{- end }}
