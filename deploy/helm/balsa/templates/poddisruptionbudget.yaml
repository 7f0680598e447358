{{- if .Values.podDisruptionBudget.enabled }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "balsa.name" . }}
  labels: {{- include "balsa.labels" . | nindent 4 }}
spec:
  maxUnavailable: {{ .Values.podDisruptionBudget.maxUnavailable }}
  selector:
    matchLabels: {{- include "balsa.selector" . | nindent 6 }}
      app.kubernetes.io/component: voter
{{- end }}
