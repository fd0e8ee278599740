"""A job of a load, from its row in the report and the Pods that it had.

The row shows what the job is, when it was admitted, and when the Pods that it needs had nodes. The Pods that
it had by then are its *members*, which a run submits together. A Pod that came later either replaced a
member, or is one of the job's `later` Pods. A failed member runs until its successor ends. A
preempted member runs as long as its successor, since a run makes its own victims.
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from itertools import pairwise
from statistics import median_low
from typing import Final, NamedTuple

from msgspec.structs import replace

from ganger.domain import objects
from ganger.domain.kube.times import LATEST, SECOND
from ganger.interpreting.findings.stops import StopCause, StopSign
from ganger.interpreting.gpus.cards import filter_gpu_resources
from ganger.interpreting.workloads.jobs.pods_of_jobs import MAX_PODS
from ganger.interpreting.workloads.lives.members import members_of
from ganger.interpreting.workloads.lives.pod_life import PodLife
from ganger.interpreting.workloads.stops.merging import merge_signs
from ganger.plan.load import LoadGroup, LoadJob, LoadPods, TemplateIndex
from ganger.report.rows import JobRow

OMITTED_POD_FIELDS: Final = (
    "nodeName",
    "schedulerName",
    "schedulingGates",
    "schedulingGroup",
    "volumes",
    "workloadRef",
)
SEEN_LATE: Final = 5 * SECOND
"""The delay after its creationTimestamp (whole seconds) from which an object counts as found late."""
CLAIM_DEVICES: Final = "claim devices"
INCOMPLETE: Final = "never had all their Pods, or kept their gates"
TOO_LARGE: Final = f"requested more than {MAX_PODS:,} Pods that were not recorded"
"""Reasons why jobs are left out of a load."""
_DEFAULT_RUN_TIME_S: Final = 3600
_RETRY_DELAY_US: Final = 15 * 60 * SECOND
"""A replacement that comes later follows a pause, such as a suspension, rather than a Job's backoff."""


@dataclass(eq=False, slots=True)
class RecordedPod:
    """What a load needs of a Pod beside its `life`. `template` is None if the Pod cannot be simulated."""

    life: PodLife
    stored: objects.Pod
    template: int | None
    was_found: bool = False
    """Whether it already had a node when it was first seen."""
    daemon: str | None = None
    """Of a Pod that comes with a node: the key of its DaemonSet, or its own."""
    job: str | None = None
    """The id of its row."""
    groups: tuple[tuple[objects.Group, int], ...] = ()
    """From the root to its PodGroup, with their templates, as they were when it was bound or last waited."""
    leads_in: str | None = None
    """Of a leader: the topology key that its followers must share."""
    limit_s: int | None = None
    """The shortest of its deadlines, also of its Job and its Workload, which a run does not have."""
    ends: bool = True
    is_cut: bool = False
    """Whether an eviction from its queue ended it, so that its run time is not known."""

    @property
    def arrives_us(self) -> int:
        """When a run gets the Pod; LATEST if it has kept its gates."""
        at = self.life.bound if self.was_found else self.life.ungated
        return LATEST if at is None else at


class _Member(NamedTuple):
    """Recorded Pods that a run simulates as one Pod: the first, and its replacements."""

    pods: list[RecordedPod]
    works_from: int
    """Until then it has only waited on its node for the other members."""
    preempted: set[str]
    """The uids of the job's Pods that went down in a preemption."""

    @property
    def first(self) -> RecordedPod:
        return self.pods[0]

    @property
    def last_on_node(self) -> PodLife:
        """A replacement that never got a node adds no run time."""
        return next((pod for pod in reversed(self.pods) if pod.life.bound is not None), self.first).life

    def start_of(self, pod: RecordedPod) -> int | None:
        bound = pod.life.bound
        return bound if bound is None or pod.was_found else max(bound, self.works_from)

    def measured_run_time(self) -> int | None:
        """Return the time from its last new start to its end; None if the log lacks either."""
        start = self.start_of(self.first)
        for pod, replacement in pairwise(self.pods):
            if start is None or pod.life.uid in self.preempted:
                start = self.start_of(replacement)
        end = self.last_on_node.over
        is_unfinished = self.pods[-1].life.over is None or self.first.is_cut
        if start is None or end is None or is_unfinished:
            return None
        return max(end - start, 0)


