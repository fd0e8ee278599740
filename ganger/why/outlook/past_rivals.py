"""Follows a wait to its end: which jobs had the room, and which came later and got it first.

The room is the scarcest resource on the nodes that the job could use, or else the quota of its cohort.
"""

from collections.abc import Container, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from typing import Final, NamedTuple

from ganger.domain.state.state import State
from ganger.history.arrivals import LaterArrivals
from ganger.interpreting.describing.contention import Contention
from ganger.interpreting.workloads.jobs.lasting_kinds import is_daemon_set
from ganger.interpreting.workloads.jobs.owners import owning_job_of
from ganger.why.case.case import Case
from ganger.why.case.kueue.lookup import queued_workload
from ganger.why.case.kueue.quota_ledger import QuotaLedger, QuotaUse, flavors_at_admission
from ganger.why.outlook.competing_jobs import scarcest_resource
from ganger.why.outlook.node_uses import NodeUses
from ganger.worker.cluster_view import ClusterView

MAX_FOLLOWED_EVENTS: Final = 200_000
"""Events that are read for one wait, the newest ones."""

_MAX_OWNERS: Final = 5_000
"""Gangs and single Pods of one wait whose owners are looked up."""


class Release(NamedTuple):
    """An event by which another job freed capacity on a node or in a flavor, and so may have ended a wait."""

    position: int
    at: int
    job: str
    place: str
    amount: int


@dataclass(slots=True)
class _CapacityUse:
    """A period in which another job's Pod or Workload used capacity on a node or in a flavor.

    `is_later` means that it overtook the waiting job: it got the capacity during the wait. `uid`
    distinguishes gangs or single Pods of the same name, and `manifest` is the position of the Pod's manifest.
    """

    job: str
    place: str
    amount: int
    since: int
    is_later: bool
    uid: str = ""
    manifest: int = 0
    end: tuple[int, int] | None = None
    """A position and its time."""

    def length_until(self, time: int) -> int:
        """Return its length. If it has not ended, it counts up to `time`."""
        return max((time if self.end is None else self.end[1]) - self.since, 0)


@dataclass
class Rivals:
    """The other jobs that used the capacity for which a job waited.

    `lengths` has the microseconds of use per job, and `usage` the sum of each amount of `resource` times its
    microseconds. `nodes` are those that the job could use. `is_cut_off` means that there may be more jobs.
    """

    lengths: dict[str, int] = field(default_factory=dict)
    usage: dict[str, int] = field(default_factory=dict)
    resource: str = ""
    overtakers: dict[tuple[str, str], None] = field(default_factory=dict)
    releases: list[Release] = field(default_factory=list)
    nodes: frozenset[str] = frozenset()
    is_cut_off: bool = False

    def merge(self, other: Rivals) -> None:
        for job, length in other.lengths.items():
            self.lengths[job] = self.lengths.get(job, 0) + length
            self.usage[job] = self.usage.get(job, 0) + other.usage[job]
        self.resource = self.resource or other.resource
        self.overtakers |= other.overtakers
        self.releases += other.releases
        self.nodes |= other.nodes
        self.is_cut_off |= other.is_cut_off

    def exclude_from_overtakers(self, preemptors: Container[str]) -> None:
        """Drop the `preemptors`. A single Pod preempts by priority, so one that overtook is a namesake."""
        for job, uid in list(self.overtakers):
            is_single_pod = bool(uid) and job.startswith("Pod/")
            if job in preemptors and not is_single_pod:
                del self.overtakers[job, uid]


class NodeRivals:
    """Collects the rivals of a wait from the time `since` on, while the caller folds `state` and its `uses`.

    A job counts only while it is on a node that the waiting job could use at that time.
    """

    def __init__(self, case: Case, state: State, uses: NodeUses, contention: Contention, since: int) -> None:
        self._cluster = case.cluster
        self._state = state
        self._contention = contention
        self._uses = uses
        self._first = state.position
        self._nodes = [(since, contention.nodes)]
        own = next(case.state.pending_pods_of(case.state.queue.entities[contention.entity]))
        self._own_job = owning_job_of(case.cluster.manifest_at(own.manifest)["metadata"])

    def follows(self, contention: Contention) -> bool:
        return (contention.entity, contention.resource) == (
            self._contention.entity,
            self._contention.resource,
        )

    def use_nodes(self, nodes: frozenset[str], since: int) -> None:
        if nodes != self._nodes[-1][1]:
            self._nodes.append((since, nodes))

    def result(self, until: int) -> Rivals:
        contention, every = self._contention, list(self._uses_of_resource())
        ends = [*(since for since, _ in self._nodes[1:]), until]
        uses = [
            part
            for (since, nodes), end in zip(self._nodes, ends, strict=True)
            for use in every
            if use.place in nodes and use.job != contention.entity
            if (part := _part_of_use(use, since, end)) is not None
        ]
        later = LaterArrivals(self._cluster, self._state, contention.since, self._own_job)
        first_manifests = {use.job: use.manifest for use in reversed(every)}
        others, is_cut_off = _uses_by_owner(self._cluster, uses, first_manifests, self._own_job, later)
        rivals = _rivals_from_uses(others, until, contention.resource)
        rivals.releases = [each for each in _releases_in(others) if each.position]
        rivals.nodes = frozenset().union(*(nodes for _, nodes in self._nodes))
        rivals.is_cut_off = is_cut_off
        return rivals

    def _uses_of_resource(self) -> Iterator[_CapacityUse]:
        contention, (began, _) = self._contention, self._nodes[0]
        for use in self._uses.since(self._first):
            pod = use.version_at(self._first)
            if amount := pod.shape.requested(contention.resource):
                is_new = use.began > self._first
                since = max(use.assigned, began) if is_new else began
                is_later = is_new and contention.is_overtaken_by(use.created_us, use.priority)
                yield _CapacityUse(
                    pod.gang, use.node, amount, since, is_later, pod.uid, pod.manifest, use.end
                )


