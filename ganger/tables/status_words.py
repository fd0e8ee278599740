"""The values in tables, with kubectl's words where it has them."""

from collections.abc import Iterator, Mapping
from typing import Any, Final

from ganger.domain.kube.storage_classes import CLASS_ANNOTATION, is_default_class
from ganger.domain.kube.taints import format_taint, parse_taint
from ganger.domain.state.labelled_manifests import gang_declared_by
from ganger.text.ages import format_age

Shown = Mapping[str, Any]
"""An object as Kubernetes shows it."""


def key_of(shown: Shown) -> str:
    """`namespace/name`, or `name` where there is no namespace."""
    metadata = shown["metadata"]
    return f"{metadata['namespace']}/{metadata['name']}" if metadata.get("namespace") else metadata["name"]


def conditions_by_type(shown: Shown) -> dict[str, Mapping[str, Any]]:
    found = (shown.get("status") or {}).get("conditions") or ()
    return {condition["type"]: condition for condition in found}


def pod_status(shown: Shown) -> str:
    if "deletionTimestamp" in shown["metadata"]:
        return "Terminating"
    phase: str = (shown.get("status") or {}).get("phase") or "Pending"
    reason = conditions_by_type(shown).get("PodScheduled", {}).get("reason")
    return "SchedulingGated" if phase == "Pending" and reason == "SchedulingGated" else phase


def node_status(shown: Shown) -> str:
    """The status of a Node: `Ready` or `NotReady`, and whether it is cordoned."""
    ready = conditions_by_type(shown).get("Ready", {}).get("status", "True") == "True"
    cordoned = bool(_spec(shown).get("unschedulable"))
    return ("Ready" if ready else "NotReady") + (",SchedulingDisabled" if cordoned else "")


def policy_and_min_count_cells(shown: Shown) -> tuple[str, str]:
    """The scheduling policy of a group, and how many members or groups it needs."""
    policy = _spec(shown).get("schedulingPolicy") or {}
    if "gang" not in policy:
        return "Basic", ""
    gang = policy["gang"] or {}
    return "Gang", str(gang.get("minCount", gang.get("minGroupCount", "")))


def pod_group_name(shown: Shown) -> str:
    """The name of a Pod's PodGroup, or of the gang in its label; empty without one."""
    name: str = (shown["spec"].get("schedulingGroup") or {}).get("podGroupName") or ""
    return name or gang_declared_by(shown) or ""


def format_taints(shown: Shown) -> list[str]:
    return [format_taint(parse_taint(taint)) for taint in _spec(shown).get("taints") or ()]


def format_field(value: object, otherwise: str = "") -> str:
    """A field as text; `otherwise` if it is missing."""
    if isinstance(value, bool):
        return str(value).lower()
    return otherwise if value is None else str(value)


def involved_object(event: Shown) -> Mapping[str, Any]:
    """Return the object reference of an Event of either API group."""
    target: Mapping[str, Any] = event.get("involvedObject") or event["regarding"]
    return target


def format_involved_object(event: Shown) -> str:
    """Return the object that an Event is about as `kind/name`, such as `pod/a`."""
    target = involved_object(event)
    return f"{target['kind'].lower()}/{target['name']}"


def format_event_source(event: Shown) -> str:
    """The component that an Event comes from, and which instance of it."""
    component = event.get("reportingComponent") or event["reportingController"]
    return f"{component}, {event['reportingInstance']}"


def first_seen_age(event: Shown, now: int) -> str:
    return format_age(event.get("eventTime"), now)


def last_seen_age(event: Shown, now: int) -> str:
    return format_age((event.get("series") or {}).get("lastObservedTime", event.get("eventTime")), now)


def _spec(shown: Shown) -> Mapping[str, Any]:
    return shown.get("spec") or {}


# kubectl's words for volumes, devices and the claims for them.


_ACCESS_MODES: Final = {
    "ReadWriteOnce": "RWO",
    "ReadOnlyMany": "ROX",
    "ReadWriteMany": "RWX",
    "ReadWriteOncePod": "RWOP",
}


def format_access_modes(section: Mapping[str, Any]) -> str:
    """Abbreviate the access modes of a volume's spec or status, such as `RWO,ROX`."""
    return ",".join(short for mode, short in _ACCESS_MODES.items() if mode in section.get("accessModes", ()))


def volume_phase(shown: Shown) -> str:
    return (
        "Terminating"
        if "deletionTimestamp" in shown["metadata"]
        else shown.get("status", {}).get("phase", "")
    )


def storage_class_of(shown: Shown) -> str:
    field = shown.get("spec", {}).get("storageClassName", "")
    return str(shown["metadata"].get("annotations", {}).get(CLASS_ANNOTATION, field))


def format_claim_ref(volume: Shown) -> str:
    claim = volume.get("spec", {}).get("claimRef")
    return f"{claim.get('namespace', '')}/{claim.get('name', '')}" if claim else ""


def format_storage_class_name(storage_class: Shown) -> str:
    name = str(storage_class["metadata"]["name"])
    return f"{name} (default)" if is_default_class(storage_class) else name


def csi_token_audiences(driver: Shown) -> str:
    requests = driver.get("spec", {}).get("tokenRequests")
    return ",".join(each.get("audience", "") for each in requests) if requests else "<unset>"


def resource_claim_state(claim: Shown) -> str:
    """Return the state of a ResourceClaim, such as `pending` or `allocated,reserved`."""
    status = claim.get("status", {})
    applies = {
        "deleted": "deletionTimestamp" in claim["metadata"],
        "allocated": "allocation" in status,
        "reserved": "allocation" in status and status.get("reservedFor"),
    }
    return ",".join(word for word in applies if applies[word]) or "pending"


def format_allocated_devices(claim: Shown) -> str:
    results = claim.get("status", {}).get("allocation", {}).get("devices", {}).get("results", ())
    return ",".join(f"{each['pool']}/{each['device']}" for each in results)


def describe_pvcs_and_device_claims(owner: Shown) -> Iterator[str]:
    """A line for each claim of a Pod or a PodGroup: `data: PersistentVolumeClaim data-0`."""
    spec, status = owner.get("spec", {}), owner.get("status", {})
    for volume in spec.get("volumes", ()):
        name = volume.get("name")
        if "persistentVolumeClaim" in volume:
            yield f"{name}: PersistentVolumeClaim {volume['persistentVolumeClaim'].get('claimName')}"
        elif "ephemeral" in volume:
            yield f"{name}: PersistentVolumeClaim {owner['metadata']['name']}-{name}"
    made = {
        each.get("name"): each.get("resourceClaimName") for each in status.get("resourceClaimStatuses", ())
    }
    for entry in spec.get("resourceClaims", ()):
        name = entry.get("name")
        if claim := entry.get("resourceClaimName") or made.get(name):
            yield f"{name}: ResourceClaim {claim}"
        else:
            yield f"{name}: from ResourceClaimTemplate {entry.get('resourceClaimTemplateName')}"
