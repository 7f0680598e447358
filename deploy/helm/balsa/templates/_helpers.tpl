{{/* Short enough for the longest suffix of a pod's labels. */}}
{{- define "balsa.name" -}}
{{- $name := ternary .Release.Name (printf "%s-balsa" .Release.Name) (contains "balsa" .Release.Name) -}}
{{- .Values.fullnameOverride | default $name | trunc 44 | trimSuffix "-" -}}
{{- end -}}

{{/* The domain of the pods' names. */}}
{{- define "balsa.domain" -}}
{{ include "balsa.name" . }}-nodes.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end -}}

{{/* The shards as JSON. The first has no suffix, so it stays as it is when others are added. */}}
{{- define "balsa.shards" -}}
{{- $shards := list }}
{{- range until (int (.Values.shards | default 1)) }}
{{- $suffix := ternary "" (printf "-s%d" .) (eq . 0) }}
{{- $name := print (include "balsa.name" $) $suffix }}
{{- if gt (len $name) 47 }}{{ fail (printf "The name %s has over 47 characters: use a shorter fullnameOverride" $name) }}{{ end }}
{{- $shards = append $shards (dict "name" $name "suffix" $suffix) }}
{{- end }}
{{- toJson $shards }}
{{- end -}}

{{/* A rollback, or a tool that only renders the chart, must not delete a shard with slots. */}}
{{- define "balsa.keepShard" -}}
{{- if .suffix }}
  annotations:
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false
{{- end }}
{{- end -}}

{{- define "balsa.selector" -}}
app.kubernetes.io/name: balsa
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{- define "balsa.labels" -}}
{{ include "balsa.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end -}}

{{- define "balsa.secret" -}}
{{ .Values.auth.existingSecret | default (include "balsa.name" .) }}
{{- end -}}

{{- define "balsa.metricsSecret" -}}
{{ .Values.metrics.serviceMonitor.existingSecret | default (printf "%s-metrics" (include "balsa.name" .)) }}
{{- end -}}

{{/* The ports for clients, by name. */}}
{{- define "balsa.ports" -}}
redis: 6379
{{ ternary "https: 8443" "http: 8080" .Values.tls.enabled }}
{{- if .Values.sentinel.enabled }}
sentinel: 26379
{{- end }}
{{- end -}}

{{/* What the nodes' container and that of the hook share. */}}
{{- define "balsa.container" -}}
image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }
{{- end -}}

{{/* The container of a Job. With --reuse-values, an earlier release's values lack jobResources. */}}
{{- define "balsa.jobContainer" -}}
{{ include "balsa.container" . }}
resources: {{ .Values.jobResources | default (dict "requests" (dict "cpu" "10m" "memory" "64Mi") "limits" (dict "memory" "256Mi")) | toJson }}
{{- end -}}

{{/* A quantity such as 1.5Gi or 10G in bytes, because Kubernetes rewrites the forms that it stores. */}}
{{- define "balsa.bytes" -}}
{{- $factors := dict "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 }}
{{- $unit := regexFind "[A-Za-z]*$" (toString .) }}
{{- mulf (trimSuffix $unit (toString .)) (get $factors $unit | default 1) | int64 }}
{{- end -}}

{{/* What the nodes' pods and that of the hook share. */}}
{{- define "balsa.pod" -}}
# Kubernetes would add BALSA_PORT=tcp://… and more, from the names of Services.
enableServiceLinks: false
automountServiceAccountToken: false
imagePullSecrets: {{ toJson .Values.image.pullSecrets }}
securityContext: {{ toJson .Values.podSecurityContext }}
nodeSelector: {{ toJson .Values.nodeSelector }}
tolerations: {{ toJson .Values.tolerations }}
{{- end -}}

{{/* The number of proxies. */}}
{{- define "balsa.proxies" -}}
{{ dig "replicas" 2 (.Values.proxy | default dict) }}
{{- end -}}

{{/* The Services of the nodes do not select these. */}}
{{- define "balsa.proxySelector" -}}
app.kubernetes.io/name: balsa-proxy
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{/* The certificate of the TLS ports of a node or a proxy. */}}
{{- define "balsa.certificateFlags" -}}
- --tls-cert-file=/tls/tls.crt
- --tls-key-file=/tls/tls.key
- --tls-ca-cert-file=/tls/ca.crt
- --tls-auth-clients={{ ternary "yes" "no" .Values.tls.authClients }}
{{- end -}}

{{/* The flags with which a Job or a proxy connects to nodes with TLS. */}}
{{- define "balsa.clientTlsFlags" -}}
- --tls
- --cacert=/tls/ca.crt
- --cert=/tls/tls.crt
- --key=/tls/tls.key
{{- end -}}

{{/* A map of flags as a list of arguments. */}}
{{- define "balsa.flags" -}}
{{- range $flag, $value := . }}
{{- /* JSON has no exponent for large numbers, and YAML reads yes and no as booleans. */}}
{{- $text := ternary $value (toJson $value) (kindIs "string" $value) }}
{{- if kindIs "bool" $value }}{{ $text = ternary "yes" "no" $value }}{{ end }}
- {{ printf "--%s=%s" $flag $text | quote }}
{{- end }}
{{- end -}}
