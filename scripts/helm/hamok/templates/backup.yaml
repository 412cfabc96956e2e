{{- $name := include "hamok.name" . }}
{{- $claim := .Values.backup.existingClaim | default (printf "%s-backups" $name) }}
{{- if and .Values.backup.enabled (not .Values.backup.existingClaim) }}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ $claim }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "hamok.labels" . | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
spec:
  accessModes: [ReadWriteOnce]
  {{- with .Values.backup.storageClass }}
  storageClassName: {{ . | quote }}
  {{- end }}
  resources:
    requests:
      storage: {{ .Values.backup.size | quote }}
{{- end }}
{{- if .Values.backup.enabled }}
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ $name }}-backup
  namespace: {{ .Release.Namespace }}
  labels: {{- include "hamok.labels" . | nindent 4 }}
spec:
  schedule: {{ .Values.backup.schedule | quote }}
  suspend: {{ not (empty (or .Values.maintenance .Values.maintenanceShards)) }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 3
      activeDeadlineSeconds: {{ int64 .Values.backup.timeoutSeconds }}
      template:
        metadata:
          labels: {{- include "hamok.backupSelector" . | nindent 12 }}
        spec:
          {{- include "hamok.pod" . | nindent 10 }}
          restartPolicy: Never
          containers:
            - name: backup
              {{- include "hamok.container" . | nindent 14 }}
              args: ["/etc/hamok/backup", {{ $name | quote }}, "{{ int64 .Values.backup.keep }}"
                {{- range untilStep 1 (int .Values.shards) 1 }}, {{ include "hamok.shardName" (merge (dict "shard" .) $) | quote }}{{ end }}]
              resources: {{- toYaml .Values.backup.resources | nindent 16 }}
              terminationMessagePolicy: FallbackToLogsOnError
              volumeMounts:
                - {name: backups, mountPath: /backups}
                - {name: config, mountPath: /etc/hamok, readOnly: true}
          volumes:
            - name: backups
              persistentVolumeClaim: {claimName: {{ $claim | quote }}}
            - {{ include "hamok.configVolume" (list . "backup") | indent 14 | trim }}
{{- end }}
{{- if .Values.backup.shell }}
---
apiVersion: v1
kind: Pod
metadata:
  name: {{ $name }}-backups
  namespace: {{ .Release.Namespace }}
  labels: {{- include "hamok.backupSelector" . | nindent 4 }}
spec:
  {{- include "hamok.pod" . | nindent 2 }}
  containers:
    - name: shell
      {{- include "hamok.container" . | nindent 6 }}
      args: {{ include "hamok.idle" . }}
      resources: {{- toYaml .Values.backup.resources | nindent 8 }}
      volumeMounts:
        - {name: backups, mountPath: /backups}
  volumes:
    - name: backups
      persistentVolumeClaim: {claimName: {{ $claim | quote }}}
{{- end }}
