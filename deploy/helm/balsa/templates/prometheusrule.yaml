{{- if .Values.metrics.prometheusRule.enabled }}
{{- $name := include "balsa.name" . }}
{{- $nodes := printf "namespace=%q,job=\"%s-nodes\"" .Release.Namespace $name }}
{{- $proxies := printf "namespace=%q,job=\"%s-proxy-metrics\"" .Release.Namespace $name }}
{{- $text := .Files.Get "files/alerts.yaml" | replace "job=\"balsa\"" $nodes | replace "job=\"balsa-proxy\"" $proxies }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  labels: {{- include "balsa.labels" . | nindent 4 }}
    {{- with .Values.metrics.prometheusRule.labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  groups:
    - name: {{ $name }}
      rules: {{- (first (fromYaml $text).groups).rules | toYaml | nindent 8 }}
        {{- if include "balsa.proxies" . | int }}
        # Unlike a machine that is down, a missing pod is no target of Prometheus.
        - alert: BalsaNoProxies
          expr: absent(up{ {{- $proxies -}} })
          for: 1m
          labels: { severity: critical }
          annotations:
            summary: No proxy is running. Check the proxies' pods.
        {{- end }}
{{- end }}
