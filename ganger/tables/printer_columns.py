"""The columns of tables, by kind: those that kubectl prints, and those that gangs need.

`ganger get` and the server, which makes the tables that kubectl prints, both use them.
"""

from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final, NamedTuple

from ganger.domain.kube.ages import format_age
from ganger.domain.kube.resources import CPU, MEMORY, PODS, parse_amounts, to_quantity
from ganger.tables.status_words import (
    Shown,
    claim_state,
    conditions_by_type,
    first_seen_age,
    format_access_modes,
    format_allocated_devices,
    format_claim_ref,
    format_event_source,
    format_field,
    format_involved_object,
    format_storage_class_name,
    format_taints,
    involved_object,
    key_of,
    last_seen_age,
    node_status,
    pod_group_name,
    pod_status,
    policy_and_minimum,
    storage_class_of,
    token_audiences,
    volume_phase,
)
from ganger.tables.table_facts import GroupFacts, TableFacts

EMPTY_CELL: Final = "<none>"

Cell = Callable[[Shown, TableFacts], str]


class Header(NamedTuple):
    """The name of a column, which is printed in upper case; `wide`: only with `-o wide`."""

    name: str
    wide: bool = False


class CellTable(NamedTuple):
    """Objects as rows of cells, one for each of `headers`."""

    headers: tuple[Header, ...]
    rows: list[list[str]]


def build_table(kind: str, objects: Sequence[Shown], facts: TableFacts) -> CellTable:
    """The table of `objects`, which are of one kind, with the facts about them."""
    columns = _node_columns(facts.devices) if kind == "Node" else _COLUMNS[kind]
    rows = [[cell(shown, facts) or EMPTY_CELL for _, cell in columns] for shown in objects]
    return CellTable(tuple(header for header, _ in columns), rows)


def allocatable_of(node: Shown) -> dict[str, int]:
    """Return a Node's allocatable, by resource in base units."""
    return parse_amounts((node.get("status") or {}).get("allocatable") or {})


def _column(name: str, cell: Cell, *, wide: bool = False) -> tuple[Header, Cell]:
    return Header(name, wide), cell


def _field_cell(*path: str, otherwise: str = "") -> Cell:
    """The cell with the field at `path`, or `otherwise` if the object does not have it."""

    def cell(shown: Shown, _: TableFacts) -> str:
        value: Any = shown
        for name in path:
            value = (value or {}).get(name)
        return format_field(value, otherwise)

    return cell


def _list_length_cell(field: str) -> Cell:
    """The cell with the length of a list in the spec."""
    return lambda shown, _: str(len(shown.get("spec", {}).get(field) or ()))


def _taint_age(rule: Shown, facts: TableFacts) -> str:
    return format_age(
        rule["spec"]["taint"].get("timeAdded") or rule["metadata"].get("creationTimestamp"), facts.now
    )


def _group_fact_cell(fact: Callable[[GroupFacts], object]) -> Cell:
    def cell(shown: Shown, facts: TableFacts) -> str:
        known = facts.groups.get(key_of(shown))
        return "" if known is None else str(fact(known))

    return cell


def _resource_use_cell(resource: str) -> Cell:
    """The cell with what is requested of a resource, and how much of it the Node has: `3/8`."""

    def cell(node: Shown, facts: TableFacts) -> str:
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
        _column("Pods", _resource_use_cell(PODS)),
        _column("CPU", _resource_use_cell(CPU)),
        _column("Memory", _resource_use_cell(MEMORY)),
        *(_column(name, _resource_use_cell(device)) for name, device in zip(names, devices, strict=True)),
        _AGE,
        _column("Taints", lambda shown, _: ",".join(format_taints(shown)), wide=True),
    )


