{{- /* The hooks that change the number of shards. docs/internals/deployment.md has the reasons for their design. */}}
{{- $name := include "hamok.name" . }}
{{- $count := int .Values.shards }}
{{- /* Empty without access to the cluster, as in "helm template" and Argo CD. */}}
{{- $live := dict }}
{{- if or .Release.IsUpgrade (gt $count 1) }}
{{- $live = lookup "apps/v1" "StatefulSet" .Release.Namespace "" }}
{{- end }}

{{- /* The numbers of the shards that exist but are no longer wanted. */}}
{{- $surplus := list }}
{{- $isInMaintenance := or .Values.maintenance .Values.maintenanceShards }}
{{- if and $live .Release.IsUpgrade }}
{{- range concat ($live.items | default list) ((lookup "v1" "ConfigMap" .Release.Namespace "").items | default list) }}
{{- if and (eq (dig "metadata" "labels" "app.kubernetes.io/instance" "" .) $.Release.Name) (regexMatch (printf "^%s(-s[0-9]+)?(-witness)?$" (regexQuoteMeta $name)) .metadata.name) }}
{{- $shard := .metadata.name | trimPrefix $name | regexFind "[0-9]+" | atoi }}
{{- if ge $shard $count }}
{{- $surplus = append $surplus $shard | uniq }}
{{- end }}
{{- /* Pods stay in maintenance mode until the user deletes them, which the Job would wait for. */}}
{{- if and .spec (not (first .spec.template.spec.containers).startupProbe) }}
{{- $isInMaintenance = true }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{- /* The last Job is kept, and records the number of shards that it has set up. */}}
{{- $isDue := or $surplus (gt $count 1) }}
{{- if and $isDue .Release.IsUpgrade (not $surplus) }}
{{- $last := lookup "batch/v1" "Job" .Release.Namespace (printf "%s-reshard" $name) }}
{{- $isDue = not (and (dig "status" "succeeded" 0 $last) (eq (dig "metadata" "annotations" "hamok/shards" "" $last) (toString $count))) }}
{{- end }}

{{- if and $isDue (not $isInMaintenance) }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-reshard
  namespace: {{ .Release.Namespace }}
  labels: {{- include "hamok.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: post-install,post-upgrade
    helm.sh/hook-delete-policy: before-hook-creation
    helm.sh/hook-output-log-policy: hook-failed
    hamok/shards: "{{ $count }}"
spec:
  # Status 1 is a refusal, which a repetition would not change. The limit is for lost pods.
  backoffLimit: 6
  podFailurePolicy:
    rules:
      - action: FailJob
        onExitCodes: {operator: In, values: [1]}
  template:
    metadata:
      labels: {{- include "hamok.reshardSelector" . | nindent 8 }}
    spec:
      {{- include "hamok.pod" . | nindent 6 }}
      restartPolicy: Never
      containers:
        - name: reshard
          {{- include "hamok.container" . | nindent 10 }}
          args: ["/etc/hamok/reshard", {{ if .Values.evictOnDrain }}"--evict", {{ end }}"{{ $count }}"{{ range $surplus }}, "{{ . }}"{{ end }}]
          resources: {{- toYaml .Values.backup.resources | nindent 12 }}
          terminationMessagePolicy: FallbackToLogsOnError
          volumeMounts:
            - {name: config, mountPath: /etc/hamok, readOnly: true}
      volumes:
        - {{ include "hamok.configVolume" (list . "reshard") | indent 10 | trim }}
{{- range $shard := $surplus }}
{{- include "hamok.deletion" (merge (dict "shard" $shard "event" "post-upgrade") $) }}
{{- end }}
{{- end }}

{{- /* "helm uninstall" would keep the later shards running too. */}}
{{- if $live }}
{{- range $shard := concat (untilStep 1 $count 1) $surplus }}
{{- include "hamok.deletion" (merge (dict "shard" $shard "event" "pre-delete") $) }}
{{- end }}
{{- end }}

{{- /*
Hooks that delete a shard's StatefulSets and ConfigMap, after the Job has succeeded. Helm deletes the object that has a
hook's name, creates the hook, and deletes that too, so no pod needs access to the Kubernetes API.
*/}}
{{- define "hamok.deletion" }}
{{- $objects := list (include "hamok.configMap" . | fromYaml) }}
{{- range $isWitness := ternary (list false) (list false true) (empty (include "hamok.hasWitnesses" .)) }}
{{- $set := include "hamok.statefulSet" (merge (dict "isWitness" $isWitness) $) | fromYaml }}
{{- /* The policy cannot change, so Kubernetes refuses this object if a tool applies it to the real one. */}}
{{- $_ := set (set $set.spec "replicas" 0) "podManagementPolicy" "OrderedReady" }}
{{- $objects = append $objects $set }}
{{- end }}
{{- range $objects }}
{{- $_ := set .metadata "annotations" (dict "helm.sh/hook" $.event "helm.sh/hook-weight" "1" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded") }}
---
{{ toYaml . }}
{{- end }}
{{- end }}
