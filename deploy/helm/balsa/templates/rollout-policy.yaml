{{- if and (dig "admissionPolicy" true (.Values.rollout | default dict)) (semverCompare ">=1.30.0-0" .Capabilities.KubeVersion.Version) }}
{{- $watch := printf "%s-watch.%s" (include "balsa.name" .) .Release.Namespace }}
{{- $keep := dict "helm.sh/resource-policy" "keep" "argocd.argoproj.io/sync-options" "Prune=false,Delete=false" }}
# An API server stops watching StatefulSets when the last policy with that paramKind is deleted,
# and judges by its old copy until it restarts (Kubernetes issue 130887). This policy matches no
# object, and is never deleted, so the watch goes on.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $watch }}
  labels: {{- include "balsa.labels" . | nindent 4 }}
  annotations: {{ toJson $keep }}
spec:
  paramKind: { apiVersion: apps/v1, kind: StatefulSet }
  failurePolicy: Ignore
  matchConstraints:
    objectSelector:
      matchLabels: { balsa-matches-nothing: "true" }
    resourceRules:
      - { apiGroups: [apps], apiVersions: [v1], resources: [statefulsets], operations: [DELETE] }
  validations: [{ expression: "true" }]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $watch }}
  labels: {{- include "balsa.labels" . | nindent 4 }}
  annotations: {{ toJson $keep }}
spec:
  policyName: {{ $watch }}
  paramRef: { name: none, parameterNotFoundAction: Allow }
  validationActions: [Audit]
{{- range $shard := include "balsa.shards" . | fromJsonArray }}
{{- with $ }}
{{- $name := $shard.name }}
---
# The StatefulSet controller replaces pods from the last to the first, even if an earlier one is
# down. This policy refuses the deletion, and the controller retries it.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $name }}-rollout.{{ .Release.Namespace }}
  labels: {{- include "balsa.labels" . | nindent 4 }}
spec:
  paramKind: { apiVersion: apps/v1, kind: StatefulSet }
  matchConstraints:
    namespaceSelector:
      matchLabels: { kubernetes.io/metadata.name: {{ .Release.Namespace | quote }} }
    objectSelector:
      matchLabels: {{- include "balsa.selector" . | nindent 8 }}
        app.kubernetes.io/component: voter{{ $shard.suffix }}
    resourceRules:
      - { apiGroups: [""], apiVersions: [v1], resources: [pods], operations: [DELETE] }
  variables:
    - name: isNeeded
      expression: >-
        !has(oldObject.metadata.deletionTimestamp) && !has(params.metadata.deletionTimestamp) &&
        int(oldObject.metadata.name.find('[0-9]+$')) < params.spec.replicas &&
        oldObject.status.?conditions.orValue([]).exists(c, c.type == 'Ready' && c.status == 'True')
    - name: isOutdated
      expression: >-
        params.status.?observedGeneration.orValue(0) < params.metadata.generation ||
        oldObject.metadata.labels['controller-revision-hash'] != params.status.updateRevision
  validations:
    - expression: >-
        !variables.isNeeded || !variables.isOutdated ||
        params.status.?readyReplicas.orValue(0) >= params.spec.replicas
      message: another voter is not ready, so the update waits. Repair that pod, or delete it to update it first
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $name }}-rollout.{{ .Release.Namespace }}
  labels: {{- include "balsa.labels" . | nindent 4 }}
spec:
  policyName: {{ $name }}-rollout.{{ .Release.Namespace }}
  paramRef: { name: {{ $name }}, parameterNotFoundAction: Allow }
  validationActions: [Deny]
{{- end }}
{{- end }}
{{- end }}
