{{- if and .Values.backup.claim (not .Values.restoring) }}
apiVersion: batch/v1
kind: CronJob
metadata:
  # A CronJob's name has at most 52 characters.
  name: {{ include "diststore.name" . | trunc 45 | trimSuffix "-" }}-backup
  labels: {{- include "diststore.labels" . | nindent 4 }}
spec:
  schedule: {{ quote .Values.backup.schedule }}
  concurrencyPolicy: Forbid
  # The pods of ended jobs hold the claim.
  successfulJobsHistoryLimit: 1
  jobTemplate:
    spec:
      backoffLimit: 3
      # A job that hangs would prevent all later ones.
      activeDeadlineSeconds: 21600
      template:
        metadata:
          labels: {{- include "diststore.release" . | nindent 12 }}
        spec:
          {{- include "diststore.pod" . | nindent 10 }}
          restartPolicy: Never
          containers:
            - name: backup
              {{- include "diststore.container" . | nindent 14 }}
              command: [diststore, backup, /backups/, --keep, {{ quote .Values.backup.keep }}]
              env: {{- include "diststore.clientEnv" . | nindent 16 }}
              resources:
                requests: {cpu: 100m, memory: 128Mi}
                limits: {memory: 256Mi}
              volumeMounts:
                - {name: secrets, mountPath: /etc/diststore/secrets, readOnly: true}
                - {name: backups, mountPath: /backups}
          volumes:
            {{- include "diststore.clientSecrets" . | nindent 12 }}
            - name: backups
              persistentVolumeClaim: {claimName: {{ quote .Values.backup.claim }}}
{{- end }}
