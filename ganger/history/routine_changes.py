"""Tells the changes of a cluster from its routine: the objects made for jobs, and the binding of claims."""

import re
from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from ganger.domain.kube.kinds import NODE, PERSISTENT_VOLUME, PERSISTENT_VOLUME_CLAIM, POD, Kind
from ganger.domain.state.state import State
from ganger.domain.volumes.facts import BIND_COMPLETED, BOUND_BY_CONTROLLER, SELECTED_NODE
from ganger.interpreting.admission.api_types.meta import generated_prefix
from ganger.interpreting.describing.field_changes import changed_fields, value_at
from ganger.interpreting.describing.recoveries import NODE_START_US
from ganger.interpreting.findings.changes import DELETION_MARK, Action, Change, FieldChange, ListItem
from ganger.interpreting.findings.edits import Manifest
from ganger.interpreting.workloads.jobs.pods_of_jobs import qualified_kind
from ganger.interpreting.workloads.jobs.registry import readers_in
from ganger.interpreting.workloads.kind_traits import traits_of

_PROVISIONED_NAME: Final = re.compile(r"pvc-[0-9a-f-]{36}")
"""A provisioner names a volume after the uid of its claim."""
_BINDING_NOTES: Final = (BIND_COMPLETED, BOUND_BY_CONTROLLER, SELECTED_NODE)


def keys_worth_reading(state: State, kind: Kind, keys: Iterable[str]) -> Iterable[str]:
    """Leave out the device claims and the volumes whose names show that they were made for a job.

    A log can have one for each Pod. A provisioned volume matters while it is free, or serves a lasting claim.
    """
    if kind.traits.is_claim and not kind.traits.has_data:
        return (key for key in keys if generated_prefix(key.partition("/")[2]) is None)
    if kind is PERSISTENT_VOLUME:
        lasting = {claim.volume for claim in state.volumes.claims.values() if claim.owner_uid is None}
        lasting.update(name for name, volume in state.volumes.volumes.items() if not volume.claim_uid)
        return (key for key in keys if key in lasting or not _PROVISIONED_NAME.fullmatch(key))
    return keys


def is_made_for_job(state: State, kind: str, manifest: Manifest) -> bool:
    """Whether a job or a Pod owns an object of a kind that need not belong to a job."""
    owners = manifest["metadata"].get("ownerReferences")
    if not owners or traits_of(kind).is_reported:
        return False
    if traits_of(kind).is_claim:
        return True
    readers = readers_in(state)
    return any(name == POD.name or name in readers for name in map(qualified_kind, owners))


def is_routine_creation(kind: str, manifest: Manifest) -> bool:
    """Whether a new object is a claim, or a volume that was provisioned for a claim."""
    if kind == PERSISTENT_VOLUME.name:
        return bool(value_at(manifest, ("spec", "claimRef", "uid")))
    return traits_of(kind).is_claim


def is_routine_deletion(kind: str, manifest: Manifest | None) -> bool:
    """Whether an object is a volume that Kubernetes deletes because its claim has gone."""
    if kind != PERSISTENT_VOLUME.name or manifest is None:
        return False
    phase: object = value_at(manifest, ("status", "phase"))
    policy: object = value_at(manifest, ("spec", "persistentVolumeReclaimPolicy"))
    return phase == "Released" and policy == "Delete"


def lacks_former_volume(deletion: Change, successor: Manifest) -> bool:
    """Whether a deleted claim had a volume that no provisioner made, and its successor has none."""
    if deletion.kind != PERSISTENT_VOLUME_CLAIM.name or value_at(successor, ("spec", "volumeName")):
        return False
    volume = value_at(deletion.manifest or {}, ("spec", "volumeName"))
    return bool(volume) and not _PROVISIONED_NAME.fullmatch(volume)


def edited_fields(kind: str, before: Manifest, after: Manifest) -> list[FieldChange]:
    """Return the `changed_fields`, without those by which Kubernetes binds a claim or deletes an object."""
    if is_routine_deletion(kind, after):
        return []
    fields = changed_fields(kind, before, after)
    is_bindable = kind == PERSISTENT_VOLUME.name or traits_of(kind).is_claim
    if is_bindable:
        fields = [each for each in fields if not _is_binding(each, before, after)]
    if fields and (is_bindable or value_at(after, DELETION_MARK)):
        return [each for each in fields if each.path[-1] != "finalizers"]
    return fields


def _is_binding(field: FieldChange, before: Manifest, after: Manifest) -> bool:
    """A person can also reserve a volume for a claim. That lacks the controller's annotation."""
    match field.path:
        case ("metadata", "annotations", key):
            return key in _BINDING_NOTES
        case ("spec", "claimRef", "uid"):
            return field.before is None
        case ("spec", "claimRef" | "volumeName") if None in (field.before, field.after):
            bound = after if field.before is None else before
            return value_at(bound, ("metadata", "annotations", BOUND_BY_CONTROLLER)) is not None
        case _:
            return False


def without_parts_of_nodes(changes: Sequence[Change]) -> Iterator[Change]:
    """Leave out what only comes or goes with a node, such as its CSINode and the drivers in it."""
    of_nodes: dict[tuple[str, Action], list[int]] = {}
    for change in changes:
        if change.kind == NODE.name and not change.fields:
            of_nodes.setdefault((change.ref.name, change.action), []).append(change.at)
    for change in changes:
        times: Sequence[int] = ()
        if traits_of(change.kind).is_part_of_node:
            times = of_nodes.get((change.ref.name, _coming_or_going(change)), ())
        if all(abs(change.at - at) > NODE_START_US for at in times):
            yield change


def _coming_or_going(change: Change) -> Action:
    """Count a new item of a list as a creation, and a lost item as a deletion."""
    if change.fields and isinstance(change.fields[0].path[-1], ListItem):
        return Action.CREATED if change.fields[0].before is None else Action.DELETED
    return change.action
