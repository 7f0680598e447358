{{- $name := include "balsa.name" . }}
{{- $tls := .Values.tls }}
{{- $backup := .Values.backup }}
{{- /* The kubelet has no client certificate, so its probes may need plain HTTP. */}}
{{- $probe := ternary "port: 8443, scheme: HTTPS" "port: 8080" (and $tls.enabled (not $tls.authClients)) }}
{{- range $shard := include "balsa.shards" . | fromJsonArray }}
{{- range $component, $count := dict "voter" $.Values.replicas "read-replica" $.Values.readReplicas }}
{{- $isVoter := eq $component "voter" }}
{{- /* With no replicas it stays, so that scaling to 0 deletes the claims of removed members. */}}
{{- with $ }}
{{- $set := print $shard.name (ternary "" "-read" $isVoter) }}
{{- /* Kubernetes refuses any change of volumeClaimTemplates. */}}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace $set }}
{{- $claim := (first .spec.volumeClaimTemplates).spec }}
{{- $old := include "balsa.bytes" $claim.resources.requests.storage | int64 }}
{{- $new := include "balsa.bytes" $.Values.persistence.size | int64 }}
{{- $kubectl := printf "kubectl -n %s" $.Release.Namespace }}
{{- $selector := printf "-l app.kubernetes.io/name=balsa,app.kubernetes.io/instance=%s" $.Release.Name }}
{{- $renew := printf "%s delete statefulset %s --cascade=orphan" $kubectl $selector }}
{{- if gt $new $old }}
{{- fail (printf "Helm cannot enlarge volumes from %v to persistence.size=%v. Run these commands, which stop no pod, and then repeat the upgrade:\n  %s get pvc %s -o name | xargs %s patch -p '{\"spec\":{\"resources\":{\"requests\":{\"storage\":\"%v\"}}}}'\n  %s" $claim.resources.requests.storage $.Values.persistence.size $kubectl $selector $kubectl $.Values.persistence.size $renew) }}
{{- else if or (lt $new $old) (ne ($claim.storageClassName | default "") ($.Values.persistence.storageClass | default "")) }}
{{- fail (printf "A smaller persistence.size or another persistence.storageClass needs new volumes. Run this command, which stops no pod, repeat the upgrade, and then replace the volumes one at a time (docs/deploy.md):\n  %s" $renew) }}
{{- end }}
{{- end }}
{{- /*
  On a machine that lacks the label of one preference, Kubernetes ignores all preferences. So the
  spread over machines is a requirement, or else the only default preference.
*/}}
{{- $spread := dict }}
{{- $isShared := or .Values.spread.shareMachines (not $isVoter) }}
{{- if not $isShared }}{{ $_ := set $spread "topology.kubernetes.io/zone" "ScheduleAnyway" }}{{ end }}
{{- range .Values.spread.topologyKeys }}{{ $_ := set $spread . $.Values.spread.whenUnsatisfiable }}{{ end }}
{{- if not $isShared }}{{ $_ := set $spread "kubernetes.io/hostname" "DoNotSchedule" }}{{ end }}
{{- $spread = merge $spread (dict "kubernetes.io/hostname" "ScheduleAnyway") }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $set }}
  labels: {{- include "balsa.labels" . | nindent 4 }}
  {{- include "balsa.keepShard" $shard }}
