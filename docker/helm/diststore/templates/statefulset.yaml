{{- if not .Values.restoring }}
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
      topologySpreadConstraints:
        {{- with .Values.topologySpreadConstraints }}
        {{- toYaml . | nindent 8 }}
        {{- else }}
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- include "diststore.selector" . | nindent 14 }}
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
            {{- include "diststore.nodeEnv" . | nindent 12 }}
          ports:
            - {name: http, containerPort: 8181}
            - {name: https, containerPort: 8444}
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
          volumeMounts: {{- include "diststore.nodeMounts" . | nindent 12 }}
      volumes: {{- include "diststore.nodeVolumes" . | nindent 8 }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec: {{- include "diststore.dataClaim" . | nindent 8 }}
{{- end }}
