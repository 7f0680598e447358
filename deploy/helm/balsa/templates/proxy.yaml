{{- $replicas := include "balsa.proxies" . | int }}
{{- if $replicas }}
{{- $name := printf "%s-proxy" (include "balsa.name" .) }}
{{- /* With --reuse-values, an earlier release's values lack this section. */}}
{{- $proxy := .Values.proxy | default dict }}
{{- $drainSeconds := dig "drainSeconds" 20 $proxy | int }}
{{- $ports := omit (include "balsa.ports" . | fromYaml) "sentinel" }}
{{- $tls := .Values.tls }}
# Applications connect here, and notice no failover.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {{- include "balsa.labels" . | nindent 4 }}
  annotations: {{ dig "service" "annotations" dict $proxy | toJson }}
spec:
  type: {{ dig "service" "type" "ClusterIP" $proxy }}
  selector: {{- include "balsa.proxySelector" . | nindent 4 }}
  ports:
    {{- range $port, $number := $ports }}
    - { name: {{ $port }}, port: {{ $number }} }
    {{- end }}
---
# A Service of its own, so that no load balancer exposes the metrics.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-metrics
  labels: {{- include "balsa.labels" . | nindent 4 }}
    app.kubernetes.io/component: proxy-metrics
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "balsa.proxySelector" . | nindent 4 }}
  ports:
    - { name: metrics, port: 9121 }
---
# Not in the pod template, so that adding voters or shards restarts no proxy.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels: {{- include "balsa.labels" . | nindent 4 }}
data:
  {{- $nodes := list }}
  {{- range $shard := include "balsa.shards" . | fromJsonArray }}
  {{- range until (int $.Values.replicas) }}
  {{- $nodes = append $nodes (printf "%s-%d.%s:6379" $shard.name . (include "balsa.domain" $)) }}
  {{- end }}
  {{- end }}
  nodes: {{ join "," $nodes | quote }}
{{- if .Values.podDisruptionBudget.enabled }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  labels: {{- include "balsa.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  # No proxy is ready while the nodes are down, which must not block the repair of a machine.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {{- include "balsa.proxySelector" . | nindent 6 }}
{{- end }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  labels: {{- include "balsa.labels" . | nindent 4 }}
spec:
  replicas: {{ $replicas }}
  strategy:
    rollingUpdate: { maxUnavailable: 0, maxSurge: 1 }
  selector:
    matchLabels: {{- include "balsa.proxySelector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "balsa.proxySelector" . | nindent 8 }}
        {{- with .Values.podLabels }}{{ toYaml . | nindent 8 }}{{ end }}
      annotations: {{ toJson .Values.podAnnotations }}
    spec: {{- include "balsa.pod" . | nindent 6 }}
      priorityClassName: {{ .Values.priorityClassName | quote }}
      terminationGracePeriodSeconds: {{ add 10 $drainSeconds }}
      affinity:
        {{- with (.Values.affinity).nodeAffinity }}
        nodeAffinity: {{ toJson . }}
        {{- end }}
        # A proxy cannot hide the loss of its own machine, so it avoids the machines of nodes and of
        # other proxies.
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            {{- range $selector, $weight := dict "balsa.proxySelector" 100 "balsa.selector" 50 }}
            - weight: {{ $weight }}
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{- include $selector $ | nindent 20 }}
            {{- end }}
      containers:
        - name: proxy
          {{- include "balsa.container" . | nindent 10 }}
          resources: {{ $proxy.resources | default (dict "requests" (dict "cpu" "50m" "memory" "96Mi") "limits" (dict "memory" "512Mi")) | toJson }}
          command: [balsa]
          args:
            - proxy
            - --host=*
            - --metrics-port=9121
            - --drain={{ $drainSeconds }}
            # One port for each shard. Cluster clients learn them, with the address of the pod.
            - --shard-{{ ternary "tls-port" "port" $tls.enabled }}=7000
            {{- if $tls.enabled }}
            - --tls-port=6379
            - --https-port=8443
            {{- include "balsa.certificateFlags" . | nindent 12 }}
            {{- include "balsa.clientTlsFlags" . | nindent 12 }}
            {{- else }}
            - --http-port=8080
            {{- end }}
            {{- include "balsa.flags" $proxy.config | nindent 12 }}
          env:
            - name: BALSA_PROXY_NODES
              valueFrom: { configMapKeyRef: { name: {{ $name }}, key: nodes } }
          ports:
            - { name: metrics, containerPort: 9121 }
            {{- range $port, $number := $ports }}
            - { name: {{ $port }}, containerPort: {{ $number }} }
            {{- end }}
          # A failover is shorter than three failures, so new connections wait instead of failing.
          readinessProbe:
            httpGet: { path: /ready, port: metrics }
            periodSeconds: 5
            timeoutSeconds: 3
          # Unlike /health, this page does not depend on the nodes.
          livenessProbe:
            httpGet: { path: /metrics, port: metrics }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
      {{- if $tls.enabled }}
          volumeMounts:
            - { name: tls, mountPath: /tls, readOnly: true }
      volumes:
        - { name: tls, secret: { secretName: {{ $tls.existingSecret }} } }
      {{- end }}
{{- end }}
