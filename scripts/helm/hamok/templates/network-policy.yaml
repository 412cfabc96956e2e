{{- if .Values.networkPolicy.enabled }}
{{- $clientPorts := empty (include "hamok.standalonePort" .) | ternary "{port: 6379}" "{port: 6379}, {port: 6380}" }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "hamok.name" . }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "hamok.labels" . | nindent 4 }}
spec:
  podSelector: {{- include "hamok.allServersSelector" . | nindent 4 }}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector: {{- include "hamok.allServersSelector" . | nindent 12 }}
      ports: [{{ $clientPorts }}, {port: 16379}]
    - from:
        - podSelector:
            matchLabels: {{- include "hamok.backupSelector" . | nindent 14 }}
        - podSelector:
            matchLabels: {{- include "hamok.reshardSelector" . | nindent 14 }}
      ports: [{{ $clientPorts }}]
    {{- /* A rule with an empty "from" would admit every source, so an empty list must produce no rule. */}}
    {{- with .Values.networkPolicy.clients }}
    - from: {{- toYaml . | nindent 8 }}
      ports: [{{ $clientPorts }}{{ if $.Values.sentinel.enabled }}, {port: 26379}{{ end }}]
    {{- end }}
    {{- with .Values.networkPolicy.monitoring }}
    - from: {{- toYaml . | nindent 8 }}
      ports: [{port: 9121}]
    {{- end }}
{{- end }}
