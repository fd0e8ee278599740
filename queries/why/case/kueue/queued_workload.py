"""The Workload of a job, and what the model of Kueue decides about it. All its checks share it."""

from collections.abc import Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import Any, Final

from msgspec.structs import replace

from ganger.domain.findings.finding import Quoted
from ganger.domain.findings.phrase import MOST_SHOWN, Phrase, Ref, few_of
from ganger.domain.kube.node_facts import NodeFacts
from ganger.domain.kube.times import SECOND, parse_rfc3339
from ganger.domain.quota.admission import admit
from ganger.domain.quota.answers import Admission, FlavorGrade, Grade, QueueStop, ResourceGrade, Settlement
from ganger.domain.quota.objects import ClusterQueue, KueueWorkload, QuotaObjects
from ganger.domain.quota.settle import settle
from ganger.domain.quota.stops import queue_of
from ganger.domain.quota.tree import QuotaTree
from ganger.domain.state.objects import Group, Pod
from ganger.live.jobs.makers import Makers
from ganger.live.jobs.reader import JobPart
from ganger.live.jobs.viewing import view_of
from ganger.live.observing.memberships import also_called
from ganger.live.queues.kueue.job_workloads import workload_of
from ganger.live.queues.kueue.reading import kueue_reading, quota_objects
from ganger.live.queues.kueue.topology import TopologyRoom
from ganger.live.read_kinds.kueue import KUEUE_WORKLOAD, WORKLOAD_PRIORITY_CLASS
from ganger.live.read_kinds.objects import object_of
from ganger.queries.lookup.jobs import job_of
from ganger.queries.why.case.case import SCHEDULED_KINDS, Case
from ganger.queries.why.case.kueue.stored import condition_of, needs_no_room, stored_workload

_RETRY_US: Final = 11 * SECOND
"""Kueue requeues Workloads after 1 s, or 10 s with a feature gate. Source: 0.19, requeueBatchPeriod."""


