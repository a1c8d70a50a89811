# Set `serviceAccountName: simba` in your pods, or bind the Role to their own service account.
apiVersion: v1
kind: ServiceAccount
metadata: { name: simba, namespace: "NAMESPACE" }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: { name: simba, namespace: "NAMESPACE" }
rules:
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [VERBS]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: { name: simba, namespace: "NAMESPACE" }
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: simba }
subjects:
  - { kind: ServiceAccount, name: simba, namespace: "NAMESPACE" }
