"""Removes a job from a copy, with all that its controllers and the garbage collector would take.

What has no owner stays: the user's own PodGroups, shared claims, and the retained claims of a StatefulSet.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping
from typing import Any, Final, NamedTuple

from ganger.domain import events as ev
from ganger.domain.kube.kinds import PERSISTENT_VOLUME_CLAIM, POD, RESOURCE_CLAIM, WORKLOAD
from ganger.domain.objects import POD_GROUP, Group, Pod
from ganger.domain.state.read_objects import ReadObject
from ganger.domain.state.state import State
from ganger.domain.state.stored_manifests import SYSTEM_ANNOTATION
from ganger.interpreting.workloads.jobs.job_view import JobView, unshared_root_groups
from ganger.interpreting.workloads.jobs.owner_lookup import ManifestsAt, OwnerLookup
from ganger.interpreting.workloads.jobs.ownership import ownership_index_for
from ganger.interpreting.workloads.read_kinds.gang_queues import KAI_POD_GROUP, VOLCANO_POD_GROUP
from ganger.interpreting.workloads.read_kinds.kueue import KUEUE_WORKLOAD
lazy from ganger.interpreting.workloads.gang_systems.registry import ADAPTERS
lazy from ganger.worker.batch import Batch
lazy from ganger.worker.controllers.claim_release import with_consumers
lazy from ganger.worker.controllers.controller import existing_manifest

_KINDS_OF_GANGS: Final = (KUEUE_WORKLOAD.name, VOLCANO_POD_GROUP.name, KAI_POD_GROUP.name)
_DELETIONS_OF_OWNERS: Final = (ev.PodDeleted, ev.PodGroupDeleted, ev.ObjectGone)


class JobObjects(NamedTuple):
    """The objects that go with a job.

    `pods` and `workloads` (of Kubernetes) are keys, and `groups` are the subjects of root groups. `parts`
    has the kind and key of the job's own object, and then of its children, also those of earlier runs.
    """

    pods: tuple[str, ...] = ()
    groups: tuple[str, ...] = ()
    workloads: tuple[str, ...] = ()
    parts: tuple[tuple[str, str], ...] = ()


def objects_of_job(state: State, manifests_at: ManifestsAt, job: JobView) -> JobObjects:
    """Return the job's own object, and all that controllers have made for this job alone."""
    top = ownership_index_for(state, OwnerLookup(manifests_at, {}), job.ref.namespace).jobs.get(job.ref)
    nodes = [] if top is None else list(top.subtree())
    records = [record for node in nodes for record in node.records]
    pods = {each.key: each for each in (*job.pods, *records) if isinstance(each, Pod)}
    owners = {(node.owner.kind, node.ref.name) for node in nodes}
    owners.update((POD.name, pod.name) for pod in pods.values())

    empty = (each for each in records if isinstance(each, Group) and _is_empty_root(state, each))
    roots = [*unshared_root_groups(state, job), *empty]
    manifests = manifests_at([root.manifest for root in roots])
    groups = {
        root.subject: manifests[root.manifest]
        for root in roots
        if root.subject == job.ref.subject or _is_made_for(owners, manifests[root.manifest])
    }
    return JobObjects(
        tuple(pods),
        tuple(groups),
        tuple(_owned_workloads(state, manifests_at, groups.values(), owners)),
        tuple((node.owner.qualified, node.ref.key) for node in nodes if node.read is not None),
    )


def _is_empty_root(state: State, group: Group) -> bool:
    return group.kind == POD_GROUP and group.parent is None and not state.members_of(group.key).created_count


def _is_made_for(owners: Collection[tuple[str, str]], manifest: Mapping[str, Any]) -> bool:
    """Return whether one of `owners`, each a kind and a name, owns an object or implies it."""
    references = manifest["metadata"].get("ownerReferences") or ()
    if any((each.get("kind"), each.get("name")) in owners for each in references):
        return True
    return gang_system_of(manifest) == "Kueue" or is_implied_by_pods(manifest)


