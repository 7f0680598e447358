{{- if .Values.metrics.serviceMonitor.enabled }}
{{- $tls := .Values.tls }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "balsa.name" . }}
  labels: {{- include "balsa.labels" . | nindent 4 }}
    {{- with .Values.metrics.serviceMonitor.labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  selector:
    matchLabels: {{- include "balsa.selector" . | nindent 6 }}
      app.kubernetes.io/component: nodes
  endpoints:
    - port: {{ ternary "https" "http" $tls.enabled }}
      path: /metrics
      interval: {{ .Values.metrics.serviceMonitor.interval }}
      authorization:
        credentials: { name: {{ include "balsa.metricsSecret" . }}, key: token }
      {{- if $tls.enabled }}
      scheme: https
      tlsConfig:
        serverName: {{ include "balsa.name" . }}-0.{{ include "balsa.domain" . }}
        ca: { secret: { name: {{ $tls.existingSecret }}, key: ca.crt } }
        {{- if $tls.authClients }}
        cert: { secret: { name: {{ $tls.existingSecret }}, key: tls.crt } }
        keySecret: { name: {{ $tls.existingSecret }}, key: tls.key }
        {{- end }}
      {{- end }}
{{- if include "balsa.proxies" . | int }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "balsa.name" . }}-proxy
  labels: {{- include "balsa.labels" . | nindent 4 }}
    {{- with .Values.metrics.serviceMonitor.labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  selector:
    matchLabels: {{- include "balsa.selector" . | nindent 6 }}
      app.kubernetes.io/component: proxy-metrics
  endpoints:
    - { port: metrics, path: /metrics, interval: {{ .Values.metrics.serviceMonitor.interval }} }
{{- end }}
{{- end }}
