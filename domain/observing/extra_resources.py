"""What the devices of a Pod take of the cpu, memory and other resources of its node.

Kubernetes 1.38 has this in `status.extraNodeAllocatableResources`. The entry without a container has the sum.
kube-scheduler adds it to the requests of the containers. Requests of the Pod itself include it already.
Source: k8s.io/component-helpers 0.38, PodRequests.

ganger reads only the spec, so the log has these amounts in `spec.overhead`.
"""

from typing import Any

from ganger.domain.kube.resources import amounts_of, quantity_of
from ganger.domain.workloads.kept.kept_objects import KeptPod, Source, whole


def with_extra_resources(pod: KeptPod, source: Source) -> dict[str, Any] | None:
    """`source`, which is `pod`, with what its devices take as overhead; None if they take nothing."""
    entries = pod.status.extra_node_allocatable_resources
    if not entries or not pod.spec.node_name:
        return None
    manifest = whole(source)
    spec = manifest["spec"]
    total = next((each.requests for each in entries if not each.container_name), None)
    included = spec.get("resources", {}).get("requests", {})
    overhead = amounts_of(spec.get("overhead", {}))
    for name, amount in amounts_of({name: str(each) for name, each in (total or {}).items()}).items():
        if name not in included:
            spec.setdefault("overhead", {})[name] = quantity_of(name, overhead.get(name, 0) + amount)
    del manifest["status"]["extraNodeAllocatableResources"]
    return manifest
