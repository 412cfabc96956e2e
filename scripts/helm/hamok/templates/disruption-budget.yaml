{{- if and .Values.podDisruptionBudget.enabled (gt (int .Values.replicas) 1) }}
{{- range $shard := until (int .Values.shards) }}
{{- with merge (dict "shard" $shard) $ }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "hamok.shardName" . }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "hamok.labels" . | nindent 4 }}
spec:
  {{- if include "hamok.hasWitnesses" . }}
  # maxUnavailable would not count a StatefulSet while it has no pod.
  minAvailable: {{ sub .Values.replicas 1 }}
  {{- else }}
  maxUnavailable: 1
  {{- end }}
  selector:
    matchLabels: {{- include "hamok.groupSelector" . | nindent 6 }}
{{- end }}
{{- end }}
{{- end }}
