{{/* Kubernetes limits the names of StatefulSets and CronJobs to 52 characters, and the longest suffix has 9. */}}
{{- define "hamok.name" -}}
{{- $name := .Values.fullnameOverride | default (contains "hamok" .Release.Name | ternary .Release.Name (printf "%s-hamok" .Release.Name)) -}}
{{- if gt (len $name) 43 -}}
{{- fail (printf "the name %s has more than 43 characters: set a shorter fullnameOverride" $name) -}}
{{- end -}}
{{- $name -}}
{{- end -}}

{{/* A pod's DNS name is its own name followed by this domain. */}}
{{- define "hamok.domain" -}}
{{ include "hamok.name" . }}-headless.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end -}}

{{/*
Templates for one shard take the root context with the shard's number added: (merge (dict "shard" 1) $).
Shard 0 has the names and labels of a release without shards, because a StatefulSet cannot change them.
*/}}
{{- define "hamok.shardName" -}}
{{ include "hamok.name" . }}{{ with .shard }}-s{{ . }}{{ end }}
{{- end -}}

{{/* "true" with more than one shard, and otherwise empty. */}}
{{- define "hamok.isSharded" -}}
{{ if gt (int .Values.shards) 1 }}true{{ end }}
{{- end -}}

{{/* The port for standalone clients, or empty. After "helm upgrade --reuse-values", "standalone" may be missing. */}}
{{- define "hamok.standalonePort" -}}
{{ if (.Values.standalone).enabled }}{{ if .Values.standalone.mainPort }}6379{{ else }}6380{{ end }}{{ end }}
{{- end -}}

{{/* The port for cluster clients, which the chart's scripts use. */}}
{{- define "hamok.clusterPort" -}}
{{ if eq (include "hamok.standalonePort" .) "6379" }}6380{{ else }}6379{{ end }}
{{- end -}}

{{/* The name of port 6380 in pods and Services, or empty if it is not used. */}}
{{- define "hamok.secondPortName" -}}
{{ get (dict "6379" "cluster" "6380" "standalone") (include "hamok.standalonePort" .) }}
{{- end -}}

{{/* The ports for clients, as entries of a Service. */}}
{{- define "hamok.clientPorts" -}}
- {name: redis, port: 6379, targetPort: redis}
{{- with include "hamok.secondPortName" . }}
- {name: {{ . }}, port: 6380, targetPort: {{ . }}}
{{- end }}
{{- end -}}

{{/* The data nodes of all shards. Only pods that already serve standalone clients on that port have this label. */}}
{{- define "hamok.standaloneSelector" -}}
{{- if and (include "hamok.standalonePort" .) (not .isWitness) -}}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
hamok/standalone-port: {{ include "hamok.standalonePort" . | quote }}
{{- end -}}
{{- end -}}

{{/* "true" if the pods get --raft-replace-lost, and otherwise empty. A line in "config" takes precedence. */}}
{{- define "hamok.replacesLost" -}}
{{ if not (regexMatch `(?im)^\s*raft-replace-lost\s` (.Values.config | default "")) }}true{{ end }}
{{- end -}}

{{/* "true" if this shard's pods run without the server, and otherwise empty. */}}
{{- define "hamok.isInMaintenance" -}}
{{ if or .Values.maintenance (has (toString .shard) (.Values.maintenanceShards | default list | toStrings)) }}true{{ end }}
{{- end -}}

{{/*
Annotations for what a shard after the first needs to run. Helm and Argo CD then leave the object in place when it is no
longer rendered, also in a rollback and with --no-hooks. Only the hooks in reshard.yaml delete it.
*/}}
{{- define "hamok.keep" -}}
helm.sh/resource-policy: keep
argocd.argoproj.io/sync-options: Prune=false
{{- end -}}

{{/* "true" or empty. After "helm upgrade --reuse-values", "witness" may be missing. */}}
{{- define "hamok.hasWitnesses" -}}
{{ if (.Values.witness).enabled }}true{{ end }}
{{- end -}}

