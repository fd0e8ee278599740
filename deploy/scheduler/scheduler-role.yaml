apiVersion: v1
kind: ServiceAccount
metadata:
  name: ganger-scheduler
---
# What the scheduler changes.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: ganger-scheduler
rules:
  - apiGroups: [""]
    resources: [pods/binding]
    verbs: [create]
  - apiGroups: [""] # get: after a conflict; delete: the victims of a preemption
    resources: [pods]
    verbs: [get, delete]
  - apiGroups: [""] # conditions and nominated nodes
    resources: [pods/status]
    verbs: [patch]
  - apiGroups: [scheduling.k8s.io] # a status is written only if it differs
    resources: [compositepodgroups, podgroups]
    verbs: [get]
  - apiGroups: [scheduling.k8s.io]
    resources: [compositepodgroups/status, podgroups/status]
    verbs: [patch]
  - apiGroups: [events.k8s.io]
    resources: [events]
    verbs: [create, patch]
  - apiGroups: [""] # volumes that wait for their first consumer
    resources: [persistentvolumeclaims, persistentvolumes]
    verbs: [get, patch]
  - apiGroups: [resource.k8s.io] # get: the driver's config, which the log does not keep
    resources: [deviceclasses, resourceclaims]
    verbs: [get]
  - apiGroups: [resource.k8s.io]
    resources: [resourceclaims, resourceclaims/binding, resourceclaims/status]
    verbs: [patch]
  - apiGroups: [coordination.k8s.io] # the Lease of its --name keeps a scheduler with another store away
    resources: [leases]
    resourceNames: [ganger]
    verbs: [create, get, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: ganger-scheduler
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: ganger-scheduler}
subjects:
  - {kind: ServiceAccount, name: ganger-scheduler}
---
# It lists and watches the same kinds as the recorder.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: ganger-scheduler-records
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: ganger-recorder}
subjects:
  - {kind: ServiceAccount, name: ganger-scheduler}
