{{/* A StatefulSet's name has at most 52 characters, because Kubernetes appends a hash for a label. */}}
{{- define "diststore.name" -}}
{{- ternary .Release.Name (printf "%s-diststore" .Release.Name) (contains "diststore" .Release.Name) | trunc 52 | trimSuffix "-" -}}
{{- end }}

{{- define "diststore.secret" -}}
{{- .Values.existingSecret | default (include "diststore.name" .) | quote -}}
{{- end }}

{{- define "diststore.release" -}}
app.kubernetes.io/name: diststore
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "diststore.selector" -}}
{{ include "diststore.release" . }}
app.kubernetes.io/component: node
{{- end }}

{{- define "diststore.gatewaySelector" -}}
{{ include "diststore.release" . }}
app.kubernetes.io/component: gateway
{{- end }}

{{- define "diststore.labels" -}}
{{ include "diststore.release" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end }}

{{/* The fields that all pods have in common. */}}
{{- define "diststore.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext:
  runAsNonRoot: true
  runAsUser: 1654
  runAsGroup: 1654
  fsGroup: 1654
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault
{{- range $field := list "imagePullSecrets" "nodeSelector" "tolerations" }}
{{- with get $.Values $field }}
{{ $field }}: {{ toJson . }}
{{- end }}
{{- end }}
{{- end }}

{{/* The same for their containers. */}}
{{- define "diststore.container" -}}
image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]
{{- end }}

{{/* A quarter of storage.size, in bytes. Compactions and backups need the rest of the volume. */}}
{{- define "diststore.quota" -}}
{{- $units := dict "M" 1e6 "G" 1e9 "T" 1e12 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 -}}
{{- $size := .Values.storage.size -}}
{{- mulf (regexFind "[0-9.]+" $size) (get $units (regexFind "[A-Za-z]+" $size)) 0.25 | int64 -}}
{{- end }}

{{/* Takes the name of a setting. The result is empty unless "diststore config" lists that setting. */}}
{{- define "diststore.isClusterWide" -}}
{{- $masters := "Masters:(MinInSync|AllowOneDisk|ConfirmedTime|RestartGrace|TombstoneRetention|IdempotencyRetention)" -}}
{{- regexFind (printf "(?i)^(%s|Data:MaxBytes|History:Prefixes|Redis:(EvictableDatabases|AllowFlush|Scripts))$" $masters) . -}}
{{- end }}

{{/* The variables of the values "settings" and "env", without the cluster-wide settings. */}}
{{- define "diststore.configuredEnv" -}}
{{- range $setting, $value := .Values.settings }}
{{- if not (include "diststore.isClusterWide" $setting) }}
- name: Diststore__{{ replace ":" "__" $setting }}
  value: {{ kindIs "string" $value | ternary $value (toJson $value) | quote }}
{{- end }}
{{- end }}
{{- with .Values.env }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{/* The variables of a container that runs the command line against the Service. */}}
{{- define "diststore.clientEnv" -}}
- {name: DISTSTORE_URL, value: "http://{{ include "diststore.name" . }}:8181"}
- {name: DISTSTORE_TOKEN_FILE, value: /etc/diststore/secrets/token}
{{- end }}

{{/* Its volume, which has only the access token. */}}
{{- define "diststore.clientSecrets" -}}
- name: secrets
  secret:
    secretName: {{ include "diststore.secret" . }}
    defaultMode: 0440
    items: [{key: token, path: token}]
{{- end }}