spec:
  serviceName: {{ $name }}-nodes
  replicas: {{ $count }}
  # The voters bootstrap the cluster together, so none may wait until another is ready.
  podManagementPolicy: Parallel
  # The voters' volumes may have the last copies of the data. Those of read replicas never do.
  persistentVolumeClaimRetentionPolicy:
    whenScaled: {{ ternary (.Values.persistence.whenScaled | default "Retain") "Delete" $isVoter }}
    whenDeleted: Retain
  selector:
    matchLabels: {{- include "balsa.selector" . | nindent 6 }}
      app.kubernetes.io/component: {{ $component }}{{ $shard.suffix }}
  template:
    metadata:
      labels: {{- include "balsa.selector" . | nindent 8 }}
        app.kubernetes.io/component: {{ $component }}{{ $shard.suffix }}
        {{- with .Values.podLabels }}{{ toYaml . | nindent 8 }}{{ end }}
      annotations: {{ toJson .Values.podAnnotations }}
    spec: {{- include "balsa.pod" . | nindent 6 }}
      serviceAccountName: {{ $name }}
      priorityClassName: {{ .Values.priorityClassName | quote }}
      terminationGracePeriodSeconds: {{ add 30 .Values.drainSeconds }}
      affinity: {{ toJson .Values.affinity }}
      topologySpreadConstraints:
        {{- range $key, $rule := $spread }}
        - topologyKey: {{ $key }}
          maxSkew: 1
          whenUnsatisfiable: {{ $rule }}
          labelSelector:
            matchLabels: {{- include "balsa.selector" $ | nindent 14 }}
              app.kubernetes.io/component: {{ $component }}{{ $shard.suffix }}
        {{- end }}
      containers:
        - name: balsa
          {{- include "balsa.container" . | nindent 10 }}
          resources: {{ toJson .Values.resources }}
          # With a single voter, a pod that `kubectl scale` adds would otherwise bootstrap a second
          # cluster while that voter is down.
          command:
            - sh
            - -c
            - |
              if [ "$BALSA_BOOTSTRAP_EXPECT" = 1 ] && [ "${POD##*-}" != 0 ]; then
                unset BALSA_BOOTSTRAP_EXPECT
              fi
              exec docker-entrypoint.sh "$@"
            - sh
          args:
            - serve
            - {{ ternary "--always-master" "--replica" $isVoter }}
            - --drain={{ .Values.drainSeconds | default 0 }}
            {{- if .Values.sentinel.enabled }}
            - --sentinel-port=26379
            {{- end }}
            {{- if $tls.enabled }}
            - --port=0
            - --tls-port=6379
            - --https-port=8443
            - --http-port={{ ternary 8080 0 $tls.authClients }}
            {{- if $tls.authClients }}
            - --plain-http=probes
            {{- end }}
            {{- include "balsa.certificateFlags" . | nindent 12 }}
            - --tls-peers={{ $tls.peers }}
            {{- end }}
            {{- if $backup.to }}
            {{- range $flag, $value := pick $backup "to" "keep" "endpoint" "region" }}
            {{- if $value }}
            - {{ printf "--backup-%s=%s" $flag $value | quote }}
            {{- end }}
            {{- end }}
            {{- if $backup.encryptionSecret }}
            - --backup-key-file=/backup-key/key
            {{- end }}
            {{- end }}
            {{- include "balsa.flags" .Values.config | nindent 12 }}
          env:
            - name: POD
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - { name: BALSA_ADVERTISE, value: "$(POD).{{ include "balsa.domain" . }}" }
            - name: BALSA_JOIN
              valueFrom: { configMapKeyRef: { name: {{ $shard.name }}, key: join } }
            {{- if $isVoter }}
            - name: BALSA_BOOTSTRAP_EXPECT
              valueFrom: { configMapKeyRef: { name: {{ $shard.name }}, key: voters } }
            {{- end }}
            {{- if $shard.suffix }}
            - { name: BALSA_FUTURE_SHARD, value: "true" }
            {{- end }}
            - name: BALSA_PASSWORD
              valueFrom:
                secretKeyRef: { name: {{ include "balsa.secret" . }}, key: {{ .Values.auth.passwordKey }} }
            - name: BALSA_CLUSTER_SECRET
              valueFrom:
                secretKeyRef: { name: {{ include "balsa.secret" . }}, key: {{ .Values.auth.clusterSecretKey }} }
            {{- if .Values.metrics.serviceMonitor.enabled }}
            - name: BALSA_METRICS_TOKEN
              valueFrom:
                secretKeyRef: { name: {{ include "balsa.metricsSecret" . }}, key: token }
            {{- end }}
            {{- with .Values.extraEnv }}{{ toYaml . | nindent 12 }}{{ end }}
          {{- with $backup.existingSecret }}
          envFrom:
            - secretRef: { name: {{ . }} }
          {{- end }}
          ports:
            - { name: peers, containerPort: 16379 }
            {{- range $port, $number := include "balsa.ports" . | fromYaml }}
            - { name: {{ $port }}, containerPort: {{ $number }} }
            {{- end }}
          # A node does not answer while it converts the data of an earlier release.
          startupProbe:
            httpGet: { path: /health, {{ $probe }} }
            periodSeconds: 2
            failureThreshold: 1800
          readinessProbe:
            httpGet: { path: /ready, {{ $probe }} }
            periodSeconds: 5
            timeoutSeconds: 3
          livenessProbe:
            httpGet: { path: /health, {{ $probe }} }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: tmp, mountPath: /tmp }
            {{- if $tls.enabled }}
            - { name: tls, mountPath: /tls, readOnly: true }
            {{- end }}
            {{- if $backup.existingClaim }}
            - { name: backups, mountPath: /backups }
            {{- end }}
            {{- if $backup.encryptionSecret }}
            - { name: backup-key, mountPath: /backup-key, readOnly: true }
            {{- end }}
      volumes:
        - { name: tmp, emptyDir: {} }
        {{- if $tls.enabled }}
        - { name: tls, secret: { secretName: {{ $tls.existingSecret }} } }
        {{- end }}
        {{- with $backup.existingClaim }}
        - { name: backups, persistentVolumeClaim: { claimName: {{ . }} } }
        {{- end }}
        {{- with $backup.encryptionSecret }}
        - { name: backup-key, secret: { secretName: {{ . }} } }
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests: { storage: {{ .Values.persistence.size }} }
{{- end }}
{{- end }}
{{- end }}