{{/* The number of witnesses in each shard. Every majority includes a data node. */}}
{{- define "hamok.witnessCount" -}}
{{ if include "hamok.hasWitnesses" . }}{{ div .Values.replicas 2 }}{{ else }}0{{ end }}
{{- end -}}

{{- define "hamok.dataNodeCount" -}}
{{ sub .Values.replicas (include "hamok.witnessCount" .) }}
{{- end -}}

{{/* The StatefulSet of a shard's witnesses. Templates for it get "isWitness" in their context. */}}
{{- define "hamok.witnessName" -}}
{{- $name := printf "%s-witness" (include "hamok.shardName" .) -}}
{{- if gt (len $name) 52 -}}
{{- fail (printf "the name %s has more than 52 characters: set a shorter fullnameOverride" $name) -}}
{{- end -}}
{{- $name -}}
{{- end -}}

{{- define "hamok.members" -}}
{{- range $i := until (int (include "hamok.dataNodeCount" .)) -}}
{{ if $i }},{{ end }}{{ include "hamok.shardName" $ }}-{{ $i }}.{{ include "hamok.domain" $ }}:6379
{{- end -}}
{{- range $i := until (int (include "hamok.witnessCount" .)) -}}
,{{ include "hamok.witnessName" $ }}-{{ $i }}.{{ include "hamok.domain" $ }}:6379
{{- end -}}
{{- end -}}

{{/*
What a node with an empty volume needs. The first shard bootstraps with all slots only if no other shard is in a cluster
yet, so a shard that has lost its volumes serves nothing.
*/}}
{{- define "hamok.bootstrap" -}}
cluster {{ include "hamok.members" . }}
{{- if include "hamok.isSharded" . }}
cluster-meet
{{- range until (int .Values.shards) }} {{ include "hamok.name" $ }}{{ with . }}-s{{ . }}{{ end }}-0.{{ include "hamok.domain" $ }}:6379{{ end }}
{{- if not .shard }}
cluster-slots 0-16383
{{- end }}
{{- end }}
{{- end -}}

{{- define "hamok.release" -}}
app.kubernetes.io/name: hamok
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{- define "hamok.labels" -}}
{{ include "hamok.release" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end -}}

{{/*
The pods of one StatefulSet: a shard's data nodes, or its witnesses. Witnesses and the later shards have other names,
so that the data nodes of shard 0 do not select them.
*/}}
{{- define "hamok.serverSelector" -}}
{{- if .isWitness -}}
app.kubernetes.io/name: hamok-witness
app.kubernetes.io/instance: {{ .Release.Name | quote }}
hamok/shard: {{ .shard | quote }}
{{- else if .shard -}}
app.kubernetes.io/name: hamok-shard
app.kubernetes.io/instance: {{ .Release.Name | quote }}
hamok/shard: {{ .shard | quote }}
{{- else -}}
{{ include "hamok.release" . }}
{{- end }}
app.kubernetes.io/component: server
{{- end -}}

{{/* All members of one shard. Only a release with witnesses has the label hamok/group. */}}
{{- define "hamok.groupSelector" -}}
{{- if include "hamok.hasWitnesses" . -}}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
hamok/group: {{ include "hamok.shardName" . | quote }}
{{- else -}}
{{ include "hamok.serverSelector" . }}
{{- end -}}
{{- end -}}

{{/*
The labels that the data nodes and witnesses of all shards have. They do not depend on "shards", because shards that are
no longer rendered keep running until they are drained.
*/}}
{{- define "hamok.allServers" -}}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
app.kubernetes.io/component: server
{{- end -}}

{{/* A label selector for them. Unlike a Service's, it can exclude the pods of other charts in the same release. */}}
{{- define "hamok.allServersSelector" -}}
matchLabels: {{- include "hamok.allServers" . | nindent 2 }}
matchExpressions:
  - {key: app.kubernetes.io/name, operator: In, values: [hamok, hamok-shard, hamok-witness]}
{{- end -}}

{{- define "hamok.reshardSelector" -}}
{{ include "hamok.release" . }}
app.kubernetes.io/component: reshard
{{- end -}}