@dataclass(frozen=True)
class QueuedWorkload:
    """`workload` among `objects`. It is the one that Kueue would make if the job has none yet."""

    case: Case
    objects: QuotaObjects
    workload: KueueWorkload
    stops: tuple[QueueStop, ...]
    """Those that the model cannot see in `objects`."""

    @cached_property
    def room(self) -> TopologyRoom:
        return TopologyRoom(self.case.state)

    @cached_property
    def tree(self) -> QuotaTree:
        return QuotaTree(self.objects)

    @cached_property
    def admission(self) -> Admission:
        found = self._admit(self.workload)
        if not self.stops or (self.workload.reservation and found.outcome == "admitted"):
            return found
        stops = (*self.stops, *found.stops)
        is_open = all(each.cannot_tell for each in stops)
        return Admission(
            outcome="unknown" if is_open else "waits", cluster_queue=found.cluster_queue, stops=stops
        )

    @cached_property
    def with_own(self) -> QuotaObjects:
        """`objects` with `workload` in place of the stored Workload."""
        return replace(self.objects, workloads={**self.objects.workloads, self.workload.key: self.workload})

    @cached_property
    def settlement(self) -> Settlement:
        """What Kueue would do now with all Workloads."""
        return settle(self.with_own, self.room.fits)

    def would_pass(self, **changed: Any) -> bool:
        """Whether the Workload would get quota with these fields."""
        if not self.wants_remedies:
            return False
        return self._admit(replace(self.workload, **changed)).outcome in ("admitted", "preempts")

    def _admit(self, workload: KueueWorkload) -> Admission:
        return admit(self.objects, workload, self.room.fits, tree=self.tree)

    @property
    def wants_remedies(self) -> bool:
        return self.case.level > 0 and self.case.shared is None

    @property
    def queue(self) -> ClusterQueue | None:
        return self.objects.cluster_queues.get(self.admission.cluster_queue or "")

    @property
    def manifest(self) -> dict[str, Any] | None:
        return stored_workload(self.case)

    @property
    def top(self) -> JobPart | None:
        """The object that its user edits, if that was read."""
        parts = self.case.job.parts
        return parts[0] if parts and parts[0].manifest is not None and parts[0].declared else None

    @property
    def has_reservation(self) -> bool:
        """Whether it holds quota, and keeps it."""
        return (
            self.workload.reservation is not None
            and self.admission.outcome == "admitted"
            and not self.workload.evicted
        )

    @property
    def explains_hold(self) -> bool:
        """Whether the checks of the model have the say, and not Kueue's message."""
        if self.has_reservation:
            return bool(self.admission.checks) and self.condition("Admitted").get("status") != "True"
        original = self.case.original and self.case.original.once(read_workload)
        return self.admission.outcome != "unknown" and not (original or self).is_disputed

    @property
    def is_disputed(self) -> bool:
        """Whether the model gives it quota which Kueue has refused. Then no change can be tested."""
        found = self.admission
        if found.outcome not in ("admitted", "preempts") or self.said is None or self.workload.evicted:
            return False
        is_preempting = any(self.objects.workloads[each.workload].evicted for each in found.victims)
        return not (is_preempting or self.awaits_retry)

    @cached_property
    def awaits_retry(self) -> bool:
        """Whether quota of its cohort was given back so recently that Kueue may not have tried it again."""
        if self.queue is None or (said := self.said) is None:
            return False
        since = max(said.since, self.case.now - _RETRY_US) // SECOND * SECOND
        for key, other in self.objects.workloads.items():
            if (other.finished or other.evicted) and self.shares_quota_with(other):
                manifest = object_of(self.case.state, KUEUE_WORKLOAD, key) or {}
                ended = condition_of(manifest, "Finished" if other.finished else "QuotaReserved")
                if "lastTransitionTime" in ended and self._time_of(ended) >= since:
                    return True
        return False

    def shares_quota_with(self, other: KueueWorkload) -> bool:
        """Whether `other` is in the same ClusterQueue, or in the same tree of cohorts."""
        own, theirs = self.queue, queue_of(self.objects, other)
        return bool(own and theirs and self.tree.path(own.node)[-1] == self.tree.path(theirs.node)[-1])

    def nodes_of(self, flavor: str) -> list[NodeFacts]:
        """The nodes with the nodeLabels of `flavor`."""
        nodes, known = self.case.state.nodes, self.objects.flavors.get(flavor)
        labels = {} if known is None else known.node_labels
        return [each for each in map(nodes.facts, nodes.names()) if labels.items() <= each.labels.items()]

    @property
    def is_waiting(self) -> bool:
        """Whether the real Kueue has this Workload, with these objects."""
        return self.manifest is not None and self.case.forked_at is None

    def condition(self, name: str) -> dict[str, Any]:
        return condition_of(self.manifest or {}, name)

    @property
    def said(self) -> Quoted | None:
        """Why Kueue gives it no quota, or which admission check is not ready."""
        if not self.is_waiting:
            return None
        unit = self.case.unit
        if unit is not None and unit.reported.holder is not None and not self.workload.replaces:
            return unit.reported.said
        refusal = self.condition("QuotaReserved")
        if refusal.get("status") != "False" or not refusal.get("message"):
            return None
        at = self._time_of(refusal)
        return Quoted(
            by="kueue", reason=refusal.get("reason", ""), message=refusal["message"], since=at, last=at
        )

    def said_by_check(self, name: str) -> Quoted | None:
        """The message of the controller of an admission check."""
        for each in ((self.manifest or {}).get("status") or {}).get("admissionChecks") or ():
            if self.is_waiting and each.get("name") == name and each.get("message"):
                at = self._time_of(each)
                by, state = f"AdmissionCheck {name}", each.get("state", "")
                return Quoted(by=by, reason=state, message=each["message"], since=at, last=at)
        return None

    def _time_of(self, entry: dict[str, Any]) -> int:
        return parse_rfc3339(entry["lastTransitionTime"]) if "lastTransitionTime" in entry else self.case.now

    @cached_property
    def priority_classes(self) -> list[tuple[str, int]]:
        """The WorkloadPriorityClasses, the lowest first."""
        found = (
            (each["metadata"]["name"], each.get("value", 0))
            for each in self.case.objects(WORKLOAD_PRIORITY_CLASS)
        )
        return sorted(found, key=lambda each: each[1])

    @cached_property
    def failed_grades(self) -> list[FlavorGrade]:
        """All flavors that were tried for the first pod set and resource group that gets none."""
        groups = self.queue.groups if self.queue else ()
        group_of = {flavor: index for index, each in enumerate(groups) for flavor in each.flavors}
        searches: dict[tuple[str, int | None], list[FlavorGrade]] = {}
        for each in self.admission.grades:
            searches.setdefault((each.pod_set, group_of.get(each.flavor)), []).append(each)
        # Each pair alone may have victims, although all together have none.
        for enough in (Grade.PREEMPTS, Grade.FITS) if self.admission.protected else (Grade.PREEMPTS,):
            for tried in searches.values():
                if not any(each.chosen and each.grade >= enough for each in tried):
                    return tried
        return []

    # Other Workloads

    @cached_property
    def siblings(self) -> list[KueueWorkload]:
        """The other Workloads of its job that wait: a LeaderWorkerSet has one for each group."""
        uid = self.top and self.top.uid
        own = (each.workload for each in kueue_reading(self.case.state).stored.values() if uid in each.owners)
        return [
            each for each in own if each.key != self.workload.key and not (each.reservation or each.finished)
        ]

    def holders(self, short: ResourceGrade) -> list[KueueWorkload]:
        """Those in its own queue, and in queues that borrow under the same limit. The largest come first."""
        assert self.queue is not None
        tree, own, pair = self.tree, self.queue.node, short.pair
        queues = tree.queues(short.limit.node if short.limit else own)
        near = [each for each in queues if each == own or tree.borrowed(each, pair)]
        found = [one for each in near for one in tree.holders(each, pair)]
        found = found or [one for each in queues for one in tree.holders(each, pair)]
        others = (each for each in found if each.key not in (self.workload.key, self.workload.replaces))
        return sorted(others, key=lambda each: -each.reservation.usage[pair] if each.reservation else 0)

    @property
    def victims(self) -> list[Ref]:
        """The jobs that it would preempt."""
        return [self.job_of(each.workload) for each in self.admission.victims]

    def job_of(self, key: str) -> Ref:
        """The job of a Workload, or else the Workload."""
        group = self._group_of(key)
        ref = None if group is None else job_of(self.case.cluster, self.case.state, group)
        return (
            Ref.of(f"{KUEUE_WORKLOAD.kind.name}/{key}") if ref is None or ref.kind in SCHEDULED_KINDS else ref
        )

    def few_jobs(self, keys: Sequence[str]) -> Phrase:
        """The jobs of the first few Workloads, and how many more there are. Only these are looked up."""
        return few_of((self.job_of(key),) if n < MOST_SHOWN else () for n, key in enumerate(keys))

    def pods_of(self, key: str) -> tuple[Pod, ...]:
        if (group := self._group_of(key)) is None:
            return ()
        case = self.case
        makers = Makers.of(case.cluster, case.manifests_at, case.forked_at)
        return view_of(case.state, case.manifests_at, job_of(case.cluster, case.state, group), makers).pods

    def _group_of(self, key: str) -> Group | None:
        groups = self.case.state.groups
        group = groups.get(also_called(key, "Kueue")) or groups.get(key)
        return group if group is not None and group.foreign else None


def read_workload(case: Case) -> QueuedWorkload | None:
    found = workload_of(case.state, case.job)
    if found is None or found.workload.finished or needs_no_room(case):
        return None
    facts = case.job.parts[0].facts if case.job.parts else None
    if facts is not None and facts.has_ended:
        return None
    return QueuedWorkload(case, quota_objects(case.state, case.now), found.workload, found.stops)
