# Optional: a priority level for Leases, so that other workloads cannot starve renewals on an overloaded API server.
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: PriorityLevelConfiguration
metadata: { name: simba }
spec:
  type: Limited
  limited:
    nominalConcurrencyShares: 20
    limitResponse: { type: Queue, queuing: {} }
---
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: FlowSchema
metadata: { name: simba-NAMESPACE }
spec:
  priorityLevelConfiguration: { name: simba }
  matchingPrecedence: 1000
  distinguisherMethod: { type: ByUser }
  rules:
    - subjects:
        - kind: ServiceAccount
          serviceAccount: { name: "*", namespace: "NAMESPACE" }
      resourceRules:
        - apiGroups: [coordination.k8s.io]
          resources: [leases]
          verbs: [VERBS]
          namespaces: ["NAMESPACE"]
---
# Lets `simba doctor` recognize the level.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: { name: simba-doctor }
rules:
  - apiGroups: [flowcontrol.apiserver.k8s.io]
    resources: [prioritylevelconfigurations]
    resourceNames: [LEVELS]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: { name: simba-doctor-NAMESPACE }
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: simba-doctor }
subjects:
  - { apiGroup: rbac.authorization.k8s.io, kind: Group, name: "system:serviceaccounts:NAMESPACE" }