{{- define "hamok.backupSelector" -}}
{{ include "hamok.release" . }}
app.kubernetes.io/component: backup
{{- end -}}

{{/* The fields that all pods share. */}}
{{- define "hamok.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext: {{- toYaml .Values.podSecurityContext | nindent 2 }}
{{- with .Values.image.pullSecrets }}
imagePullSecrets: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with or (and .isWitness (.Values.witness).nodeSelector) .Values.nodeSelector }}
nodeSelector: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with or (and .isWitness (.Values.witness).tolerations) .Values.tolerations }}
tolerations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end -}}

{{/* The fields that all containers share. */}}
{{- define "hamok.container" -}}
{{- $image := .Values.image -}}
{{- $repository := required "image.repository is required: build the image and push it to your registry" $image.repository -}}
{{- if $image.digest -}}
image: {{ printf "%s@%s" $repository $image.digest | quote }}
{{- else -}}
image: {{ printf "%s:%s" $repository ($image.tag | default .Chart.AppVersion) | quote }}
{{- end }}
imagePullPolicy: {{ $image.pullPolicy }}
securityContext: {{- toYaml .Values.securityContext | nindent 2 }}
{{- end -}}

{{/* Keeps a container running. As process 1, sleep alone would ignore SIGTERM. */}}
{{- define "hamok.idle" -}}
["bash", "-c", "trap 'exit 0' TERM; sleep infinity & wait"]
{{- end -}}

{{/*
/etc/hamok: the ConfigMap, the certificates and the named keys of the Secret. It is a single volume without subPath, so
the kubelet updates its files in place. Takes a list: the context, and the kind of pod (server, backup or reshard).
*/}}
{{- define "hamok.configVolume" -}}
{{- $kind := index . 1 -}}
{{- $isServer := eq $kind "server" -}}
{{- $scripts := dict "server" (list "reshard") "backup" (list "backup" "backup-shards") "reshard" (list "reshard") -}}
{{- with index . 0 -}}
name: config
projected:
  defaultMode: 288 # 0440
  sources:
    - configMap:
        name: {{ include "hamok.shardName" . }}
        items:
          {{- if $isServer }}
          - {key: hamok.conf, path: hamok.conf}
          - {key: bootstrap.conf, path: members.conf}
          {{- end }}
          {{- range append (get $scripts $kind) "cli" }}
          - {key: {{ . }}, path: {{ . }}, mode: 360} # 0550
          {{- end }}
    {{- if or $isServer .Values.auth.enabled }}
    - secret:
        name: {{ .Values.auth.existingSecret | default (include "hamok.name" .) }}
        items:
          {{- if $isServer }}
          - {key: raft-secret, path: raft-secret}
          {{- end }}
          {{- if .Values.auth.enabled }}
          - {key: password, path: password}
          {{- end }}
    {{- end }}
    {{- if .Values.tls.enabled }}
    - secret:
        name: {{ required "tls.enabled requires tls.existingSecret" .Values.tls.existingSecret }}
        items:
          - {key: tls.crt, path: tls.crt}
          - {key: tls.key, path: tls.key}
          - {key: ca.crt, path: ca.crt}
    {{- end }}
{{- end -}}
{{- end -}}

{{/*
"true" if the release was installed with announce-as-master as its default, and otherwise empty. The ConfigMap records
that for upgrades. Tools such as Argo CD render every upgrade as an installation, without "lookup" and therefore with
auth.existingSecret. Their releases are not taken for new.
*/}}
{{- define "hamok.announcesByDefault" -}}
{{- if .Release.IsUpgrade -}}
{{- lookup "v1" "ConfigMap" .Release.Namespace (include "hamok.name" .) | dig "metadata" "annotations" "hamok/announce-as-master" "" -}}
{{- else if not .Values.auth.existingSecret -}}
true
{{- else if lookup "apps/v1" "StatefulSet" .Release.Namespace "" -}}
true
{{- end -}}
{{- end -}}

