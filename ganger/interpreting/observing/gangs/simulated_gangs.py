"""The gangs that the two labels declare in a simulated cluster, by the rules of `ObservedGangs`.

In a real cluster, `ObservedGangs` remembers its Pods in a journal. A simulated cluster has only its log, and
any process may write to it. So each batch has an `ObservedGangs` of its own, which resumes a gang from the
State before the batch first changes that gang. A restart therefore changes nothing.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping
from functools import cached_property
from typing import Any

from msgspec import Raw
from msgspec.structs import replace

from ganger.domain.events import Payload, PodAdded, PodDeleted, PodUpdated
from ganger.domain.events.envelope import canonical_json
from ganger.domain.kube.kinds import POD, POD_GROUP
from ganger.domain.kube.profile import GANGER_SCHEDULER
from ganger.domain.objects import Group, Pod
from ganger.domain.state.gating import GANG_NAME, gang_label_of
from ganger.domain.state.labelled_manifests import is_derived_from_labels
from ganger.domain.state.state import State
from ganger.domain.state.stored_manifests import SYSTEM_ANNOTATION
from ganger.interpreting.observing.gangs.gang_members import owner_and_uid_of
from ganger.interpreting.observing.gangs.memberships import KUBERNETES, suffixed_gang_key
from ganger.interpreting.observing.gangs.observed_gangs import ObservedGang, ObservedGangs
from ganger.interpreting.observing.journal import Journal
from ganger.interpreting.observing.known_objects import KnownObject, KnownObjects
from ganger.interpreting.workloads.gang_systems.adapter import ForeignGang
from ganger.interpreting.workloads.gang_systems.labelled import PodLabelGangAdapter
from ganger.interpreting.workloads.read_kinds.field_selection import controlling_owner
from ganger.interpreting.workloads.trimming.observed_manifests import decode_as, digest_of
from ganger.interpreting.workloads.trimming.trimmed_objects import TrimmedMetadata, TrimmedPod

_LABELS = PodLabelGangAdapter()


class SimulatedGangs:
    """Yields the events that the changes of one batch mean for labelled gangs.

    `state` is the State before the batch. `manifest_of` returns an object of that State, a Pod with its node
    and phase. Only Pods without a `schedulingGroup` may be passed.
    """

    def __init__(self, state: State, manifest_of: Callable[[Pod | Group], Mapping[str, Any]]) -> None:
        self._state = state
        self._manifest_of = manifest_of
        journal = Journal()
        objects = KnownObjects(journal, lambda _kind, _key: ())
        self._known = objects.known
        schedules = (*state.config.scheduler_names, GANGER_SCHEDULER)
        self._gangs = ObservedGangs(journal, objects, lambda: schedules)
        self._resumed: set[str] = set()
        self._reserved: set[str] = set()

    def put_pod(self, event: PodAdded | PodUpdated, manifest: Mapping[str, Any]) -> Iterator[Payload]:
        """Yield `event` with the Pod's group, among the events of its gangs. `manifest` is its result."""
        pod = decode_as(dict(manifest), TrimmedPod)
        yield from self.resume_gang_of(event.key)
        yield from self._resume_gang_named(event.key, (pod.metadata.labels or {}).get(GANG_NAME))
        if isinstance(event, PodUpdated) and (POD.name, event.key) not in self._known:
            self._remember(pod, None)
        yield from self._observe(pod, event)

    def drop_pod(self, event: PodDeleted) -> Iterator[Payload]:
        """Yield `event` with the Pod's group, among the events of its gang."""
        yield from self.resume_gang_of(event.key)
        known = self._known.pop((POD.name, event.key))
        yield event if known is None else replace(event, group=known.group)
        yield from self._gangs.drop_pod(event.key)

    def reserve_key(self, key: str) -> Iterable[Payload]:
        """Record a new PodGroup whose key no gang has. That needs no event."""
        self._gangs.resume_other_group(KUBERNETES, key)
        self._reserved.add(key)
        return ()

    def rename_gang(self, key: str) -> Iterator[Payload]:
        """Yield the events that rename a gang whose key a new PodGroup needs."""
        yield from self._resume_gang(key)
        yield from self._gangs.free_key_for_native_group(key)

    def resume_gang_of(self, key: str) -> Iterator[Payload]:
        """Resume the gang that a Pod names in the State, and yield the events that the log lacks for it."""
        if (pod := self._state.pods.get(key)) is not None:
            yield from self._resume_gang_named(key, gang_label_of(pod))

    def _resume_gang_named(self, pod_key: str, label: str | None) -> Iterable[Payload]:
        return self._resume_gang(f"{pod_key.partition('/')[0]}/{label}") if label else ()

    def _resume_gang(self, gang: str) -> Iterator[Payload]:
        if gang in self._resumed:
            return
        self._resumed.add(gang)
        pods = self._read_pods(gang)
        members = [(record.group, pod) for record, pod in pods if record.group is not None]
        key = self._resume_group(gang, members)
        for group, pod in members:
            self._remember(pod, group)
            self._gangs.resume_pod(pod, group)
        for record, pod in pods:
            if record.group is not None:
                continue
            self._remember(pod, None)
            # It has left the gang when a new run began, or it is from a release that ignored the labels.
            if record.deletion is not None or (members and record.node is not None):
                self._gangs.resume_pod(pod, None)
            else:
                yield from self._observe(pod, None)
        yield from self._gangs.update_resumed_gang(key)

    def _resume_group(self, gang: str, members: list[tuple[str, TrimmedPod]]) -> str:
        """Resume the group that stands for a gang, and return its key in the log."""
        renamed = suffixed_gang_key(gang, _LABELS.system)
        key = renamed if any(group == renamed for group, _ in members) else gang
        own = None
        for group in filter(None, map(self._state.groups.get, (gang, renamed))):
            manifest = self._manifest_of(group)
            if is_derived_from_labels(manifest):
                key, own = group.key, manifest
                self._known[POD_GROUP.name, key] = KnownObject(
                    group.uid, digest_of(Raw(canonical_json(manifest)))
                )
            else:
                system = (manifest["metadata"].get("annotations") or {}).get(SYSTEM_ANNOTATION, KUBERNETES)
                self._gangs.resume_other_group(KUBERNETES if system == _LABELS.system else system, group.key)
                self._reserved.add(group.key)
        if key in self._reserved:
            key = renamed
        pods = [pod for group, pod in members if group == key]
        if (observed := _as_first_observed(gang, own, pods)) is not None:
            priority = 0 if own is None else own["spec"]["priority"]
            self._gangs.resume_gang(_LABELS.system, observed, key, priority)
        return key

    def _observe(self, pod: TrimmedPod, event: PodAdded | PodUpdated | None) -> Iterator[Payload]:
        key = pod.metadata.key
        group = yield from self._gangs.resolve_group_of_pod(pod, key)
        known = self._known.get((POD.name, key))
        if known is not None and known.group != group:
            yield PodUpdated(key=key, group=group, node=known.node)
        if event is not None:
            yield replace(event, group=group)
        self._remember(pod, group)
        yield from self._gangs.put_pod(key, pod, group)

    def _remember(self, pod: TrimmedPod, group: str | None) -> None:
        self._known[POD.name, pod.metadata.key] = KnownObject(
            pod.metadata.uid,
            b"",
            group=group,
            node=pod.spec.node_name,
            priority=pod.spec.priority or 0,
            phase=pod.status.phase or "Pending",
            owner=controlling_owner(pod.metadata.owner_references),
        )

    def _read_pods(self, gang: str) -> list[tuple[Pod, TrimmedPod]]:
        """Return the Pods of the State whose labels put them into a gang, oldest first."""
        # Requests come one by one. Each would otherwise read the manifests of all members from the store.
        read = self._state.cached("Pods of the last labelled gang", gang, dict[str, tuple[int, TrimmedPod]])
        before = dict(read)
        read.clear()
        pods = []
        namespace, _, label = gang.partition("/")
        for record in self._pods_by_label.get(label, ()):
            if record.namespace != namespace:
                continue
            revision, pod = before.get(record.key, (0, None))
            if pod is None or revision != record.revision:
                pod = decode_as(dict(self._manifest_of(record)), TrimmedPod)
            read[record.key] = record.revision, pod
            if pod.spec.scheduling_group is None:
                pods.append((record, pod))
        return pods

    @cached_property
    def _pods_by_label(self) -> dict[str, list[Pod]]:
        pods: dict[str, list[Pod]] = {}
        for pod in self._state.pods.values():
            if label := gang_label_of(pod):
                pods.setdefault(label, []).append(pod)
        return pods


def _as_first_observed(
    gang: str, group: Mapping[str, Any] | None, pods: list[TrimmedPod]
) -> ObservedGang | None:
    """Return a gang as its first Pod declared it; None if it has no group and no valid minimum.

    The group has the uid of that Pod. If the Pod is gone, the oldest member stands in for it.
    """
    uid = None if group is None else group["metadata"]["uid"]
    candidates = sorted(pods, key=lambda pod: pod.metadata.uid != uid)
    founder = next(filter(_LABELS.gang_implied_by, candidates), None)
    if group is not None:
        origin = decode_as(group["metadata"], TrimmedMetadata)
    elif founder is not None:
        origin = founder.metadata
    else:
        return None
    namespace, _, name = gang.partition("/")
    metadata = TrimmedMetadata(
        creation_timestamp=origin.creation_timestamp, name=name, namespace=namespace, uid=origin.uid
    )
    if founder is None or (declared := _LABELS.gang_implied_by(founder)) is None:
        return ObservedGang(metadata, ForeignGang(1))
    return ObservedGang(metadata, declared, founder=owner_and_uid_of(founder)[1])
