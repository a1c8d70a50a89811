# The operator of examples/operator. Two pods run it, and the leader reconciles.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: key-counter
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: key-counter
rules:
  # For Simba.
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [get, list, watch, create, update, delete]
  # For the controller.
  - apiGroups: [""]
    resources: [configmaps]
    verbs: [list, watch, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: key-counter
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: key-counter
subjects:
  - kind: ServiceAccount
    name: key-counter
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: key-counter
spec:
  replicas: 2
  selector:
    matchLabels:
      app: key-counter
  template:
    metadata:
      labels:
        app: key-counter
    spec:
      serviceAccountName: key-counter
      # Longer than the lease duration of 15s.
      terminationGracePeriodSeconds: 30
      containers:
        - name: key-counter
          image: registry.example/key-counter:1
          securityContext:
            runAsNonRoot: true
            runAsUser: 10001
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
            seccompProfile: { type: RuntimeDefault }
