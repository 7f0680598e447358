{{- range $shard := include "balsa.shards" . | fromJsonArray }}
{{- with $ }}
{{- $peers := list }}
{{- range until (int .Values.replicas) }}
{{- $peers = append $peers (printf "%s-%d.%s:16379" $shard.name . (include "balsa.domain" $)) }}
{{- end }}
{{- /* A removed member cannot return with its old data. */}}
{{- with (lookup "v1" "ConfigMap" .Release.Namespace $shard.name).data }}
{{- range untilStep (int .voters) (int $.Values.replicas) 1 }}
{{- $claim := printf "data-%s-%d" $shard.name . }}
{{- if lookup "v1" "PersistentVolumeClaim" $.Release.Namespace $claim }}
{{- fail (printf "%s has the data of a removed member, which cannot join again. Delete it first: kubectl -n %s delete pvc %s" $claim $.Release.Namespace $claim) }}
{{- end }}
{{- end }}
{{- end }}
---
# Not in the pod template, so that scaling restarts no node.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $shard.name }}
  labels: {{- include "balsa.labels" . | nindent 4 }}
  {{- include "balsa.keepShard" $shard }}
data:
  join: {{ join "," $peers | quote }}
  voters: {{ .Values.replicas | quote }}
{{- end }}
{{- end }}
