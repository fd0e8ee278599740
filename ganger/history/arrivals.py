"""Decides which jobs arrived after a job that waits. Only such a job can overtake it.

A job arrives with the first of its parts: its owner, its group or a Pod. So an older gang or Job does not
arrive again when it adds or replaces a Pod.
"""

from bisect import bisect_left
from collections.abc import Iterator, Sequence
from functools import cached_property
from itertools import takewhile
from typing import Final

import msgspec

from ganger.domain import events as ev
from ganger.domain.events.upcasters import EVENT_READER
from ganger.domain.kube.kinds import POD
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.times import SECOND, parse_rfc3339
from ganger.domain.objects import Pod
from ganger.domain.state.state import State
from ganger.history.job_subjects import NAME_PREFIX_LENGTH, pods_named_after
from ganger.interpreting.describing.contention import Occupants
from ganger.interpreting.workloads.jobs.lasting_kinds import is_daemon_set
from ganger.interpreting.workloads.jobs.owner_lookup import OwnerLookup
from ganger.interpreting.workloads.jobs.owners import owning_job_of
from ganger.worker.cluster_view import ClusterView

_OBJECT_EVENTS: Final = (ev.ObjectObserved.__name__, ev.ObjectGone.__name__)

_MAX_LOOKUPS: Final = 50
"""For so many owners without an object, the log is searched for earlier Pods."""


