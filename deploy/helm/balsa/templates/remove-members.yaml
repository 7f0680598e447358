{{- range $shard := include "balsa.shards" . | fromJsonArray }}
{{- with $ }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $shard.name }}-remove-members
  labels: {{- include "balsa.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-upgrade,pre-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 2
  activeDeadlineSeconds: {{ dig "hookTimeoutSeconds" 240 (.Values.rollout | default dict) | int }}
  template:
    metadata:
      # No Service selects these.
      labels:
        app.kubernetes.io/name: balsa-hook
        app.kubernetes.io/instance: {{ .Release.Name | quote }}
    spec: {{- include "balsa.pod" . | nindent 6 }}
      restartPolicy: Never
      containers:
        - name: remove-members
          {{- include "balsa.jobContainer" . | nindent 10 }}
          command:
            - sh
            - -c
            - |
              {{- .Files.Get "files/remove-members.sh" | trim | nindent 14 }}
            - remove-members
            {{- if .Values.tls.enabled }}
            {{- include "balsa.clientTlsFlags" . | nindent 12 }}
            {{- end }}
          env:
            - { name: NAME, value: {{ $shard.name }} }
            - { name: DOMAIN, value: {{ include "balsa.domain" . }} }
            - { name: VOTERS, value: {{ .Values.replicas | quote }} }
            - { name: READ_REPLICAS, value: {{ .Values.readReplicas | quote }} }
            - name: REFUSE_WHEN_VOTER_DOWN
              value: {{ dig "refuseWhenVoterDown" true (.Values.rollout | default dict) | quote }}
            - name: BALSA_PASSWORD
              valueFrom:
                secretKeyRef:
                  name: {{ include "balsa.secret" . }}
                  key: {{ .Values.auth.passwordKey }}
                  # Argo CD runs the hook before the first installation too.
                  optional: true
      {{- if .Values.tls.enabled }}
          volumeMounts:
            - { name: tls, mountPath: /tls, readOnly: true }
      volumes:
        - { name: tls, secret: { secretName: {{ .Values.tls.existingSecret }}, optional: true } }
      {{- end }}
{{- end }}
{{- end }}
