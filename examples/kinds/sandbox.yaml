# What a cluster needs for sandbox.ts. The policy is first, so that no sandbox can start without it.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: { name: sandboxes }
spec:
  podSelector: { matchLabels: { app: sandbox } }
  policyTypes: [Ingress, Egress]
---
# Each volume is a file system of a fixed size, on the node of the tenant's first pod.
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: { name: sandboxes }
provisioner: troupe.dev/loop
volumeBindingMode: WaitForFirstConsumer
---
# The service credential "sandboxes" may run commands and copy files, which owning pods does not include.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: { name: sandboxes }
rules: [{ apiGroups: [''], resources: [pods/exec], verbs: [create] }]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: { name: sandboxes }
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: sandboxes }
subjects: [{ apiGroup: rbac.authorization.k8s.io, kind: User, name: service/sandboxes }]