def gang_system_of(group: Mapping[str, Any]) -> str:
    """Return the system that has declared a group; empty for a group of Kubernetes."""
    return str((group["metadata"].get("annotations") or {}).get(SYSTEM_ANNOTATION, ""))


def is_implied_by_pods(group: Mapping[str, Any]) -> bool:
    """Return whether a group is no object of the cluster, but follows from its Pods, as from their labels."""
    if not (system := gang_system_of(group)):
        return False
    return not any(each.kinds for each in ADAPTERS if each.system == system)


def _owned_workloads(
    state: State,
    manifests_at: ManifestsAt,
    groups: Iterable[Mapping[str, Any]],
    owners: Collection[tuple[str, str]],
) -> Iterator[str]:
    for group in groups:
        name = (group["spec"].get("workloadRef") or {}).get("workloadName")
        key = f"{group['metadata'].get('namespace')}/{name}"
        record = state.other_objects.get(WORKLOAD.name, {}).get(key)
        if record is not None and _is_made_for(owners, manifests_at([record.manifest])[record.manifest]):
            yield key


def removal_events(state: State, objects: JobObjects) -> list[ev.Payload]:
    """Return the events that delete those of `objects` that still exist. `collect_garbage` must follow."""
    events: list[ev.Payload] = [
        pod_deleted_event(state.pods[key]) for key in objects.pods if key in state.pods
    ]
    for root in filter(None, map(state.group_of, objects.groups)):
        events += map(group_deleted_event, reversed(list(state.forest.tree(root).groups())))
        for kind, source in source_objects_of(state, root):
            events.append(ev.ObjectGone(key=source.key, kind=kind, uid=source.uid))
    for key in dict.fromkeys(objects.workloads):
        if (workload := state.other_objects[WORKLOAD.name].get(key)) is not None:
            events.append(ev.WorkloadDeleted(key=key, uid=workload.uid))
    for kind, key in objects.parts:
        if (part := state.read_objects[kind].get(key)) is not None:
            events.append(ev.ObjectGone(key=key, kind=kind, uid=part.uid))
    return events


def source_objects_of(state: State, root: Group) -> Iterator[tuple[str, ReadObject]]:
    """Yield the kind and the object of Kueue, Volcano or KAI for which a group stands in the State."""
    key = root.key.partition("@")[0]
    for kind in _KINDS_OF_GANGS if root.foreign else ():
        stored = state.read_objects.get(kind, {}).get(key)
        if stored is not None and stored.uid in (root.uid, key):
            yield kind, stored


def collect_garbage(state: State, batch: Batch, applied: Iterable[ev.Payload]) -> None:
    """Delete the claims whose owners the `applied` events have deleted, and release their shared claims."""
    if not (state.devices.claims or state.volumes.claims):
        return
    deleted = {each.uid for each in applied if isinstance(each, _DELETIONS_OF_OWNERS) and each.uid}
    if deleted:
        _release_device_claims(state, batch, deleted)
        for key in sorted(key for key, claim in state.volumes.claims.items() if claim.owner_uid in deleted):
            if not state.claims.cluster.users.get(key):
                batch.remove(PERSISTENT_VOLUME_CLAIM, key)


def _release_device_claims(state: State, batch: Batch, deleted: Collection[str]) -> None:
    for key, claim in state.devices.claims.items():
        consumers = [each for each in claim.reserved_for if each.uid not in deleted]
        if claim.owner is not None and claim.owner.uid in deleted and not consumers:
            batch.remove(RESOURCE_CLAIM, key)
        elif len(consumers) < len(claim.reserved_for):
            released = with_consumers(existing_manifest(batch, RESOURCE_CLAIM, key), consumers)
            batch.replace_without_admission(RESOURCE_CLAIM, key, released)


def group_deleted_event(group: Group) -> ev.Payload:
    deleted = ev.PodGroupDeleted if group.kind == POD_GROUP else ev.CompositePodGroupDeleted
    return deleted(key=group.key, uid=group.uid)


def pod_deleted_event(pod: Pod) -> ev.PodDeleted:
    return ev.PodDeleted(key=pod.key, uid=pod.uid, group=pod.group, node=pod.node)
