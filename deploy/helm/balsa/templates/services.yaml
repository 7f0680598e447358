{{- $name := include "balsa.name" . }}
{{- $ports := include "balsa.ports" . | fromYaml }}
# Gives each node a stable name, also before it is ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-nodes
  labels: {{- include "balsa.labels" . | nindent 4 }}
    app.kubernetes.io/component: nodes
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "balsa.selector" . | nindent 4 }}
  ports:
    - { name: peers, port: 16379 }
    {{- range $port, $number := $ports }}
    - { name: {{ $port }}, port: {{ $number }} }
    {{- end }}
{{- range $shard := include "balsa.shards" . | fromJsonArray }}
{{- range $component, $count := dict "voter" $.Values.replicas "read-replica" $.Values.readReplicas }}
{{- if $count }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $shard.name }}{{ if ne $component "voter" }}-read{{ end }}
  labels: {{- include "balsa.labels" $ | nindent 4 }}
  annotations: {{ toJson $.Values.service.annotations }}
spec:
  type: {{ $.Values.service.type }}
  selector: {{- include "balsa.selector" $ | nindent 4 }}
    app.kubernetes.io/component: {{ $component }}{{ $shard.suffix }}
  ports:
    {{- range $port, $number := $ports }}
    - { name: {{ $port }}, port: {{ $number }} }
    {{- end }}
{{- end }}
{{- end }}
{{- end }}
