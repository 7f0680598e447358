{{- if and .Values.metrics.serviceMonitor.enabled (not .Values.metrics.serviceMonitor.existingSecret) }}
{{- $former := (lookup "v1" "Secret" .Release.Namespace (include "balsa.metricsSecret" .)).data | default dict }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "balsa.metricsSecret" . }}
  labels: {{- include "balsa.labels" . | nindent 4 }}
data:
  token: {{ get $former "token" | default (randAlphaNum 32 | b64enc) | quote }}
{{- end }}
