{{- if .Values.gateways.replicas }}
{{- $name := include "diststore.name" . }}
{{- /* Matches the variables that are for nodes only. A setting that a gateway does not have would stop it. */}}
{{- $nodesOnly := "(?i)^Diststore__(Data_|Masters_|Silo_|Multicast_|Cluster_|Redis__Announced|Security__ClusterKey)" }}
{{- /* A restore stops the gateways too, because their caches have entries of the deleted data. */}}
{{- if not .Values.restoring }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}-gateway
  labels: {{- include "diststore.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.gateways.replicas }}
  selector:
    matchLabels: {{- include "diststore.gatewaySelector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "diststore.gatewaySelector" . | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      {{- include "diststore.pod" . | nindent 6 }}
      # preStop takes 5 s, and an orderly stop up to 30 s.
      terminationGracePeriodSeconds: 40
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ quote . }}
      {{- end }}
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- include "diststore.gatewaySelector" . | nindent 14 }}
      initContainers:
        # Derives the gateway key, so that only this container mounts the cluster key. The containers of a pod share
        # /dev/shm. An emptyDir would make kubectl drain refuse the pod.
        - name: gateway-key
          {{- include "diststore.container" . | nindent 10 }}
          command:
            - bash
            - -euc
            - |
              umask 077
              diststored --key-file /cluster-key/key --gateway-key "$HOSTNAME" >/dev/shm/gateway-key
          resources: {{- toYaml .Values.gateways.resources | nindent 12 }}
          volumeMounts:
            - {name: cluster-key, mountPath: /cluster-key, readOnly: true}
      containers:
        - name: gateway
          {{- include "diststore.container" . | nindent 10 }}
          command: [diststore-gateway]
          env:
            - {name: Diststore__Node__Name, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: Diststore__Node__Address, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
            - {name: Diststore__Node__ListenOnLoopback, value: "true"}
            - {name: Diststore__Cluster__Join, value: {{ $name }}-nodes}
            - {name: Diststore__Cluster__Id, value: {{ $name }}}
            - {name: Diststore__Redis__Port, value: "6379"}
            - {name: Diststore__Redis__LocalCachePort, value: "6380"}
            - {name: Diststore__Security__ClusterKeyFile, value: /dev/shm/gateway-key}
            - {name: Diststore__Security__RequireTokens, value: "true"}
            - {name: TMPDIR, value: /dev/shm}
            {{- range include "diststore.configuredEnv" . | fromYamlArray }}
            {{- if not (regexMatch $nodesOnly .name) }}
            - {{ toJson . }}
            {{- end }}
            {{- end }}
          ports:
            - {name: http, containerPort: 8080}
            - {name: https, containerPort: 8443}
            - {name: redis, containerPort: 6379}
            - {name: redis-cache, containerPort: 6380}
          # Slower to fail than a node's. Otherwise a failover could remove all gateways from the Service at once.
          readinessProbe:
            httpGet: {path: /health/ready, port: http}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 5
          livenessProbe:
            httpGet: {path: /health/live, port: http}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          lifecycle:
            # New connections still arrive until the Service has removed this pod.
            preStop:
              exec: {command: [sleep, "5"]}
          resources: {{- toYaml .Values.gateways.resources | nindent 12 }}
          volumeMounts: {{ toJson .Values.volumeMounts }}
      volumes:
        - name: cluster-key
          secret:
            secretName: {{ include "diststore.secret" . }}
            defaultMode: 0440
            items: [{key: cluster-key, path: key}]
        {{- with .Values.volumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
---
{{- end }}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-gateway
  labels:
    {{- include "diststore.labels" . | nindent 4 }}
    app.kubernetes.io/component: gateway
spec:
  selector: {{- include "diststore.gatewaySelector" . | nindent 4 }}
  # All connections of a Celery worker must reach the same gateway.
  sessionAffinity: ClientIP
  sessionAffinityConfig:
    clientIP:
      timeoutSeconds: 86400
  ports:
    - {name: http, port: 8080, targetPort: http}
    {{- if hasKey .Values.settings "Https:CertificateFile" }}
    - {name: https, port: 8443, targetPort: https}
    {{- end }}
    - {name: redis, port: 6379, targetPort: redis}
    - {name: redis-cache, port: 6380, targetPort: redis-cache}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}-gateway
  labels: {{- include "diststore.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "diststore.gatewaySelector" . | nindent 6 }}
{{- end }}
