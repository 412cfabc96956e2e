# For clients: all nodes that are ready.
{{- /* Only those of shard 0, because the others come and go, and serve nothing until they have joined. */}}
apiVersion: v1
kind: Service
metadata:
  name: {{ include "hamok.name" . }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "hamok.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- include "hamok.serverSelector" . | nindent 4 }}
  ports:
    {{- include "hamok.clientPorts" . | nindent 4 }}
    {{- if .Values.sentinel.enabled }}
    - {name: sentinel, port: 26379, targetPort: sentinel}
    {{- end }}
---
# A DNS name for each node. The names must resolve before the nodes are ready, because readiness needs a quorum.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "hamok.name" . }}-headless
  namespace: {{ .Release.Namespace }}
  labels: {{- include "hamok.labels" . | nindent 4 }}
    app.kubernetes.io/component: headless
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "hamok.allServers" . | nindent 4 }}
  ports:
    {{- include "hamok.clientPorts" . | nindent 4 }}
    - {name: peer, port: 16379, targetPort: peer}
    - {name: http, port: 9121, targetPort: http}
    {{- if .Values.sentinel.enabled }}
    - {name: sentinel, port: 26379, targetPort: sentinel}
    {{- end }}
{{- if and .Values.sentinel.enabled (include "hamok.hasWitnesses" .) }}
---
# For Sentinel clients: the data nodes and witnesses that are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "hamok.name" . }}-sentinel
  namespace: {{ .Release.Namespace }}
  labels: {{- include "hamok.labels" . | nindent 4 }}
spec:
  selector: {{- include "hamok.groupSelector" . | nindent 4 }}
  ports:
    - {name: sentinel, port: 26379, targetPort: sentinel}
{{- end }}
{{- if include "hamok.standalonePort" . }}
---
# For standalone clients: the ready data nodes of all shards.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "hamok.name" . }}-standalone
  namespace: {{ .Release.Namespace }}
  labels: {{- include "hamok.labels" . | nindent 4 }}
spec:
  selector: {{- include "hamok.standaloneSelector" . | nindent 4 }}
  ports:
    - {name: redis, port: 6379, targetPort: {{ include "hamok.standalonePort" . }}}
{{- end }}
{{- range $shard := untilStep 1 (int .Values.shards) 1 }}
{{- with merge (dict "shard" $shard) $ }}
---
# The ready nodes of one more shard, for clients while shard 0 is down, and for commands that apply to a single shard.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "hamok.shardName" . }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "hamok.labels" . | nindent 4 }}
spec:
  selector: {{- include "hamok.serverSelector" . | nindent 4 }}
  ports:
    {{- include "hamok.clientPorts" . | nindent 4 }}
{{- end }}
{{- end }}
