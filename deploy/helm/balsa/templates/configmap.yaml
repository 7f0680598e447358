{{- $peers := list }}
{{- range until (int .Values.replicas) }}
{{- $peers = append $peers (printf "%s-%d.%s:16379" (include "balsa.name" $) . (include "balsa.domain" $)) }}
{{- end }}
# Not in the pod template, so that scaling restarts no node.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "balsa.name" . }}
  labels: {{- include "balsa.labels" . | nindent 4 }}
data:
  join: {{ join "," $peers | quote }}
  voters: {{ .Values.replicas | quote }}
