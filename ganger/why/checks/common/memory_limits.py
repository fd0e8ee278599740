"""The remedy for a container that ran out of memory, which depends on the limits of its Pod."""

from collections.abc import Mapping
from typing import Any

from ganger.domain.events import PodAdded
from ganger.history.history import newest_event_of
from ganger.interpreting.findings.finding import Fix, Remedy
from ganger.interpreting.findings.stops import Stop
from ganger.why.case.case import Case


def out_of_memory_remedy(spec: Mapping[str, Any] | None, container: str, label: str) -> Remedy:
    """Return the remedy for `container`, which the text calls `label`.

    `spec` is that of its Pod, and None if that is not known. A template would not do, since a LimitRange or
    a webhook can add a limit. `container` is empty if it is not known which container failed.
    """
    return Remedy(kind=Fix.FIX_TEMPLATE, phrase=(_advice(spec or {}, container, label),))


def spec_of_stopped_pod(case: Case, stop: Stop) -> Mapping[str, Any] | None:
    """Return the spec of the Pod with which `stop` began, also if it is deleted; None if it was not read."""
    position = next((pod.manifest for pod in case.job.pods if pod.uid == stop.pod_uid), None)
    if position is None and stop.pod:
        subject = f"Pod/{case.ref.namespace}/{stop.pod}"
        until = stop.position or case.state.position
        added = newest_event_of(case.cluster.log, PodAdded.__name__, subject, until=until)
        position = None if added is None else added.position
    return None if position is None else case.manifests_at([position])[position].get("spec")


def _advice(spec: Mapping[str, Any], container: str, label: str) -> str:
    every = (*(spec.get("initContainers") or ()), *(spec.get("containers") or ()))
    are_limited = {_has_memory_limit(each) for each in every if container in ("", each.get("name"))}
    if are_limited == {True}:
        also = ", and that in spec.resources of its Pod" if _has_memory_limit(spec) else ""
        return f"raise the memory limit of {label}{also}"
    if are_limited != {False}:
        return f"give {label} more memory: a higher limit if it has one, or else a higher request"
    if _has_memory_limit(spec):
        return f"raise the memory limit in spec.resources of the Pod, which applies to {label}"
    node = f"node {name}" if (name := spec.get("nodeName")) else "its node"
    cause = f"{label} has no memory limit, so {node} ran out of memory"
    return f"request as much memory as the Pod uses, or use a larger node ({cause})"


def _has_memory_limit(owner: Mapping[str, Any]) -> bool:
    """Return True if a container, or a Pod's spec, limits the memory."""
    limits = (owner.get("resources") or {}).get("limits") or {}
    return "memory" in limits
