{{- $name := include "diststore.name" . }}
# Writes a key by the Redis protocol, reads it by HTTP, and checks the masters.
# The test deletes its key. Otherwise an import would refuse the cluster, because it is not empty.
apiVersion: v1
kind: Pod
metadata:
  name: {{ $name }}-test
  labels: {{- include "diststore.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: test
spec:
  {{- include "diststore.pod" . | nindent 2 }}
  restartPolicy: Never
  activeDeadlineSeconds: 240
  containers:
    - name: test
      {{- include "diststore.container" . | nindent 6 }}
      env: {{- include "diststore.clientEnv" . | nindent 8 }}
      command:
        - bash
        - -euc
        - |
          key=helm-test/$RANDOM$RANDOM
          exec 3<>/dev/tcp/{{ $name }}/6379
          for command in "AUTH $(<"$DISTSTORE_TOKEN_FILE")" "SET $key hello EX 300"; do
            printf '%s\r\n' "$command" >&3
            read -r -t 30 reply <&3
            echo "${command%% *}: $reply"
            [[ $reply == +OK* ]]
          done
          diststore check --nodes {{ .Values.replicas }} --wait 2m
          [[ $(diststore get "$key") == hello ]]
          diststore delete "$key"
      resources:
        requests: {cpu: 50m, memory: 128Mi}
        limits: {memory: 256Mi}
      volumeMounts:
        - {name: secrets, mountPath: /etc/diststore/secrets, readOnly: true}
  volumes: {{- include "diststore.clientSecrets" . | nindent 4 }}
