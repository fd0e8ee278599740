"""kubectl's words for volumes, devices and the claims for them."""

from collections.abc import Iterator, Mapping
from typing import Any, Final

from ganger.domain.kube.storage_classes import CLASS_ANNOTATION, is_default_class
from ganger.tables.status_words import Shown

_ACCESS_MODES: Final = {
    "ReadWriteOnce": "RWO",
    "ReadOnlyMany": "ROX",
    "ReadWriteMany": "RWX",
    "ReadWriteOncePod": "RWOP",
}


def access_modes(holder: Mapping[str, Any]) -> str:
    """`RWO,ROX`, of a spec or a status."""
    return ",".join(short for mode, short in _ACCESS_MODES.items() if mode in holder.get("accessModes", ()))


def volume_phase(shown: Shown) -> str:
    """The status of a PersistentVolume or its claim."""
    return (
        "Terminating"
        if "deletionTimestamp" in shown["metadata"]
        else shown.get("status", {}).get("phase", "")
    )


def class_of(shown: Shown) -> str:
    """The StorageClass of a PersistentVolume or its claim."""
    field = shown.get("spec", {}).get("storageClassName", "")
    return str(shown["metadata"].get("annotations", {}).get(CLASS_ANNOTATION, field))


def claim_of(volume: Shown) -> str:
    claim = volume.get("spec", {}).get("claimRef")
    return f"{claim.get('namespace', '')}/{claim.get('name', '')}" if claim else ""


def class_name(storage_class: Shown) -> str:
    name = str(storage_class["metadata"]["name"])
    return f"{name} (default)" if is_default_class(storage_class) else name


def token_audiences(driver: Shown) -> str:
    requests = driver.get("spec", {}).get("tokenRequests")
    return ",".join(each.get("audience", "") for each in requests) if requests else "<unset>"


def claim_state(claim: Shown) -> str:
    """`pending`, or `allocated,reserved`, of a ResourceClaim."""
    status = claim.get("status", {})
    holds = {
        "deleted": "deletionTimestamp" in claim["metadata"],
        "allocated": "allocation" in status,
        "reserved": "allocation" in status and status.get("reservedFor"),
    }
    return ",".join(word for word in holds if holds[word]) or "pending"


def allocated_devices(claim: Shown) -> str:
    results = claim.get("status", {}).get("allocation", {}).get("devices", {}).get("results", ())
    return ",".join(f"{each['pool']}/{each['device']}" for each in results)


def claims_of(owner: Shown) -> Iterator[str]:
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
