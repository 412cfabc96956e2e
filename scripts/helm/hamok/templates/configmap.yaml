apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "hamok.name" . }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "hamok.labels" . | nindent 4 }}
  {{- if include "hamok.announcesByDefault" . }}
  annotations:
    hamok/announce-as-master: "true"
  {{- end }}
data:
  hamok.conf: | {{- include "hamok.conf" . | nindent 4 }}
  {{- /* Only a node with an empty volume uses the list. It is a file of its own so that scaling restarts no pod. */}}
  members.conf: |
    cluster {{ include "hamok.members" . }}
  {{- if include "hamok.isSharded" . }}
  {{- range untilStep 1 (int .Values.shards) 1 }}
  members-s{{ . }}.conf: |
    cluster {{ include "hamok.members" (merge (dict "shard" .) $) }}
  {{- end }}
  shards: | {{- tpl (.Files.Get "files/shards") . | trim | nindent 4 }}
  rebalance: | {{- .Files.Get "files/rebalance" | required "files/rebalance is missing" | trim | nindent 4 }}
  {{- end }}
  cli: | {{- .Files.Get "files/cli" | trim | nindent 4 }}
  backup: | {{- .Files.Get "files/backup" | trim | nindent 4 }}
