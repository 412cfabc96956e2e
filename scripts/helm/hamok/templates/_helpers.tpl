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

{{- define "hamok.members" -}}
{{- range $i := until (int .Values.replicas) -}}
{{ if $i }},{{ end }}{{ include "hamok.name" $ }}-{{ $i }}.{{ include "hamok.domain" $ }}:6379
{{- end -}}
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

{{- define "hamok.serverSelector" -}}
{{ include "hamok.release" . }}
app.kubernetes.io/component: server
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
{{- with .Values.nodeSelector }}
nodeSelector: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.tolerations }}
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
the kubelet updates its files in place. Takes a list: the root context, and whether to include raft-secret.
*/}}
{{- define "hamok.configVolume" -}}
{{- $isServer := index . 1 -}}
{{- with index . 0 -}}
name: config
projected:
  defaultMode: 288 # 0440
  sources:
    - configMap:
        name: {{ include "hamok.name" . }}
        items:
          {{- if $isServer }}
          - {key: hamok.conf, path: hamok.conf}
          - {key: members.conf, path: members.conf}
          {{- else }}
          - {key: backup, path: backup, mode: 360} # 0550
          {{- end }}
          - {key: cli, path: cli, mode: 360}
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

{{- define "hamok.conf" -}}
include /etc/hamok/members.conf
dir /data
bind * -::*
protected-mode no
http-port 9121
maxmemory {{ kindIs "string" .Values.maxmemory | ternary .Values.maxmemory (int64 .Values.maxmemory) }}
raft-secret-file /etc/hamok/raft-secret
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
{{- if .Values.sentinel.enabled }}
{{ ternary "sentinel-tls-port" "sentinel-port" .Values.tls.enabled }} 26379
sentinel-master-name {{ .Values.sentinel.masterName }}
{{- end }}
{{- with .Values.config }}
{{ . }}
{{- end }}
{{- end -}}