class RecordedJobs:
    """Builds jobs to simulate from a log between `begin` and `end`. `pods` are all the jobs' Pods."""

    def __init__(self, pods: Iterable[RecordedPod], templates: TemplateIndex, begin: int, end: int) -> None:
        self._templates, self.begin, self._end = templates, begin, end
        self.has_estimates = False
        """Whether the run time of a built job had to be estimated."""
        times: dict[object, list[int]] = {}
        for pod in pods:
            life = pod.life
            if life.bound is not None and life.left is not None and not (pod.is_cut or life.is_victim):
                for like in _similar_pod_keys(pod):
                    times.setdefault(like, []).append(max(life.left - life.bound, 0))
        self._medians = {like: median_low(each) for like, each in times.items()}

    def build_job(self, row: JobRow, pods: Iterable[RecordedPod], works_from: int = 0) -> LoadJob | None:
        """Build a job to simulate from a report row; None if it never had enough ungated Pods.

        A Pod's time on its node before `works_from` is no run time.
        """
        pods = sorted((each for each in pods if each.arrives_us < LATEST), key=lambda each: each.arrives_us)
        if not pods:
            return None
        complete = max(_time_with_all_members(row, pods), self.begin)
        preempted = _ended_by_preemptions([each.life for each in pods])
        everyone = [_Member(each, works_from, preempted) for each in _pods_by_member(row, pods, complete)]
        members = [each for each in everyone if each.first.arrives_us <= complete]
        later = everyone[len(members) :]
        if len(members) < (row.needs if row.bound is None else 1):
            return None
        needs = self._needed_members(row, len(members))
        groups = _JobGroups(members, later)
        tried = _time_of_first_try(pods, row.needs, works_from)
        admitted = tried if row.admitted is None else row.admitted
        submitted = max(tried, admitted)
        waits_from = max(admitted, self.begin)  # no run can shorten the wait before the load begins
        job = LoadJob(
            name=f"{row.kind}/{row.namespace}/{row.name}",
            namespace=row.namespace,
            queue=row.queue,
            created_us=row.created,
            submitted_us=submitted,
            delay_us=max(submitted - waits_from, 0),
            pods=_merge_equal_pods(self._first_pods(members, groups, needs)),
            needs=needs,
            later=_merge_equal_pods(self._later_pods(later, groups, complete)),
            groups=groups.to_load_groups(),
        )
        return _with_recorded_wait(job, row, waits_from)

    def _needed_members(self, row: JobRow, members: int) -> int:
        had_nodes_before = row.bound is not None and row.bound < self.begin
        return 0 if had_nodes_before else min(row.needs, members)

    def _first_pods(self, members: Sequence[_Member], groups: _JobGroups, needs: int) -> Iterator[LoadPods]:
        # Too few found members could end before the others have nodes, and then a gang could never start.
        keeps_nodes = sum(each.first.was_found for each in members) >= needs
        for member in members:
            first = member.first
            pods = self._to_load_pods(member, groups.number_of(first))
            if keeps_nodes and first.was_found:
                pods = replace(pods, node=first.life.node, started_us=first.life.bound)
            yield pods

    def _later_pods(self, later: Iterable[_Member], groups: _JobGroups, complete: int) -> Iterator[LoadPods]:
        for member in later:
            pods = self._to_load_pods(member, groups.number_of(member.first))
            yield replace(pods, after_us=member.first.arrives_us - complete)

    def _to_load_pods(self, member: _Member, group: int | None) -> LoadPods:
        pod = member.first
        template = pod.template
        assert template is not None
        is_measured = pod.stored.run_us is None
        run_us = member.measured_run_time() if is_measured else pod.stored.run_us
        if (limit_s := pod.limit_s) is not None:
            if is_measured and run_us:
                # What it was seen to run is not cut short: that includes its stop, and its successors.
                limit_s = max(limit_s, run_us // SECOND + 1)
            template = self._templates.index_of_copy_with_deadline(template, limit_s)
        if run_us is None:
            run_us = self._estimate_run_time(member)
        return LoadPods(
            template, 1, run_us, group, is_measured=is_measured, had_node=pod.life.bound is not None
        )

    def _estimate_run_time(self, member: _Member) -> int | None:
        """Return the median run time of similar Pods, or more if it was seen; None if it never ends."""
        pod = member.first
        start = member.start_of(pod)
        if not pod.ends and (member.pods[-1].life.over is None or pod.is_cut):
            return None
        self.has_estimates = True
        known = (self._medians[each] for each in _similar_pod_keys(pod) if each in self._medians)
        usual = next(known, _DEFAULT_RUN_TIME_S * SECOND)
        return usual if start is None else max(usual, (member.last_on_node.over or self._end) - start)


class _JobGroups:
    """A job's groups. A later Pod is in a group only if that is a new gang: the members may have ended."""

    def __init__(self, members: Sequence[_Member], later: Sequence[_Member]) -> None:
        pods = [each.first for each in members if each.first.groups]
        roots = set(map(_root_of, pods))
        pods += (each.first for each in later if each.first.groups and _root_of(each.first) not in roots)
        self._grouped_pods = set(pods)
        self._groups: dict[str, tuple[objects.Group, int]] = {}
        for pod in pods:
            for group, template in pod.groups:
                self._groups.setdefault(group.subject, (group, template))
        self._numbers = {subject: number for number, subject in enumerate(self._groups)}

    def number_of(self, pod: RecordedPod) -> int | None:
        return self._numbers[pod.groups[-1][0].subject] if pod in self._grouped_pods else None

    def to_load_groups(self) -> tuple[LoadGroup, ...]:
        return tuple(
            LoadGroup(
                template, group.kind, self._numbers.get(f"{objects.COMPOSITE}/{group.parent_key}"), group.uid
            )
            for group, template in self._groups.values()
        )


def _root_of(pod: RecordedPod) -> str:
    return pod.groups[0][0].subject


def _time_with_all_members(row: JobRow, pods: Sequence[RecordedPod]) -> int:
    if row.bound is None:
        return pods[-1].arrives_us
    return max(row.bound, pods[: row.needs][-1].arrives_us)


def _time_of_first_try(pods: Sequence[RecordedPod], needs: int, works_from: int) -> int:
    """Return when a job had its Pods. Pods that are made only once another Pod works do not count."""
    first_bound = min((each.life.bound for each in pods if each.life.bound is not None), default=LATEST)
    arrivals = [each.arrives_us for each in pods[:needs]]
    return max((each for each in arrivals if each <= max(first_bound, works_from)), default=arrivals[0])


def _pods_by_member(row: JobRow, pods: Sequence[RecordedPod], complete: int) -> list[list[RecordedPod]]:
    """Return each Pod to simulate with the replacements that continue it, in the order of `pods`."""
    by_uid = {pod.life.uid: pod for pod in pods}
    by_first: dict[RecordedPod, list[RecordedPod]] = {}
    for lives in members_of(pod.life for pod in pods):
        member: list[RecordedPod] = []
        for life, replacement in zip(lives, [*lives[1:], None], strict=True):
            pod = by_uid[life.uid]
            if member and pod.arrives_us > complete and _runs_on_as(member[-1], pod):
                member.append(pod)
            elif not _was_abandoned_before_start(pod, complete, row, replacement):
                member = by_first[pod] = [pod]
    return [by_first[pod] for pod in pods if pod in by_first]


def _was_abandoned_before_start(
    pod: RecordedPod, complete: int, row: JobRow, replacement: PodLife | None
) -> bool:
    life = pod.life
    if life.over is None or life.has_succeeded:
        return False
    if replacement is not None:
        return min(life.over, replacement.created) <= complete and life.created < complete
    was_surplus = life.bound is None and row.bound is not None
    return not pod.is_cut and (life.over < complete or was_surplus)


def _ended_by_preemptions(lives: Sequence[PodLife]) -> set[str]:
    """Return the uids of a job's victims, and of the Pods that went down in the same stops."""
    victims = {life.uid for life in lives if life.is_victim}
    if not victims:
        return victims
    stops = merge_signs(map(_with_sign_of_preemption, lives)).stops
    return victims.union(*(stop.ended_uids for stop in stops))


def _with_sign_of_preemption(life: PodLife) -> PodLife:
    """Give a victim its sign. A load is read without the signs of stops, which take time."""
    if life.preempted is None:
        return life
    return replace(life, signs=(StopSign(at=life.preempted, cause=StopCause.PREEMPTED_BY_SCHEDULER),))


def _runs_on_as(pod: RecordedPod, replacement: RecordedPod) -> bool:
    """Return whether a run has one Pod for both. A pause, or another size, is part of the load."""
    if pod.life.group != replacement.life.group:
        return False
    if pod.groups or pod.life.is_victim:
        return True
    is_retry = replacement.life.created - (pod.life.over or LATEST) <= _RETRY_DELAY_US
    return is_retry and pod.stored.spec.shape.requests == replacement.stored.spec.shape.requests


def _with_recorded_wait(job: LoadJob, row: JobRow, waits_from: int) -> LoadJob:
    if job.is_already_running:
        return job
    if row.bound is not None:
        return replace(job, waited_us=max(row.bound - waits_from, 0))
    if (ended := row.lifecycle.ended) is not None:
        return replace(job, deleted_after_us=max(ended - job.submitted_us, 0))
    return job


def _similar_pod_keys(pod: RecordedPod) -> tuple[object, ...]:
    """Return keys for similar Pods, the closest first: same shape, same GPU requests, any Pod."""
    shape = pod.stored.spec.shape
    return shape, filter_gpu_resources(shape.requests), None


def _merge_equal_pods(pods: Iterable[LoadPods]) -> tuple[LoadPods, ...]:
    return tuple(replace(each, count=count) for each, count in Counter(pods).items())
