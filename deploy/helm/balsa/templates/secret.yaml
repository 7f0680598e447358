{{- if not .Values.auth.existingSecret }}
{{- $former := (lookup "v1" "Secret" .Release.Namespace (include "balsa.name" .)).data | default dict }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "balsa.name" . }}
  labels: {{- include "balsa.labels" . | nindent 4 }}
  annotations:
    # It stays with the volumes.
    helm.sh/resource-policy: keep
data:
  {{- $auth := .Values.auth }}
  {{- range $key, $given := dict $auth.passwordKey $auth.password $auth.clusterSecretKey $auth.clusterSecret }}
  {{ $key }}: {{ b64enc $given | default (get $former $key) | default (randAlphaNum 32 | b64enc) | quote }}
  {{- end }}
{{- end }}
