"""The columns of tables, by kind: those that kubectl prints, and those that gangs need.

`ganger get` and the server, which makes the tables that kubectl prints, both use them.
"""

from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final, NamedTuple

from ganger.domain.kube.ages import format_age
from ganger.domain.kube.resources import CPU, MEMORY, PODS, parse_amounts, to_quantity
from ganger.tables.status_words import (
    Shown,
    access_modes,
    allocated_devices,
    claim_of,
    claim_state,
    class_name,
    class_of,
    conditions,
    first_seen,
    group_of,
    key_of,
    last_seen,
    node_status,
    pod_status,
    policy_of,
    regarded,
    source_of,
    taints_of,
    target_of,
    text_of,
    token_audiences,
    volume_phase,
)
from ganger.tables.table_facts import Facts, GroupFacts

NONE: Final = "<none>"
"""What a cell has where the object has nothing."""

Cell = Callable[[Shown, Facts], str]


class Header(NamedTuple):
    """The name of a column, which is printed in upper case; `wide`: only with `-o wide`."""

    name: str
    wide: bool = False


class Table(NamedTuple):
    """Objects as rows of cells, one for each of `headers`."""

    headers: tuple[Header, ...]
    rows: list[list[str]]


def table_of(kind: str, objects: Sequence[Shown], facts: Facts) -> Table:
    """The table of `objects`, which are of one kind, with the facts about them."""
    columns = _node_columns(facts.devices) if kind == "Node" else _COLUMNS[kind]
    rows = [[cell(shown, facts) or NONE for _, cell in columns] for shown in objects]
    return Table(tuple(header for header, _ in columns), rows)


def allocatable_of(node: Shown) -> dict[str, int]:
    """What a Node can give away, by resource in base units."""
    return parse_amounts((node.get("status") or {}).get("allocatable") or {})


def _column(name: str, cell: Cell, *, wide: bool = False) -> tuple[Header, Cell]:
    return Header(name, wide), cell


def _field(*path: str, otherwise: str = "") -> Cell:
    """The cell with the field at `path`, or `otherwise` if the object does not have it."""

    def cell(shown: Shown, _: Facts) -> str:
        value: Any = shown
        for name in path:
            value = (value or {}).get(name)
        return text_of(value, otherwise)

    return cell


def _length_of(field: str) -> Cell:
    """The cell with the length of a list in the spec."""
    return lambda shown, _: str(len(shown.get("spec", {}).get(field) or ()))


def _taint_age(rule: Shown, facts: Facts) -> str:
    return format_age(
        rule["spec"]["taint"].get("timeAdded") or rule["metadata"].get("creationTimestamp"), facts.now
    )


def _group_fact(fact: Callable[[GroupFacts], object]) -> Cell:
    def cell(shown: Shown, facts: Facts) -> str:
        known = facts.groups.get(key_of(shown))
        return "" if known is None else str(fact(known))

    return cell


def _use_of(resource: str) -> Cell:
    """The cell with what is requested of a resource, and how much of it the Node has: `3/8`."""

    def cell(node: Shown, facts: Facts) -> str:
        allocatable = allocatable_of(node)
        if resource not in allocatable:
            return ""
        used = facts.used.get(node["metadata"]["name"], {}).get(resource, 0)
        return f"{to_quantity(resource, used)}/{to_quantity(resource, allocatable[resource])}"

    return cell


def _node_columns(devices: Sequence[str]) -> Sequence[tuple[Header, Cell]]:
    """The columns of Nodes in a cluster with these extended resources.

    A resource is named without its domain, unless there is another one of that name.
    """
    short = [device.rpartition("/")[2] for device in devices]
    names = [name if short.count(name) == 1 else device for name, device in zip(short, devices, strict=True)]
    return (
        _NAME,
        _column("Status", lambda shown, _: node_status(shown)),
        _column("Pods", _use_of(PODS)),
        _column("CPU", _use_of(CPU)),
        _column("Memory", _use_of(MEMORY)),
        *(_column(name, _use_of(device)) for name, device in zip(names, devices, strict=True)),
        _AGE,
        _column("Taints", lambda shown, _: ",".join(taints_of(shown)), wide=True),
    )


