{{- if not .Values.auth.existingSecret }}
{{- $existing := (lookup "v1" "Secret" .Release.Namespace (include "hamok.name" .)).data | default dict }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "hamok.name" . }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "hamok.labels" . | nindent 4 }}
  annotations:
    {{- /* The volumes survive "helm uninstall", so the password that opens them does too. */}}
    helm.sh/resource-policy: keep
type: Opaque
data:
  password: {{ .Values.auth.password | b64enc | default (get $existing "password") | default (randAlphaNum 40 | b64enc) | quote }}
  raft-secret: {{ get $existing "raft-secret" | default (randAlphaNum 64 | b64enc) | quote }}
{{- else if .Values.auth.password }}
{{- fail "auth.password and auth.existingSecret are both set: remove one of them" }}
{{- end }}
