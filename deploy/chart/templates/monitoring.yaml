{{- $labels := dict "app.kubernetes.io/name" "ganger" }}
{{- if .Values.podMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: ganger
  namespace: {{ quote .Release.Namespace }}
  labels: {{ merge (dict) (.Values.podMonitor.labels | default dict) $labels | toJson }}
spec:
  selector:
    matchLabels: {{ include "ganger.selector" .Values.mode }}
  podMetricsEndpoints:
    - port: metrics
      honorLabels: true # `namespace` is that of a job, not that of this Pod
{{- end }}
{{- if .Values.alerts.enabled }}
{{- $rules := include "ganger.file" (list . "alerts.yaml") | fromYaml | toYaml }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: ganger
  namespace: {{ quote .Release.Namespace }}
  labels: {{ merge (dict) (.Values.alerts.labels | default dict) $labels | toJson }}
spec: {{- replace "https://ganger.example.com" (trimSuffix "/" .Values.alerts.serverURL) $rules | nindent 2 }}
{{- end }}
