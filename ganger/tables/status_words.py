"""The values in tables, with kubectl's words where it has them."""

from collections.abc import Mapping
from typing import Any

from ganger.domain.kube.ages import age
from ganger.domain.kube.taints import taint_of, written

Shown = Mapping[str, Any]
"""An object as Kubernetes shows it."""


def key_of(shown: Shown) -> str:
    """`namespace/name`, or `name` where there is no namespace."""
    metadata = shown["metadata"]
    return f"{metadata['namespace']}/{metadata['name']}" if metadata.get("namespace") else metadata["name"]


def conditions(shown: Shown) -> dict[str, Mapping[str, Any]]:
    """The conditions of an object, by type."""
    found = (shown.get("status") or {}).get("conditions") or ()
    return {condition["type"]: condition for condition in found}


def pod_status(shown: Shown) -> str:
    """The status of a Pod, as in kubectl."""
    if "deletionTimestamp" in shown["metadata"]:
        return "Terminating"
    phase: str = (shown.get("status") or {}).get("phase") or "Pending"
    reason = conditions(shown).get("PodScheduled", {}).get("reason")
    return "SchedulingGated" if phase == "Pending" and reason == "SchedulingGated" else phase


def node_status(shown: Shown) -> str:
    """The status of a Node: `Ready` or `NotReady`, and whether it is cordoned."""
    ready = conditions(shown).get("Ready", {}).get("status", "True") == "True"
    cordoned = bool(_spec(shown).get("unschedulable"))
    return ("Ready" if ready else "NotReady") + (",SchedulingDisabled" if cordoned else "")


def policy_of(shown: Shown) -> tuple[str, str]:
    """The scheduling policy of a group, and how many members or groups it needs."""
    policy = _spec(shown).get("schedulingPolicy") or {}
    if "gang" not in policy:
        return "Basic", ""
    gang = policy["gang"] or {}
    return "Gang", str(gang.get("minCount", gang.get("minGroupCount", "")))


def group_of(shown: Shown) -> str:
    """The name of a Pod's PodGroup; empty without one."""
    name: str = (shown["spec"].get("schedulingGroup") or {}).get("podGroupName") or ""
    return name


def taints_of(shown: Shown) -> list[str]:
    """The taints of a Node, as in kubectl."""
    return [written(taint_of(taint)) for taint in _spec(shown).get("taints") or ()]


def text_of(value: object, otherwise: str = "") -> str:
    """A field as text; `otherwise` if it is missing."""
    if isinstance(value, bool):
        return str(value).lower()
    return otherwise if value is None else str(value)


def target_of(event: Shown) -> Mapping[str, Any]:
    """The reference to the object that an Event of either API is about."""
    target: Mapping[str, Any] = event.get("involvedObject") or event["regarding"]
    return target


def regarded(event: Shown) -> str:
    """The object of an Event: `pod/a`."""
    target = target_of(event)
    return f"{target['kind'].lower()}/{target['name']}"


def source_of(event: Shown) -> str:
    """The component that an Event comes from, and which instance of it."""
    component = event.get("reportingComponent") or event["reportingController"]
    return f"{component}, {event['reportingInstance']}"


def first_seen(event: Shown, now: int) -> str:
    """How long ago an Event first happened."""
    return age(event.get("eventTime"), now)


def last_seen(event: Shown, now: int) -> str:
    """How long ago an Event last happened."""
    return age((event.get("series") or {}).get("lastObservedTime", event.get("eventTime")), now)


def _spec(shown: Shown) -> Mapping[str, Any]:
    return shown.get("spec") or {}
