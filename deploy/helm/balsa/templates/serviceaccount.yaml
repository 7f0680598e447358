apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "balsa.name" . }}
  labels: {{- include "balsa.labels" . | nindent 4 }}
  annotations: {{ toJson .Values.serviceAccount.annotations }}
