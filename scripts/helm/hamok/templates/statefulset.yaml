{{- $hasWitnesses := not (empty (include "hamok.hasWitnesses" .)) }}
{{- if and $hasWitnesses (eq (int .Values.replicas) 1) }}
{{- fail "witness.enabled needs 3 or 5 replicas" }}
{{- end }}
{{- $live := and .Release.IsUpgrade (lookup "apps/v1" "StatefulSet" .Release.Namespace (include "hamok.name" .)) | default dict }}
{{- $liveImage := (first (dig "spec" "template" "spec" "containers" (list dict) $live)).image | default "" }}
{{- range list (dig "metadata" "labels" "app.kubernetes.io/version" "" $live) (splitList ":" $liveImage | last) (ternary .Values.image.tag "" (empty .Values.image.digest)) }}
{{- if regexMatch `^v?0\.(1[0-9]|2[0-3])\.[0-9]` . }}
{{- fail (printf "this chart does not support version %s: first upgrade the chart and the image to 0.24" .) }}
{{- end }}
{{- end }}
{{- /* Kubernetes would delete a voter's pod and restart the others, without removing that member. */}}
{{- if and $live (ne $hasWitnesses (hasKey (dig "spec" "template" "metadata" "labels" dict $live) "hamok/group")) }}
{{- fail (printf "witness.enabled cannot change after the installation: set it to %t, or restore a backup into a new release" (not $hasWitnesses)) }}
{{- end }}
{{- $checksums := dict "checksum/config" (include "hamok.conf" . | sha256sum) }}
{{- with include "hamok.passwordChecksum" . }}
{{- $_ := set $checksums "checksum/password" . }}
{{- end }}
{{- range $shard := until (int .Values.shards) }}
{{- range $isWitness := ternary (list false true) (list false) $hasWitnesses }}
{{- $context := merge (dict "shard" $shard "isWitness" $isWitness "checksums" $checksums) $ }}
{{- if not $isWitness }}
{{- $template := (include "hamok.statefulSet" $context | fromYaml).spec.template }}
{{- $_ := set $context "templateChecksum" (toJson $template | sha256sum) }}
{{- include "hamok.checkQuorum" (list $context $template) }}
{{- end }}
---
{{ include "hamok.statefulSet" $context }}
{{- end }}
{{- end }}

{{- define "hamok.antiAffinity" -}}
podAntiAffinity:
  {{- if eq .Values.podAntiAffinity "required" }}
  requiredDuringSchedulingIgnoredDuringExecution:
    - topologyKey: kubernetes.io/hostname
      labelSelector:
        matchLabels: {{- include "hamok.groupSelector" . | nindent 10 }}
  {{- else }}
  preferredDuringSchedulingIgnoredDuringExecution:
    - weight: 100
      podAffinityTerm:
        topologyKey: kubernetes.io/hostname
        labelSelector:
          matchLabels: {{- include "hamok.groupSelector" . | nindent 12 }}
  {{- end }}
{{- end -}}

{{/*
Nodes on x86-64 and arm64 refuse each other, so a pod goes where the release's other pods are. Required terms in the
value "affinity" replace this one, because the scheduler would look for one pod that matches them all.
A nodeSelector for the architecture makes it needless; some managed clusters do not allow this topology key.
*/}}
{{- define "hamok.sameArchitecture" -}}
{{- if not (hasKey (.Values.nodeSelector | default dict) "kubernetes.io/arch") -}}
podAffinity:
  requiredDuringSchedulingIgnoredDuringExecution:
    - topologyKey: kubernetes.io/arch
      labelSelector: {{- include "hamok.allServersSelector" . | nindent 8 }}
{{- end -}}
{{- end -}}

{{- define "hamok.statefulSet" -}}
{{- $isWitness := .isWitness -}}
{{- $own := ternary .Values.witness .Values $isWitness -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include (ternary "hamok.witnessName" "hamok.shardName" $isWitness) . }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "hamok.labels" . | nindent 4 }}
  {{- if or .shard .templateChecksum }}
  annotations:
    {{- if .shard }}
    {{- include "hamok.keep" . | nindent 4 }}
    {{- end }}
    {{- with .templateChecksum }}
    hamok/template-checksum: {{ quote . }}
    {{- end }}
  {{- end }}