{{/* "true" if the clients of port 6379 find the leader through Sentinel or cluster mode, and otherwise empty. */}}
{{- define "hamok.hasDiscovery" -}}
{{- $config := .Values.config | default "" -}}
{{- $hasSentinel := or .Values.sentinel.enabled (regexMatch `(?im)^\s*sentinel-(tls-)?port\s+["']?[1-9]` $config) -}}
{{- $isCluster := or (include "hamok.hasClusterMode" .) (regexMatch `(?im)^\s*cluster-enabled\s+["']?yes` $config) -}}
{{ if or $hasSentinel (and $isCluster (eq (include "hamok.clusterPort" .) "6379")) }}true{{ end }}
{{- end -}}

{{/*
"true" if the release has or has had several shards, and otherwise empty. Removing cluster-enabled would be an edit
that turns the mode off under cluster clients, and the pods would restart with it before the other shards are drained.
*/}}
{{- define "hamok.hasClusterMode" -}}
{{- if include "hamok.isSharded" . -}}
true
{{- else -}}
{{- lookup "v1" "ConfigMap" .Release.Namespace (include "hamok.name" .) | dig "metadata" "annotations" "hamok/cluster-mode" "" -}}
{{- end -}}
{{- end -}}

{{/*
A value that changes with the password, or empty for a generated one, which upgrades keep. More users can read a pod
than a Secret, so the hash is salted and slow: derivePassword uses scrypt.
*/}}
{{- define "hamok.passwordChecksum" -}}
{{- $password := .Values.auth.password -}}
{{- with .Values.auth.existingSecret -}}
{{- $password = lookup "v1" "Secret" $.Release.Namespace . | dig "data" "password" "" | b64dec -}}
{{- end -}}
{{- if and .Values.auth.enabled $password -}}
{{ derivePassword 1 "maximum" $password (include "hamok.domain" .) "checksum" | sha256sum }}
{{- end -}}
{{- end -}}

{{- define "hamok.conf" -}}
include /etc/hamok/members.conf
dir /data
bind * -::*
protected-mode no
http-port 9121
http-bind * -::*
maxmemory {{ kindIs "string" .Values.maxmemory | ternary .Values.maxmemory (int64 .Values.maxmemory) }}
raft-secret-file /etc/hamok/raft-secret
{{- if include "hamok.hasClusterMode" . }}
cluster-enabled yes
{{- end }}
{{- if .Values.auth.enabled }}
requirepass-file /etc/hamok/password
{{- end }}
{{- if .Values.tls.enabled }}
port 0
tls-port 6379
tls-cert-file /etc/hamok/tls.crt
tls-key-file /etc/hamok/tls.key
tls-ca-cert-file /etc/hamok/ca.crt
tls-auth-clients {{ ternary "yes" "no" .Values.tls.authClients }}
tls-cluster {{ ternary "yes" "no" .Values.tls.peers }}
{{- end }}
{{- $tls := ternary "tls-" "" .Values.tls.enabled }}
{{- if eq (include "hamok.standalonePort" .) "6379" }}
port-mode standalone
cluster-client-{{ $tls }}port 6380
{{- else if include "hamok.standalonePort" . }}
standalone-{{ $tls }}port 6380
{{- else if (.Values.standalone).mainPort }}
{{- fail "standalone.mainPort requires standalone.enabled" }}
{{- end }}
{{- if .Values.sentinel.enabled }}
{{- if and (include "hamok.isSharded" .) (not (include "hamok.standalonePort" .)) }}
{{- fail "sentinel.enabled cannot be combined with several shards, because Sentinel clients see only one: set standalone.enabled" }}
{{- end }}
{{ ternary "sentinel-tls-port" "sentinel-port" .Values.tls.enabled }} 26379
sentinel-master-name {{ .Values.sentinel.masterName }}
{{- end }}
{{- /* The Service may pick a follower, and some libraries write only to a node that reports the role "master". */}}
{{- if and (include "hamok.announcesByDefault" .) (not (include "hamok.hasDiscovery" .)) }}
announce-as-master yes
{{- end }}
{{- with .Values.config }}
{{ . }}
{{- end }}
{{- end -}}
