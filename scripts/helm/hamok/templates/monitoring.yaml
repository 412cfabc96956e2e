{{- if .Values.monitoring.serviceMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "hamok.name" . }}
  namespace: {{ .Release.Namespace }}
  labels: {{- merge (include "hamok.labels" . | fromYaml) .Values.monitoring.serviceMonitor.labels | toYaml | nindent 4 }}
spec:
  # The headless Service also lists the nodes that are not ready.
  selector:
    matchLabels: {{- include "hamok.release" . | nindent 6 }}
      app.kubernetes.io/component: headless
  endpoints:
    - port: http
      path: /metrics
      interval: {{ .Values.monitoring.serviceMonitor.interval }}
      relabelings:
        # The Service also selects the servers of other charts in the same release.
        - {action: keep, sourceLabels: [__meta_kubernetes_pod_label_app_kubernetes_io_name], regex: "hamok(-shard|-witness)?"}
        # One job for each cluster, also if several namespaces have a release of the same name.
        {{- if include "hamok.hasWitnesses" . }}
        # The alerts and the dashboard take a job for one Raft group, which includes its witnesses.
        - {action: replace, targetLabel: job, sourceLabels: [__meta_kubernetes_pod_label_hamok_group], replacement: "{{ .Release.Namespace }}/$1"}
        {{- else }}
        # The alerts and the dashboard take a job for one Raft group, so each shard's job is named after its StatefulSet.
        - {action: replace, targetLabel: job, sourceLabels: [__meta_kubernetes_pod_controller_name], replacement: "{{ .Release.Namespace }}/$1"}
        {{- end }}
        # A pod keeps its name over a restart, but not its address.
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
{{- end }}
{{- if .Values.monitoring.prometheusRule.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "hamok.name" . }}
  namespace: {{ .Release.Namespace }}
  labels: {{- merge (include "hamok.labels" . | fromYaml) .Values.monitoring.prometheusRule.labels | toYaml | nindent 4 }}
spec: {{- .Files.Get "files/alerts.yml" | required "files/alerts.yml is missing" | nindent 2 }}
{{- end }}
