"""The columns of tables, by kind: those that kubectl prints, and those that gangs need.

`ganger get` and the server, which makes the tables that kubectl prints, both use them.
"""

from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final, NamedTuple

from ganger.domain.kube.resources import CPU, MEMORY, PODS, parse_amounts, to_quantity
from ganger.tables.status_words import (
    Shown,
    conditions_by_type,
    csi_token_audiences,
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
    policy_and_min_count_cells,
    resource_claim_state,
    storage_class_of,
    volume_phase,
)
from ganger.tables.table_facts import GroupRowValues, TableFacts
from ganger.text.ages import format_age

EMPTY_CELL: Final = "<none>"

Cell = Callable[[Shown, TableFacts], str]


class Header(NamedTuple):
    """A table column's name. `wide` columns are shown only with `-o wide`."""

    name: str
    wide: bool = False


class CellTable(NamedTuple):
    headers: tuple[Header, ...]
    rows: list[list[str]]


def build_table(kind: str, objects: Sequence[Shown], facts: TableFacts) -> CellTable:
    columns = _node_columns(facts.devices) if kind == "Node" else _COLUMNS[kind]
    rows = [[cell(shown, facts) or EMPTY_CELL for _, cell in columns] for shown in objects]
    return CellTable(tuple(header for header, _ in columns), rows)


def allocatable_of(node: Shown) -> dict[str, int]:
    """Return a Node's allocatable, by resource in base units."""
    return parse_amounts((node.get("status") or {}).get("allocatable") or {})


def _column(name: str, cell: Cell, *, wide: bool = False) -> tuple[Header, Cell]:
    return Header(name, wide), cell


def _make_field_cell_renderer(*path: str, otherwise: str = "") -> Cell:
    """Return a function that renders the field at `path`, or `otherwise` if an object lacks it."""

    def render_field(shown: Shown, _: TableFacts) -> str:
        value: Any = shown
        for name in path:
            value = (value or {}).get(name)
        return format_field(value, otherwise)

    return render_field


def _make_list_length_renderer(field: str) -> Cell:
    """Return a function that renders the length of the list `field` of an object's spec."""
    return lambda shown, _: str(len(shown.get("spec", {}).get(field) or ()))


def _taint_age(rule: Shown, facts: TableFacts) -> str:
    return format_age(
        rule["spec"]["taint"].get("timeAdded") or rule["metadata"].get("creationTimestamp"), facts.now
    )


def _make_group_status_renderer(fact: Callable[[GroupRowValues], object]) -> Cell:
    def render_group_status(shown: Shown, facts: TableFacts) -> str:
        known = facts.groups.get(key_of(shown))
        return "" if known is None else str(fact(known))

    return render_group_status


def _make_resource_use_renderer(resource: str) -> Cell:
    """Return a function that renders a Node's requested and allocatable amount, such as `3/8`."""

    def render_used_of_allocatable(node: Shown, facts: TableFacts) -> str:
        allocatable = allocatable_of(node)
        if resource not in allocatable:
            return ""
        used = facts.used.get(node["metadata"]["name"], {}).get(resource, 0)
        return f"{to_quantity(resource, used)}/{to_quantity(resource, allocatable[resource])}"

    return render_used_of_allocatable


def _node_columns(devices: Sequence[str]) -> Sequence[tuple[Header, Cell]]:
    """Return the columns of the Node table, with one for each extended resource in `devices`.

    Headers omit a resource's domain (`gpu` for `nvidia.com/gpu`), unless that would be ambiguous.
    """
    short = [device.rpartition("/")[2] for device in devices]
    names = [name if short.count(name) == 1 else device for name, device in zip(short, devices, strict=True)]
    return (
        _NAME,
        _column("Status", lambda shown, _: node_status(shown)),
        _column("Pods", _make_resource_use_renderer(PODS)),
        _column("CPU", _make_resource_use_renderer(CPU)),
        _column("Memory", _make_resource_use_renderer(MEMORY)),
        *(
            _column(name, _make_resource_use_renderer(device))
            for name, device in zip(names, devices, strict=True)
        ),
        _AGE,
        _column("Taints", lambda shown, _: ",".join(format_taints(shown)), wide=True),
    )


