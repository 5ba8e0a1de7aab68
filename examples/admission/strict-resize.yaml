# Refuses resizes that Kubernetes 1.34 rejects, and that Troupe otherwise accepts with a warning.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: { name: strict-resize }
spec:
  matchConstraints:
    resourceRules:
      - { apiGroups: [""], apiVersions: [v1], operations: [UPDATE], resources: [pods/resize] }
  variables:
    - { name: old, expression: "oldObject.spec.containers + oldObject.spec.?initContainers.orValue([])" }
    - { name: new, expression: "object.spec.containers + object.spec.?initContainers.orValue([])" }
  validations:
    - message: pods with pod-level resources cannot be resized
      expression: "!object.spec.?resources.?limits.hasValue() && !object.spec.?resources.?requests.hasValue()"
    - message: only cpu and memory resources are mutable
      expression: >-
        variables.old.all(o, variables.new.all(n,
          n.name != o.name || n.?resizePolicy.orValue([]) == o.?resizePolicy.orValue([])))
    - message: resources for non-sidecar init containers are immutable
      expression: >-
        oldObject.spec.?initContainers.orValue([]).all(o,
          o.?restartPolicy.orValue('') == 'Always' || o in object.spec.initContainers)
    - message: resource requests and limits cannot be removed
      expression: >-
        variables.old.all(o, variables.new.all(n, n.name != o.name ||
          o.?resources.?requests.orValue({}).all(name, name in n.?resources.?requests.orValue({})) &&
          o.?resources.?limits.orValue({}).all(name, name in n.?resources.?limits.orValue({}))))
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: { name: strict-resize }
spec: { policyName: strict-resize, validationActions: [Deny] }
