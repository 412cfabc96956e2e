apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "hamok.name" . }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "hamok.labels" . | nindent 4 }}
data:
  hamok.conf: | {{- include "hamok.conf" . | nindent 4 }}
  {{- /* Only a node with an empty volume uses the list. It is a file of its own so that scaling restarts no pod. */}}
  members.conf: |
    cluster {{ include "hamok.members" . }}
  cli: | {{- .Files.Get "files/cli" | trim | nindent 4 }}
  backup: | {{- .Files.Get "files/backup" | trim | nindent 4 }}