def _part_of_use(use: _CapacityUse, since: int, until: int) -> _CapacityUse | None:
    """Return the part of a use between two times. If the use goes on after them, its end has no position."""
    end = use.end if use.end is not None and use.end[1] <= until else (0, until)
    has_ended_before = use.end is not None and use.end[1] <= since
    has_begun_after = use.since >= until > since
    if has_ended_before or has_begun_after:
        return None
    return _CapacityUse(
        use.job, use.place, use.amount, max(use.since, since), use.is_later, use.uid, use.manifest, end
    )


def _uses_by_owner(
    cluster: ClusterView,
    uses: list[_CapacityUse],
    manifests: dict[str, int],
    own: str | None,
    later: LaterArrivals,
) -> tuple[list[_CapacityUse], bool]:
    """Give `uses` to their owners. Return those of other jobs, and whether the list was truncated."""
    every = list(dict.fromkeys(each.job for each in uses))
    jobs = every[:_MAX_OWNERS]
    found = cluster.manifests_at({manifests[job] for job in jobs})
    owners = {job: owning_job_of(found[manifests[job]]["metadata"]) for job in jobs}
    others = {
        job for job, owner in owners.items() if owner is None or not (owner == own or is_daemon_set(owner))
    }
    has_arrived_later: dict[tuple[str, str], bool] = {}
    named = []
    for use in (each for each in uses if each.job in others):
        owner, gang = owners[use.job], (use.job, use.uid)
        if use.is_later and gang not in has_arrived_later:
            has_arrived_later[gang] = later.includes(use.job, owner, use.manifest)
        use.is_later = use.is_later and has_arrived_later[gang]
        if owner is not None:
            use.job, use.uid = owner, ""
        named.append(use)
    return named, jobs != every


def rivals_in_kueue(case: Case, since: int, until: tuple[int, int]) -> Rivals:
    """Return the jobs that used the cohort's quota during a wait. Only same-queue jobs overtake."""
    if (queued := queued_workload(case)) is None:
        return Rivals()
    resource = scarcest_resource(queued) or ""
    ledger = QuotaLedger(queued, resource)
    ledger.read_state()
    ledger.read_log(case.state.position, until[0])
    uses = [_as_capacity_use(each, since) for each in ledger.uses]
    rivals = _rivals_from_uses(uses, until[1], resource)
    rivals.overtakers = {(each.job, ""): None for each in uses if each.is_later}
    flavors = flavors_at_admission(queued, until[0])
    rivals.releases = _releases_in(each for each in uses if not flavors or each.place in flavors)
    return rivals


def _as_capacity_use(use: QuotaUse, since: int) -> _CapacityUse:
    """Return the part of `use` after the time `since`. An earlier row of the story has what came before."""
    end = None if use.end is None else (use.end.position, use.end.at)
    if use.begin is None:
        return _CapacityUse(use.job, use.flavor, use.amount, since, is_later=False, end=end)
    return _CapacityUse(use.job, use.flavor, use.amount, use.begin.at, use.has_overtaken, end=end)


def _releases_in(uses: Iterable[_CapacityUse]) -> list[Release]:
    return [Release(*each.end, each.job, each.place, each.amount) for each in uses if each.end]


def _rivals_from_uses(uses: Iterable[_CapacityUse], end: int, resource: str) -> Rivals:
    """Sum capacity uses into Rivals. A use that has not ended counts until `end`."""
    by_job: dict[str, list[_CapacityUse]] = {}
    for each in uses:
        by_job.setdefault(each.job, []).append(each)
    rivals = Rivals(resource=resource)
    for job, job_uses in by_job.items():
        rivals.lengths[job] = _covered_duration(job_uses, end)
        rivals.usage[job] = sum(each.amount * each.length_until(end) for each in job_uses)
        earlier = {each.uid for each in job_uses if not each.is_later}
        rivals.overtakers |= {(job, each.uid): None for each in job_uses if each.uid not in earlier}
    return rivals


def _covered_duration(uses: Sequence[_CapacityUse], end: int) -> int:
    """Return the total length of the periods of use, counting overlaps once."""
    length = reached = 0
    for each in sorted(uses, key=lambda use: use.since):
        until = end if each.end is None else each.end[1]
        length += max(until - max(each.since, reached), 0)
        reached = max(reached, until)
    return length


def spare_quota(case: Case, resource: str) -> dict[str, int]:
    """Return by flavor how much of a resource's quota is left over when Kueue admits the job."""
    queued = queued_workload(case)
    spare: dict[str, int] = {}
    for grade in () if queued is None else queued.admission.grades:
        for need in (each for each in grade.resources if each.pair.resource == resource):
            left = need.free - need.request
            spare[grade.flavor] = min(left, spare.get(grade.flavor, left))
    return spare
