{{- define "balsa.addShards" -}}
{{- $domain := include "balsa.domain" . -}}
metadata:
  # No Service selects these.
  labels:
    app.kubernetes.io/name: balsa-hook
    app.kubernetes.io/instance: {{ .Release.Name | quote }}
spec: {{- include "balsa.pod" . | nindent 2 }}
  restartPolicy: OnFailure
  containers:
    - name: add-shards
      {{- include "balsa.jobContainer" . | nindent 6 }}
      command:
        - sh
        - -ec
        - |
          {{- range include "balsa.shards" . | fromJsonArray | rest }}
          balsa shard add {{ .name }}-0.{{ $domain }}:16379 "$@"
          {{- end }}
          {{- if .Values.spreadDefaultTenant }}
          balsa tenant spread default --yes "$@"
          balsa shard rebalance "$@"
          {{- else }}
          # A default tenant that is already spread stays so.
          if ! output=$(balsa shard rebalance --keep-whole "$@" 2>&1); then
            case $output in
              *"already spread"*) exec balsa shard rebalance "$@" ;;
            esac
            echo "$output" >&2
            exit 1
          fi
          echo "$output"
          {{- end }}
        - add-shards
        - --host={{ include "balsa.name" . }}-0.{{ $domain }}
        {{- if .Values.tls.enabled }}
        {{- include "balsa.clientTlsFlags" . | nindent 8 }}
        {{- end }}
      env:
        - name: BALSA_PASSWORD
          valueFrom:
            secretKeyRef: { name: {{ include "balsa.secret" . }}, key: {{ .Values.auth.passwordKey }} }
  {{- if .Values.tls.enabled }}
      volumeMounts:
        - { name: tls, mountPath: /tls, readOnly: true }
  volumes:
    - { name: tls, secret: { secretName: {{ .Values.tls.existingSecret }} } }
  {{- end }}
{{- end -}}

{{- $name := include "balsa.name" . }}
{{- $count := include "balsa.shards" . | fromJsonArray | len }}
{{- $surplus := printf "%s-s%d" $name $count }}
{{- if lookup "apps/v1" "StatefulSet" .Release.Namespace $surplus }}
{{- fail (printf "shards=%d leaves out %s, which may have slots. First run balsa shard remove %s-0.%s:16379, then kubectl -n %s delete statefulset %s %s-read, and delete their claims. Do the same for each later shard" $count $surplus $surplus (include "balsa.domain" .) .Release.Namespace $surplus $surplus) }}
{{- end }}
{{- if gt $count 1 }}
{{- if .Values.sentinel.enabled }}
{{- fail "Sentinel clients cannot use several shards: set sentinel.enabled=false" }}
{{- end }}
{{- $template := include "balsa.addShards" . }}
# Not a hook, as moving the data may take longer than Helm waits.
apiVersion: batch/v1
kind: Job
metadata:
  # The template of a Job cannot change.
  name: {{ $name }}-add-shards-{{ sha256sum $template | trunc 6 }}
  labels: {{- include "balsa.labels" . | nindent 4 }}
spec:
  # It fails until all shards have started. Each step may be repeated.
  backoffLimit: 30
  template: {{- $template | nindent 4 }}
{{- end }}
