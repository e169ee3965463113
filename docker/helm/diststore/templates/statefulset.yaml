{{- $name := include "diststore.name" . }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "diststore.labels" . | nindent 4 }}
spec:
  serviceName: {{ $name }}-nodes
  replicas: {{ .Values.replicas }}
  # No pod gets ready before a majority of the voters runs.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- include "diststore.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "diststore.selector" . | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      {{- include "diststore.pod" . | nindent 6 }}
      # The rest of preStop takes up to 20 s, and an orderly stop up to 30 s.
      terminationGracePeriodSeconds: {{ add .Values.syncWaitSeconds 60 }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ quote . }}
      {{- end }}
      {{- with .Values.topologySpreadConstraints }}
      topologySpreadConstraints: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- if .Values.onePodPerMachine }}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{- include "diststore.selector" . | nindent 18 }}
      {{- end }}
      containers:
        - name: node
          {{- include "diststore.container" . | nindent 10 }}
          command: [diststored]
          env:
            - name: Diststore__Node__Name
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            # Clients of Sentinel get this address too. After a restart, the pod's name could resolve to its old one.
            - name: Diststore__Node__Address
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            # For kubectl port-forward, and for the command line in the pod.
            - name: Diststore__Node__ListenOnLoopback
              value: "true"
            - name: Diststore__Cluster__Join
              value: {{ $name }}-0,{{ $name }}-1,{{ $name }}-2
            - name: Diststore__Cluster__Id
              value: {{ $name }}
            - name: Diststore__Redis__Port
              value: "6379"
            - name: Diststore__Redis__LocalCachePort
              value: "6380"
            - name: Diststore__Security__ClusterKeyFile
              value: /etc/diststore/secrets/cluster-key
            - name: Diststore__Security__TokensFile
              value: /etc/diststore/secrets/tokens
            # Most pod networks have no multicast.
            - name: Diststore__Multicast__Enabled
              value: "false"
            # The volume's root directory belongs to root, and the node restricts access to its own directory.
            - name: Diststore__Data__Path
              value: /data/store
            # For .NET's diagnostic socket. An emptyDir at /tmp would make kubectl drain refuse the pod.
            - name: TMPDIR
              value: /dev/shm
            - name: DISTSTORE_TOKEN_FILE
              value: /etc/diststore/secrets/token
            {{- range $setting, $value := .Values.settings }}
            - name: Diststore__{{ replace ":" "__" $setting }}
              value: {{ kindIs "string" $value | ternary $value (toJson $value) | quote }}
            {{- end }}
            {{- with .Values.env }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - {name: http, containerPort: 8181}
            - {name: redis, containerPort: 6379}
            - {name: redis-cache, containerPort: 6380}
            - {name: silo, containerPort: 11111}
            - {name: datagrams, containerPort: 11111, protocol: UDP}
            - {name: voter, containerPort: 12111}
            - {name: gateways, containerPort: 30000}
          # The routes of /health need no access token. A large store takes a while to open.
          startupProbe:
            httpGet: {path: /health/live, port: http}
            periodSeconds: 1
            timeoutSeconds: 2
            failureThreshold: 300
          readinessProbe:
            httpGet: {path: /health/ready, port: http}
            periodSeconds: 1
            timeoutSeconds: 2
            failureThreshold: 3
          # Slow, because a restart of a busy node makes things worse.
          livenessProbe:
            httpGet: {path: /health/live, port: http}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          lifecycle:
            preStop:
              exec:
                command:
                  - bash
                  - -c
                  - |
                    {{- .Files.Get "files/pre-stop.sh" | trim | nindent 20 }}
                  - pre-stop
                  - {{ .Values.syncWaitSeconds | quote }}
          resources: {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: secrets, mountPath: /etc/diststore/secrets, readOnly: true}
      volumes:
        - name: secrets
          secret:
            secretName: {{ include "diststore.secret" . }}
            defaultMode: 0440
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.storage.size }}
