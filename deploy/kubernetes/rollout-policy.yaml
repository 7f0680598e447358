# For balsa.yaml, in any namespace. Needs Kubernetes 1.30.
# The StatefulSet controller replaces pods from the last to the first, even if an earlier one is
# down. This policy refuses the deletion, and the controller retries it.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: balsa-rollout
spec:
  paramKind: { apiVersion: apps/v1, kind: StatefulSet }
  matchConstraints:
    objectSelector:
      matchLabels: { app: balsa }
      matchExpressions: [{ key: statefulset.kubernetes.io/pod-name, operator: Exists }]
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
  name: balsa-rollout
spec:
  policyName: balsa-rollout
  paramRef: { name: balsa, parameterNotFoundAction: Allow }
  validationActions: [Deny]
