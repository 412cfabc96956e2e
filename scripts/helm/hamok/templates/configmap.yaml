{{- /* Each shard has its own, so that its pods can still start when the release no longer includes it. */}}
{{- range $shard := until (int .Values.shards) }}
---
{{ include "hamok.configMap" (merge (dict "shard" $shard) $) }}
{{- end }}

{{- define "hamok.configMap" -}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "hamok.shardName" . }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "hamok.labels" . | nindent 4 }}
  {{- if .shard }}
  annotations: {{- include "hamok.keep" . | nindent 4 }}
  {{- else if or (include "hamok.announcesByDefault" .) (include "hamok.hasClusterMode" .) }}
  annotations:
    {{- if include "hamok.announcesByDefault" . }}
    hamok/announce-as-master: "true"
    {{- end }}
    {{- if include "hamok.hasClusterMode" . }}
    hamok/cluster-mode: "true"
    {{- end }}
  {{- end }}
data:
  hamok.conf: | {{- include "hamok.conf" . | nindent 4 }}
  {{- /* Only a node with an empty volume uses it. It is a file of its own so that scaling restarts no pod. */}}
  bootstrap.conf: | {{- include "hamok.bootstrap" . | nindent 4 }}
  cli: | {{- include "hamok.script" (list . "cli") | nindent 4 }}
  reshard: | {{- include "hamok.script" (list . "reshard") | replace "@NAME@" (include "hamok.name" .) | replace "@DOMAIN@" (include "hamok.domain" .) | replace "@PORT@" (include "hamok.clusterPort" .) | nindent 4 }}
  {{- /* Only the pods of 0.24 mount these two. They could not start without them. */}}
  rebalance: |
    #!/bin/sh
    exec hamok-rebalance "$@"
  shards: |
    #!/bin/sh
    exec /etc/hamok/reshard "$@"
  {{- if not .shard }}
  {{- range $name := list "backup" "backup-shards" }}
  {{ $name }}: | {{- include "hamok.script" (list $ $name) | nindent 4 }}
  {{- end }}
  {{- end }}
{{- end }}

{{- define "hamok.script" -}}
{{- $path := printf "files/%s" (index . 1) -}}
{{ (index . 0).Files.Get $path | required (printf "%s is missing" $path) | trim }}
{{- end }}