class LaterArrivals:
    """Judges other jobs, whose Pods or Workloads were created after the time `since`, when a wait began.

    `own_job` is the subject of the waiting job's owner, if it has an owner. `state` is of any moment of the
    wait, and the log has the objects that it lacks.
    """

    def __init__(self, cluster: ClusterView, state: State, since: int, own_job: str | None) -> None:
        self._cluster = cluster
        self._state = state
        self._since = since
        self._own_job = own_job
        self._had_pod: dict[str, bool] = {}
        self._makers = OwnerLookup.for_cluster(cluster)
        # All waiting jobs of a queue ask about the same rivals.
        self._creations: dict[tuple[str, int], int | None] = state.cached(LaterArrivals, state.position, dict)

    def among(self, others: Sequence[Occupants]) -> list[Occupants]:
        """Return the gangs and single Pods that belong to later jobs, in their order."""
        owners = self._owners_by_manifest(others)
        return [each for each in others if self.includes(each.subject, owners[each.manifest], each.manifest)]

    def includes(self, subject: str, owner: str | None, position: int) -> bool:
        """Return True if a gang or a single Pod, as it was at a log position, belongs to a later job."""
        is_single_pod = subject.startswith(f"{POD.name}/")
        if not is_single_pod and self._is_older_gang(subject, position):
            return False
        return owner is None or self.includes_owner(owner, position)

    def includes_owner(self, owner: str, position: int) -> bool:
        """Return True if a job such as `Job/default/llama` came later. A DaemonSet comes with the nodes."""
        if owner == self._own_job or is_daemon_set(owner):
            return False
        created = self._creation_time(owner, position)
        if created is not None and created <= self._own_arrival:
            return False
        if self._owns_older_pod(owner):
            return False
        return created is not None or not self._had_pod_when_wait_began(owner)

    def _is_older_gang(self, gang: str, position: int) -> bool:
        if gang in self._gangs_of_older_pods:
            return True
        created = self._creation_time(gang, position)
        return created is not None and created <= self._since

    def _owns_older_pod(self, owner: str) -> bool:
        job = Ref.parse(owner)
        pods = self._older_pods_named(f"{job.namespace}/{job.name[:NAME_PREFIX_LENGTH]}")
        return any(self._makers.owners_of(pod).job_subject(job.namespace) == owner for pod in pods)

    def _had_pod_when_wait_began(self, owner: str) -> bool:
        """Ask the log about an owner that it has no object of. The Pods that it had then may be gone."""
        if owner not in self._had_pod and len(self._had_pod) < _MAX_LOOKUPS:
            positions = self._manifests_when_wait_began(pods_named_after(self._cluster, Ref.parse(owner)))
            manifests = self._cluster.manifests_at(positions).values()
            self._had_pod[owner] = any(owning_job_of(each["metadata"]) == owner for each in manifests)
        return self._had_pod.get(owner, False)

    def _manifests_when_wait_began(self, pods: Sequence[str]) -> list[int]:
        """Return the positions at which those Pods were added that existed when the wait began."""
        log = self._cluster.log
        added: dict[str, int] = {}
        end_of_second = self._since + SECOND - 1  # Kubernetes gives creation times in whole seconds
        events = log.events_with_their_subject(pods, until=log.position_at(end_of_second))
        for pod, event in sorted(events, key=lambda each: each[1].position):
            if event.type == ev.PodAdded.__name__:
                added[pod] = event.position
            elif event.type == ev.PodDeleted.__name__ and event.at < self._since:
                added.pop(pod, None)
        return list(added.values())

    def _older_pods_named(self, prefix: str) -> Iterator[Pod]:
        keys = self._keys_of_older_pods
        following = (keys[index] for index in range(bisect_left(keys, prefix), len(keys)))
        return (self._state.pods[key] for key in takewhile(lambda key: key.startswith(prefix), following))

    @cached_property
    def _keys_of_older_pods(self) -> list[str]:
        return sorted(key for key, pod in self._state.pods.items() if pod.created_us <= self._since)

    @cached_property
    def _gangs_of_older_pods(self) -> set[str]:
        members = (pod for pod in self._state.pods.values() if pod.group is not None)
        return {self._state.entity_name(pod) for pod in members if pod.created_us <= self._since}

    @cached_property
    def _own_arrival(self) -> int:
        created = self._own_job and self._creation_time(self._own_job, self._state.position)
        return min(created, self._since) if created else self._since

    def _owners_by_manifest(self, others: Sequence[Occupants]) -> dict[int, str | None]:
        """Return the owner of each one's first Pod. For the Pods of the State, the owners are cached."""
        firsts = (self._state.pods.get(next(iter(each.members.values()))) for each in others)
        present = self._makers.pair_with_owners([pod for pod in firsts if pod is not None])
        owners = {pod.manifest: maker.job_subject(pod.namespace) for pod, maker in present}
        deleted = self._cluster.manifests_at({each.manifest for each in others}.difference(owners))
        return owners | {position: owning_job_of(each["metadata"]) for position, each in deleted.items()}

    def _creation_time(self, subject: str, position: int) -> int | None:
        """Return when the group or job was created that had this name at a position; None if none had."""
        if (subject, position) not in self._creations:
            self._creations[subject, position] = self._find_creation_time(subject, position)
        return self._creations[subject, position]

    def _find_creation_time(self, subject: str, position: int) -> int | None:
        kind, _, key = subject.partition("/")
        group = self._state.group_of(subject) if kind.endswith("PodGroup") else None
        if group is not None and group.arrival <= position:
            return group.created_us
        for qualified, objects in self._state.read_objects.items():
            stored = objects.get(key)
            if stored is not None and stored.arrival <= position and qualified.partition(".")[0] == kind:
                return _creation_time_in(stored.body)
        return self._logged_creation_time(subject, position)

    def _logged_creation_time(self, subject: str, position: int) -> int | None:
        kind, _, key = subject.partition("/")
        types = (f"{kind}Added", f"{kind}Deleted", *_OBJECT_EVENTS)
        history = self._cluster.log.history(subject, until=position, newest_first=True)
        for stored in (each for each in history if each.type in types):
            payload = EVENT_READER.decode_event(stored.type, stored.line).payload
            match payload:
                case ev.ObjectObserved() | ev.ObjectGone() if payload.kind.partition(".")[0] != kind:
                    pass  # it is in this history because the job owns it
                case ev.ObjectObserved() | ev.PodGroupAdded() | ev.CompositePodGroupAdded() if (
                    payload.key == key
                ):
                    return _creation_time_in(bytes(payload.object))
                case ev.ObjectGone() | ev.PodGroupDeleted() | ev.CompositePodGroupDeleted() if (
                    payload.key == key
                ):
                    return None
                case _:
                    pass
        return None


def _creation_time_in(manifest: bytes) -> int | None:
    stamp = msgspec.json.decode(manifest)["metadata"].get("creationTimestamp")
    return parse_rfc3339(stamp) if stamp else None
