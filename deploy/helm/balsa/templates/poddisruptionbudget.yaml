{{- if .Values.podDisruptionBudget.enabled }}
{{- range $shard := include "balsa.shards" . | fromJsonArray }}
{{- with $ }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $shard.name }}
  labels: {{- include "balsa.labels" . | nindent 4 }}
spec:
  maxUnavailable: {{ .Values.podDisruptionBudget.maxUnavailable }}
  selector:
    matchLabels: {{- include "balsa.selector" . | nindent 6 }}
      app.kubernetes.io/component: voter{{ $shard.suffix }}
{{- end }}
{{- end }}
{{- end }}