spec:
  replicas: {{ include (ternary "hamok.witnessCount" "hamok.dataNodeCount" $isWitness) . }}
  serviceName: {{ include "hamok.name" . }}-headless
  # No pod becomes ready before a majority runs. Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  {{- if $isWitness }}
  # Two StatefulSets would roll at the same time, and the shard would lose its quorum.
  updateStrategy:
    type: OnDelete
  {{- end }}
  selector:
    matchLabels: {{- include "hamok.serverSelector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- merge (include "hamok.serverSelector" . | fromYaml) (include "hamok.groupSelector" . | fromYaml) (include "hamok.standaloneSelector" . | fromYaml) .Values.podLabels | toYaml | nindent 8 }}
      annotations: {{- merge (dict) (.checksums | default dict) .Values.podAnnotations | toYaml | nindent 8 }}
    spec:
      {{- include "hamok.pod" . | nindent 6 }}
      terminationGracePeriodSeconds: {{ add 30 .Values.shutdownDelaySeconds }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . | quote }}
      {{- end }}
      {{- with .Values.topologySpreadConstraints }}
      topologySpreadConstraints: {{- toYaml . | nindent 8 }}
      {{- end }}
      affinity: {{- merge (.Values.affinity | default (include "hamok.antiAffinity" . | fromYaml) | deepCopy) (include "hamok.sameArchitecture" . | fromYaml) | toYaml | nindent 8 }}
      containers:
        - name: hamok
          {{- include "hamok.container" . | nindent 10 }}
          {{- if include "hamok.isInMaintenance" . }}
          args: {{ include "hamok.idle" . }}
          {{- else }}
          args: ["/etc/hamok/hamok.conf", "--announce", "$(POD_NAME).{{ include "hamok.domain" . }}:6379"{{ if $isWitness }}, "--raft-role", "witness"{{ end }}{{ if include "hamok.replacesLost" . }}, "--raft-replace-lost", "yes"{{ end }}]
          # The probes use HTTP, which does not depend on the password or on TLS. A node without a quorum is live.
          startupProbe:
            httpGet: {path: /livez, port: http}
            periodSeconds: 1
            timeoutSeconds: 3
            failureThreshold: 600
          livenessProbe:
            httpGet: {path: /livez, port: http}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 3
          {{- with int .Values.shutdownDelaySeconds }}
          lifecycle:
            preStop:
              exec:
                command: ["sleep", "{{ . }}"]
          {{- end }}
          {{- end }}
          readinessProbe:
            {{- /* A full sync affects all pods at once, and their Sentinel ports then name the followed Redis. */}}
            {{- $readyz := ternary "/readyz?exclude=full_sync" "/readyz" .Values.sentinel.enabled }}
            httpGet: {path: {{ ternary "/member" $readyz $isWitness | quote }}, port: http}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 3
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
            {{- /* For the program hamok. */}}
            - name: HAMOK_URL
              value: {{ ternary "rediss" "redis" .Values.tls.enabled }}://$(POD_NAME).{{ include "hamok.domain" . }}
            {{- if .Values.auth.enabled }}
            - {name: HAMOK_PASSWORD_FILE, value: /etc/hamok/password}
            {{- end }}
            {{- if .Values.tls.enabled }}
            - {name: HAMOK_CACERT, value: /etc/hamok/ca.crt}
            - {name: HAMOK_CERT, value: /etc/hamok/tls.crt}
            - {name: HAMOK_KEY, value: /etc/hamok/tls.key}
            {{- end }}
          ports:
            - {name: redis, containerPort: 6379}
            {{- with include "hamok.secondPortName" . }}
            - {name: {{ . }}, containerPort: 6380}
            {{- end }}
            - {name: peer, containerPort: 16379}
            - {name: http, containerPort: 9121}
            {{- if .Values.sentinel.enabled }}
            - {name: sentinel, containerPort: 26379}
            {{- end }}
          resources: {{- toYaml $own.resources | nindent 12 }}
          terminationMessagePolicy: FallbackToLogsOnError
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: config, mountPath: /etc/hamok, readOnly: true}
      volumes:
        - {{ include "hamok.configVolume" (list . "server") | indent 10 | trim }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $own.persistence.storageClass | default .Values.persistence.storageClass }}
        storageClassName: {{ . | quote }}
        {{- end }}
        resources:
          requests:
            storage: {{ $own.persistence.size | default .Values.persistence.size | quote }}
{{- end }}
