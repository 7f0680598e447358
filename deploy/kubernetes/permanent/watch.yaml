# For rollout-policy.yaml. It has its own folder so that `kubectl delete -f` of the others leaves it.
# An API server stops watching StatefulSets when the last policy with that paramKind is deleted,
# and judges by its old copy until it restarts (Kubernetes issue 130887). This policy matches no
# object, and is never deleted, so the watch goes on.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: balsa-watch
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
  name: balsa-watch
spec:
  policyName: balsa-watch
  paramRef: { name: none, parameterNotFoundAction: Allow }
  validationActions: [Audit]