_NAME = _column("Name", _field_cell("metadata", "name"))
_AGE = _column("Age", lambda shown, facts: format_age(shown["metadata"].get("creationTimestamp"), facts.now))
_PRIORITY = _column("Priority", _field_cell("spec", "priority"), wide=True)
_POLICY = (
    _column("Policy", lambda shown, _: policy_and_minimum(shown)[0]),
    _column("Min", lambda shown, _: policy_and_minimum(shown)[1]),
)
_QUEUED = (
    _column("Status", _group_fact_cell(lambda group: group.status)),
    _column("Queue", _group_fact_cell(lambda group: group.lane)),
    _AGE,
    _PRIORITY,
    _column("Parent", _field_cell("spec", "parentCompositePodGroupName"), wide=True),
)
_CLASSES = (
    _column("StorageClass", lambda shown, _: storage_class_of(shown)),
    _column("VolumeAttributesClass", _field_cell("spec", "volumeAttributesClassName", otherwise="<unset>")),
)
_VOLUME_PHASE = _column("Status", lambda shown, _: volume_phase(shown))
_VOLUME_MODE = _column("VolumeMode", _field_cell("spec", "volumeMode", otherwise="<unset>"), wide=True)
_COLUMNS: Final[Mapping[str, Sequence[tuple[Header, Cell]]]] = {
    "Pod": (
        _NAME,
        _column("Status", lambda shown, _: pod_status(shown)),
        _column("Group", lambda shown, _: pod_group_name(shown)),
        _column("Node", _field_cell("spec", "nodeName")),
        _AGE,
        _column(
            "Reason",
            lambda shown, _: conditions_by_type(shown).get("PodScheduled", {}).get("reason", ""),
            wide=True,
        ),
        _column("Nominated Node", _field_cell("status", "nominatedNodeName"), wide=True),
        _PRIORITY,
    ),
    "PodGroup": (
        _NAME,
        *_POLICY,
        _column("Created", _group_fact_cell(lambda group: group.created)),
        _column("Bound", _group_fact_cell(lambda group: group.bound)),
        *_QUEUED,
    ),
    "CompositePodGroup": (
        _NAME,
        *_POLICY,
        _column("Children", _group_fact_cell(lambda group: group.created)),
        _column("Ready", _group_fact_cell(lambda group: group.ready)),
        _column("Started", _group_fact_cell(lambda group: group.bound)),
        *_QUEUED,
    ),
    "Workload": (
        _NAME,
        _column("Templates", _list_length_cell("podGroupTemplates")),
        _AGE,
    ),
    "PriorityClass": (
        _NAME,
        _column("Value", _field_cell("value")),
        _column("Global-Default", _field_cell("globalDefault", otherwise="false")),
        _AGE,
        _column("PreemptionPolicy", _field_cell("preemptionPolicy", otherwise="PreemptLowerPriority")),
    ),
    "PodDisruptionBudget": (
        _NAME,
        _column("Min Available", _field_cell("spec", "minAvailable", otherwise="N/A")),
        _column("Max Unavailable", _field_cell("spec", "maxUnavailable", otherwise="N/A")),
        _column("Allowed Disruptions", _field_cell("status", "disruptionsAllowed", otherwise="0")),
        _AGE,
    ),
    "Namespace": (_NAME, _column("Status", _field_cell("status", "phase", otherwise="Active")), _AGE),
    "PersistentVolume": (
        _NAME,
        _column("Capacity", _field_cell("spec", "capacity", "storage")),
        _column("Access Modes", lambda shown, _: format_access_modes(shown.get("spec", {}))),
        _column("Reclaim Policy", _field_cell("spec", "persistentVolumeReclaimPolicy")),
        _VOLUME_PHASE,
        _column("Claim", lambda shown, _: format_claim_ref(shown)),
        *_CLASSES,
        _column("Reason", _field_cell("status", "reason")),
        _AGE,
        _VOLUME_MODE,
    ),
    "PersistentVolumeClaim": (
        _NAME,
        _VOLUME_PHASE,
        _column("Volume", _field_cell("spec", "volumeName")),
        _column("Capacity", _field_cell("status", "capacity", "storage")),
        _column("Access Modes", lambda shown, _: format_access_modes(shown.get("status", {}))),
        *_CLASSES,
        _AGE,
        _VOLUME_MODE,
    ),
    "StorageClass": (
        _column("Name", lambda shown, _: format_storage_class_name(shown)),
        _column("Provisioner", _field_cell("provisioner")),
        _column("ReclaimPolicy", _field_cell("reclaimPolicy", otherwise="Delete")),
        _column("VolumeBindingMode", _field_cell("volumeBindingMode", otherwise="Immediate")),
        _column("AllowVolumeExpansion", _field_cell("allowVolumeExpansion", otherwise="false")),
        _AGE,
    ),
    "CSIDriver": (
        _NAME,
        _column("AttachRequired", _field_cell("spec", "attachRequired", otherwise="true")),
        _column("PodInfoOnMount", _field_cell("spec", "podInfoOnMount", otherwise="false")),
        _column("StorageCapacity", _field_cell("spec", "storageCapacity", otherwise="false")),
        _column("TokenRequests", lambda shown, _: token_audiences(shown)),
        _column("RequiresRepublish", _field_cell("spec", "requiresRepublish", otherwise="false")),
        _column("Modes", lambda shown, _: ",".join(shown.get("spec", {}).get("volumeLifecycleModes", ()))),
        _AGE,
    ),
    "CSINode": (_NAME, _column("Drivers", _list_length_cell("drivers")), _AGE),
    "CSIStorageCapacity": (
        _NAME,
        _column("Created At", _field_cell("metadata", "creationTimestamp")),
        _column("StorageClass", _field_cell("storageClassName"), wide=True),
        _column("Capacity", _field_cell("capacity"), wide=True),
    ),
    "VolumeAttachment": (
        _NAME,
        _column("Attacher", _field_cell("spec", "attacher")),
        _column("PV", _field_cell("spec", "source", "persistentVolumeName")),
        _column("Node", _field_cell("spec", "nodeName")),
        _column("Attached", _field_cell("status", "attached", otherwise="false")),
        _AGE,
    ),
    "DeviceClass": (_NAME, _AGE),
    "ResourceSlice": (
        _NAME,
        _column("Node", _field_cell("spec", "nodeName")),
        _column("Driver", _field_cell("spec", "driver")),
        _column("Pool", _field_cell("spec", "pool", "name")),
        _AGE,
        _column("Devices", _list_length_cell("devices"), wide=True),
    ),
    "DeviceTaintRule": (
        _NAME,
        *(_column(name, _field_cell("spec", "taint", name.lower())) for name in ("Key", "Value", "Effect")),
        _column("TimeAdded", _taint_age),
        _AGE,
    ),
    "ResourceClaimTemplate": (_NAME, _AGE),
    "ResourceClaim": (
        _NAME,
        _column("State", lambda shown, _: claim_state(shown)),
        _AGE,
        _column("Devices", lambda shown, _: format_allocated_devices(shown), wide=True),
    ),
    "Event": (
        _column("Last Seen", lambda shown, facts: last_seen_age(shown, facts.now)),
        _column("Type", _field_cell("type")),
        _column("Reason", _field_cell("reason")),
        _column("Object", lambda shown, _: format_involved_object(shown)),
        _column("Subobject", lambda shown, _: involved_object(shown).get("fieldPath") or "", wide=True),
        _column("Source", lambda shown, _: format_event_source(shown), wide=True),
        _column("Message", lambda shown, _: format_field(shown.get("message", shown.get("note")))),
        _column("First Seen", lambda shown, facts: first_seen_age(shown, facts.now), wide=True),
        _column("Count", _field_cell("series", "count", otherwise="1"), wide=True),
        _column("Name", _field_cell("metadata", "name"), wide=True),
    ),
}