_NAME = _column("Name", _make_field_cell_renderer("metadata", "name"))
_AGE = _column("Age", lambda shown, facts: format_age(shown["metadata"].get("creationTimestamp"), facts.now))
_PRIORITY = _column("Priority", _make_field_cell_renderer("spec", "priority"), wide=True)
_POLICY = (
    _column("Policy", lambda shown, _: policy_and_min_count_cells(shown)[0]),
    _column("Min", lambda shown, _: policy_and_min_count_cells(shown)[1]),
)
_QUEUED = (
    _column("Status", _make_group_status_renderer(lambda group: group.status)),
    _column("Queue", _make_group_status_renderer(lambda group: group.lane)),
    _AGE,
    _PRIORITY,
    _column("Parent", _make_field_cell_renderer("spec", "parentCompositePodGroupName"), wide=True),
)
_CLASSES = (
    _column("StorageClass", lambda shown, _: storage_class_of(shown)),
    _column(
        "VolumeAttributesClass",
        _make_field_cell_renderer("spec", "volumeAttributesClassName", otherwise="<unset>"),
    ),
)
_VOLUME_PHASE = _column("Status", lambda shown, _: volume_phase(shown))
_VOLUME_MODE = _column(
    "VolumeMode", _make_field_cell_renderer("spec", "volumeMode", otherwise="<unset>"), wide=True
)
_COLUMNS: Final[Mapping[str, Sequence[tuple[Header, Cell]]]] = {
    "Pod": (
        _NAME,
        _column("Status", lambda shown, _: pod_status(shown)),
        _column("Group", lambda shown, _: pod_group_name(shown)),
        _column("Node", _make_field_cell_renderer("spec", "nodeName")),
        _AGE,
        _column(
            "Reason",
            lambda shown, _: conditions_by_type(shown).get("PodScheduled", {}).get("reason", ""),
            wide=True,
        ),
        _column("Nominated Node", _make_field_cell_renderer("status", "nominatedNodeName"), wide=True),
        _PRIORITY,
    ),
    "PodGroup": (
        _NAME,
        *_POLICY,
        _column("Created", _make_group_status_renderer(lambda group: group.created)),
        _column("Bound", _make_group_status_renderer(lambda group: group.bound)),
        *_QUEUED,
    ),
    "CompositePodGroup": (
        _NAME,
        *_POLICY,
        _column("Children", _make_group_status_renderer(lambda group: group.created)),
        _column("Ready", _make_group_status_renderer(lambda group: group.ready)),
        _column("Started", _make_group_status_renderer(lambda group: group.bound)),
        *_QUEUED,
    ),
    "Workload": (
        _NAME,
        _column("Templates", _make_list_length_renderer("podGroupTemplates")),
        _AGE,
    ),
    "PriorityClass": (
        _NAME,
        _column("Value", _make_field_cell_renderer("value")),
        _column("Global-Default", _make_field_cell_renderer("globalDefault", otherwise="false")),
        _AGE,
        _column(
            "PreemptionPolicy",
            _make_field_cell_renderer("preemptionPolicy", otherwise="PreemptLowerPriority"),
        ),
    ),
    "PodDisruptionBudget": (
        _NAME,
        _column("Min Available", _make_field_cell_renderer("spec", "minAvailable", otherwise="N/A")),
        _column("Max Unavailable", _make_field_cell_renderer("spec", "maxUnavailable", otherwise="N/A")),
        _column(
            "Allowed Disruptions", _make_field_cell_renderer("status", "disruptionsAllowed", otherwise="0")
        ),
        _AGE,
    ),
    "Namespace": (
        _NAME,
        _column("Status", _make_field_cell_renderer("status", "phase", otherwise="Active")),
        _AGE,
    ),
    "PersistentVolume": (
        _NAME,
        _column("Capacity", _make_field_cell_renderer("spec", "capacity", "storage")),
        _column("Access Modes", lambda shown, _: format_access_modes(shown.get("spec", {}))),
        _column("Reclaim Policy", _make_field_cell_renderer("spec", "persistentVolumeReclaimPolicy")),
        _VOLUME_PHASE,
        _column("Claim", lambda shown, _: format_claim_ref(shown)),
        *_CLASSES,
        _column("Reason", _make_field_cell_renderer("status", "reason")),
        _AGE,
        _VOLUME_MODE,
    ),
    "PersistentVolumeClaim": (
        _NAME,
        _VOLUME_PHASE,
        _column("Volume", _make_field_cell_renderer("spec", "volumeName")),
        _column("Capacity", _make_field_cell_renderer("status", "capacity", "storage")),
        _column("Access Modes", lambda shown, _: format_access_modes(shown.get("status", {}))),
        *_CLASSES,
        _AGE,
        _VOLUME_MODE,
    ),
    "StorageClass": (
        _column("Name", lambda shown, _: format_storage_class_name(shown)),
        _column("Provisioner", _make_field_cell_renderer("provisioner")),
        _column("ReclaimPolicy", _make_field_cell_renderer("reclaimPolicy", otherwise="Delete")),
        _column("VolumeBindingMode", _make_field_cell_renderer("volumeBindingMode", otherwise="Immediate")),
        _column("AllowVolumeExpansion", _make_field_cell_renderer("allowVolumeExpansion", otherwise="false")),
        _AGE,
    ),
    "CSIDriver": (
        _NAME,
        _column("AttachRequired", _make_field_cell_renderer("spec", "attachRequired", otherwise="true")),
        _column("PodInfoOnMount", _make_field_cell_renderer("spec", "podInfoOnMount", otherwise="false")),
        _column("StorageCapacity", _make_field_cell_renderer("spec", "storageCapacity", otherwise="false")),
        _column("TokenRequests", lambda shown, _: csi_token_audiences(shown)),
        _column(
            "RequiresRepublish", _make_field_cell_renderer("spec", "requiresRepublish", otherwise="false")
        ),
        _column("Modes", lambda shown, _: ",".join(shown.get("spec", {}).get("volumeLifecycleModes", ()))),
        _AGE,
    ),
    "CSINode": (_NAME, _column("Drivers", _make_list_length_renderer("drivers")), _AGE),
    "CSIStorageCapacity": (
        _NAME,
        _column("Created At", _make_field_cell_renderer("metadata", "creationTimestamp")),
        _column("StorageClass", _make_field_cell_renderer("storageClassName"), wide=True),
        _column("Capacity", _make_field_cell_renderer("capacity"), wide=True),
    ),
    "VolumeAttachment": (
        _NAME,
        _column("Attacher", _make_field_cell_renderer("spec", "attacher")),
        _column("PV", _make_field_cell_renderer("spec", "source", "persistentVolumeName")),
        _column("Node", _make_field_cell_renderer("spec", "nodeName")),
        _column("Attached", _make_field_cell_renderer("status", "attached", otherwise="false")),
        _AGE,
    ),
    "DeviceClass": (_NAME, _AGE),
    "ResourceSlice": (
        _NAME,
        _column("Node", _make_field_cell_renderer("spec", "nodeName")),
        _column("Driver", _make_field_cell_renderer("spec", "driver")),
        _column("Pool", _make_field_cell_renderer("spec", "pool", "name")),
        _AGE,
        _column("Devices", _make_list_length_renderer("devices"), wide=True),
    ),
    "DeviceTaintRule": (
        _NAME,
        *(
            _column(name, _make_field_cell_renderer("spec", "taint", name.lower()))
            for name in ("Key", "Value", "Effect")
        ),
        _column("TimeAdded", _taint_age),
        _AGE,
    ),
    "ResourceClaimTemplate": (_NAME, _AGE),
    "ResourceClaim": (
        _NAME,
        _column("State", lambda shown, _: resource_claim_state(shown)),
        _AGE,
        _column("Devices", lambda shown, _: format_allocated_devices(shown), wide=True),
    ),
    "Event": (
        _column("Last Seen", lambda shown, facts: last_seen_age(shown, facts.now)),
        _column("Type", _make_field_cell_renderer("type")),
        _column("Reason", _make_field_cell_renderer("reason")),
        _column("Object", lambda shown, _: format_involved_object(shown)),
        _column("Subobject", lambda shown, _: involved_object(shown).get("fieldPath") or "", wide=True),
        _column("Source", lambda shown, _: format_event_source(shown), wide=True),
        _column("Message", lambda shown, _: format_field(shown.get("message", shown.get("note")))),
        _column("First Seen", lambda shown, facts: first_seen_age(shown, facts.now), wide=True),
        _column("Count", _make_field_cell_renderer("series", "count", otherwise="1"), wide=True),
        _column("Name", _make_field_cell_renderer("metadata", "name"), wide=True),
    ),
}