_NAME = _column("Name", _field("metadata", "name"))
_AGE = _column("Age", lambda shown, facts: format_age(shown["metadata"].get("creationTimestamp"), facts.now))
_PRIORITY = _column("Priority", _field("spec", "priority"), wide=True)
_POLICY = (
    _column("Policy", lambda shown, _: policy_of(shown)[0]),
    _column("Min", lambda shown, _: policy_of(shown)[1]),
)
_QUEUED = (
    _column("Status", _group_fact(lambda group: group.status)),
    _column("Queue", _group_fact(lambda group: group.lane)),
    _AGE,
    _PRIORITY,
    _column("Parent", _field("spec", "parentCompositePodGroupName"), wide=True),
)
_CLASSES = (
    _column("StorageClass", lambda shown, _: class_of(shown)),
    _column("VolumeAttributesClass", _field("spec", "volumeAttributesClassName", otherwise="<unset>")),
)
_VOLUME_PHASE = _column("Status", lambda shown, _: volume_phase(shown))
_VOLUME_MODE = _column("VolumeMode", _field("spec", "volumeMode", otherwise="<unset>"), wide=True)
_COLUMNS: Final[Mapping[str, Sequence[tuple[Header, Cell]]]] = {
    "Pod": (
        _NAME,
        _column("Status", lambda shown, _: pod_status(shown)),
        _column("Group", lambda shown, _: group_of(shown)),
        _column("Node", _field("spec", "nodeName")),
        _AGE,
        _column(
            "Reason", lambda shown, _: conditions(shown).get("PodScheduled", {}).get("reason", ""), wide=True
        ),
        _column("Nominated Node", _field("status", "nominatedNodeName"), wide=True),
        _PRIORITY,
    ),
    "PodGroup": (
        _NAME,
        *_POLICY,
        _column("Created", _group_fact(lambda group: group.created)),
        _column("Bound", _group_fact(lambda group: group.bound)),
        *_QUEUED,
    ),
    "CompositePodGroup": (
        _NAME,
        *_POLICY,
        _column("Children", _group_fact(lambda group: group.created)),
        _column("Ready", _group_fact(lambda group: group.ready)),
        _column("Started", _group_fact(lambda group: group.bound)),
        *_QUEUED,
    ),
    "Workload": (
        _NAME,
        _column("Templates", _length_of("podGroupTemplates")),
        _AGE,
    ),
    "PriorityClass": (
        _NAME,
        _column("Value", _field("value")),
        _column("Global-Default", _field("globalDefault", otherwise="false")),
        _AGE,
        _column("PreemptionPolicy", _field("preemptionPolicy", otherwise="PreemptLowerPriority")),
    ),
    "PodDisruptionBudget": (
        _NAME,
        _column("Min Available", _field("spec", "minAvailable", otherwise="N/A")),
        _column("Max Unavailable", _field("spec", "maxUnavailable", otherwise="N/A")),
        _column("Allowed Disruptions", _field("status", "disruptionsAllowed", otherwise="0")),
        _AGE,
    ),
    "Namespace": (_NAME, _column("Status", _field("status", "phase", otherwise="Active")), _AGE),
    "PersistentVolume": (
        _NAME,
        _column("Capacity", _field("spec", "capacity", "storage")),
        _column("Access Modes", lambda shown, _: access_modes(shown.get("spec", {}))),
        _column("Reclaim Policy", _field("spec", "persistentVolumeReclaimPolicy")),
        _VOLUME_PHASE,
        _column("Claim", lambda shown, _: claim_of(shown)),
        *_CLASSES,
        _column("Reason", _field("status", "reason")),
        _AGE,
        _VOLUME_MODE,
    ),
    "PersistentVolumeClaim": (
        _NAME,
        _VOLUME_PHASE,
        _column("Volume", _field("spec", "volumeName")),
        _column("Capacity", _field("status", "capacity", "storage")),
        _column("Access Modes", lambda shown, _: access_modes(shown.get("status", {}))),
        *_CLASSES,
        _AGE,
        _VOLUME_MODE,
    ),
    "StorageClass": (
        _column("Name", lambda shown, _: class_name(shown)),
        _column("Provisioner", _field("provisioner")),
        _column("ReclaimPolicy", _field("reclaimPolicy", otherwise="Delete")),
        _column("VolumeBindingMode", _field("volumeBindingMode", otherwise="Immediate")),
        _column("AllowVolumeExpansion", _field("allowVolumeExpansion", otherwise="false")),
        _AGE,
    ),
    "CSIDriver": (
        _NAME,
        _column("AttachRequired", _field("spec", "attachRequired", otherwise="true")),
        _column("PodInfoOnMount", _field("spec", "podInfoOnMount", otherwise="false")),
        _column("StorageCapacity", _field("spec", "storageCapacity", otherwise="false")),
        _column("TokenRequests", lambda shown, _: token_audiences(shown)),
        _column("RequiresRepublish", _field("spec", "requiresRepublish", otherwise="false")),
        _column("Modes", lambda shown, _: ",".join(shown.get("spec", {}).get("volumeLifecycleModes", ()))),
        _AGE,
    ),
    "CSINode": (_NAME, _column("Drivers", _length_of("drivers")), _AGE),
    "CSIStorageCapacity": (
        _NAME,
        _column("Created At", _field("metadata", "creationTimestamp")),
        _column("StorageClass", _field("storageClassName"), wide=True),
        _column("Capacity", _field("capacity"), wide=True),
    ),
    "VolumeAttachment": (
        _NAME,
        _column("Attacher", _field("spec", "attacher")),
        _column("PV", _field("spec", "source", "persistentVolumeName")),
        _column("Node", _field("spec", "nodeName")),
        _column("Attached", _field("status", "attached", otherwise="false")),
        _AGE,
    ),
    "DeviceClass": (_NAME, _AGE),
    "ResourceSlice": (
        _NAME,
        _column("Node", _field("spec", "nodeName")),
        _column("Driver", _field("spec", "driver")),
        _column("Pool", _field("spec", "pool", "name")),
        _AGE,
        _column("Devices", _length_of("devices"), wide=True),
    ),
    "DeviceTaintRule": (
        _NAME,
        *(_column(name, _field("spec", "taint", name.lower())) for name in ("Key", "Value", "Effect")),
        _column("TimeAdded", _taint_age),
        _AGE,
    ),
    "ResourceClaimTemplate": (_NAME, _AGE),
    "ResourceClaim": (
        _NAME,
        _column("State", lambda shown, _: claim_state(shown)),
        _AGE,
        _column("Devices", lambda shown, _: allocated_devices(shown), wide=True),
    ),
    "Event": (
        _column("Last Seen", lambda shown, facts: last_seen(shown, facts.now)),
        _column("Type", _field("type")),
        _column("Reason", _field("reason")),
        _column("Object", lambda shown, _: regarded(shown)),
        _column("Subobject", lambda shown, _: target_of(shown).get("fieldPath") or "", wide=True),
        _column("Source", lambda shown, _: source_of(shown), wide=True),
        _column("Message", lambda shown, _: text_of(shown.get("message", shown.get("note")))),
        _column("First Seen", lambda shown, facts: first_seen(shown, facts.now), wide=True),
        _column("Count", _field("series", "count", otherwise="1"), wide=True),
        _column("Name", _field("metadata", "name"), wide=True),
    ),
}
