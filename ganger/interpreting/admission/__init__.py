"""Validates manifests and fills in defaults, as the API server of Kubernetes does.

Start with `admit.py`; `rules_by_kind.py` lists the rules of each kind.

Small differences from the API server:

- Only fields that scheduling or validation needs get defaults, so not `imagePullPolicy` or the tolerations
  of unready nodes.
- A new object keeps its `uid` and `creationTimestamp`. A Pod with a node or finalizers also keeps its
  `deletionTimestamp`. `resourceVersion` is ignored, and `generateName` is completed from the uid.
- The protection finalizer of a PodGroup is removed when its last member ends, or by a replacement with other
  finalizers.
"""
