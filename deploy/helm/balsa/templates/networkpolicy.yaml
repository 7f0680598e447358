{{- if .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "balsa.name" . }}
  labels: {{- include "balsa.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "balsa.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels: {{- include "balsa.selector" . | nindent 14 }}
      ports: [{ port: 16379 }, { port: 6379 }]
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: balsa-hook
              app.kubernetes.io/instance: {{ .Release.Name | quote }}
      ports: [{ port: 6379 }{{ if gt (int .Values.shards) 1 }}, { port: 16379 }{{ end }}]
    - from: {{ toJson .Values.networkPolicy.clients }}
      ports:
        {{- range include "balsa.ports" . | fromYaml }}
        - port: {{ . }}
        {{- end }}
{{- if include "balsa.proxies" . | int }}
    - from:
        - podSelector:
            matchLabels: {{- include "balsa.proxySelector" . | nindent 14 }}
      ports: [{ port: 6379 }]
---
# Without it, any pod could reach the nodes through a proxy.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "balsa.name" . }}-proxy
  labels: {{- include "balsa.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "balsa.proxySelector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - from: {{ toJson .Values.networkPolicy.clients }}
{{- end }}
{{- end }}
