# Roles for the users of ganger. None is bound: docs/operate.md says how to do that.

# For a RoleBinding in a team's namespace, or a ClusterRoleBinding.
# All rules but the first also allow to read these objects in the cluster itself.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: ganger-reader
rules:
  - apiGroups: ["", policy, resource.k8s.io, scheduling.k8s.io, storage.k8s.io]
    resources: ["*/history", "*/map", "*/whatif", "*/why"]
    verbs: [get]
  - apiGroups: [""]
    resources: [events, namespaces, nodes, pods]
    verbs: [get, list, watch]
  - apiGroups: [events.k8s.io]
    resources: [events]
    verbs: [get, list, watch]
  - apiGroups: [""]
    resources: [persistentvolumeclaims, persistentvolumes]
    verbs: [get, list, watch]
  - apiGroups: [storage.k8s.io]
    resources: [csidrivers, csinodes, csistoragecapacities, storageclasses, volumeattachments]
    verbs: [get, list, watch]
  - apiGroups: [resource.k8s.io]
    resources: [deviceclasses, devicetaintrules, resourceclaims, resourceclaimtemplates, resourceslices]
    verbs: [get, list, watch]
  - apiGroups: [policy]
    resources: [poddisruptionbudgets]
    verbs: [get, list, watch]
  - apiGroups: [scheduling.k8s.io]
    resources: [compositepodgroups, podgroups, priorityclasses, workloads]
    verbs: [get, list, watch]
---
# For a ClusterRoleBinding. These answers name only the namespaces in which the user may list Pods.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: ganger-pages
rules:
  - nonResourceURLs:
      - /ui
      - /ganger/v1/attempts
      - /ganger/v1/changes
      - /ganger/v1/config
      - /ganger/v1/diff
      - /ganger/v1/log
      - /ganger/v1/periods
      - /ganger/v1/queue
      - /ganger/v1/quota
      - /ganger/v1/rejections
      - /ganger/v1/report
      - /ganger/v1/timeline
      - /ganger/v1/why
    verbs: [get]
---
# For a ClusterRoleBinding, for readers of all namespaces. These requests change nothing, but can take much cpu.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: ganger-simulator
rules:
  - nonResourceURLs: [/ganger/v1/disagreements, /ganger/v1/export, /ganger/v1/state]
    verbs: [get]
  - nonResourceURLs: [/ganger/v1/replay]
    verbs: [post]
  - apiGroups: [""]
    resources: [pods/whatif]
    verbs: [create]
---
# For Prometheus. It also allows to read the metrics of Kubernetes' own components.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: ganger-metrics
rules:
  - nonResourceURLs: [/metrics]
    verbs: [get]
