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
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "hamok.serverSelector" . | nindent 6 }}
{{- end }}
{{- end }}
{{- end }}
