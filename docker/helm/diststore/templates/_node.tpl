{{/* What a node's pod and the pod of a restore have in common. */}}

{{- define "diststore.nodeEnv" -}}
{{- $name := include "diststore.name" . -}}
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
- name: Diststore__Security__RequireTokens
  value: "true"
# Founds the cluster. Later, a node that starts only revokes the tokens that have left this file.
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
{{- include "diststore.configuredEnv" . }}
{{- end }}

{{- define "diststore.nodeMounts" -}}
- {name: data, mountPath: /data}
- {name: secrets, mountPath: /etc/diststore/secrets, readOnly: true}
{{- with .Values.volumeMounts }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{- define "diststore.nodeVolumes" -}}
- name: secrets
  secret:
    secretName: {{ include "diststore.secret" . }}
    defaultMode: 0440
{{- with .Values.volumes }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{- define "diststore.dataClaim" -}}
accessModes: [ReadWriteOnce]
{{- with .Values.storage.className }}
storageClassName: {{ quote . }}
{{- end }}
resources:
  requests:
    storage: {{ .Values.storage.size }}
{{- end }}
