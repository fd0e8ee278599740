"""A job of a load, from its row in the report and the Pods that it had.

The row shows what the job is, when it was admitted, and when the Pods that it needs had nodes. The Pods that
it had by then are its *members*, which a run submits together. A Pod that came later either replaced a
member, or is one of the job's `later` Pods. A failed member of a gang runs until its successor ends. A
preempted member runs as long as its successor, since a run makes its own victims.
"""

from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass
from heapq import heappop, heappush
from statistics import median_low
from typing import Final

from msgspec.structs import replace

from ganger.domain.gpus.cards import filter_gpu_resources
from ganger.domain.kube.times import LATEST, SECOND
from ganger.domain.state import objects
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
"""The delay after its creationTimestamp (whole seconds) from which a Pod counts as found late by a list."""
_DEFAULT_RUN_TIME_S: Final = 3600


@dataclass(eq=False, slots=True)
class ObservedPodLife:
    """The lifetime of one recorded Pod. `template` is None if the Pod cannot be simulated.

    `ready_us` is when it first existed without scheduling gates, or its start time if it already had a node
    when first seen (`was_found`). `group` stays set when a terminating Pod leaves its gang. For a leader Pod,
    `leads_in` is the topology key that its followers must share.
    """

    pod: objects.Pod
    template: int | None
    daemon: str | None
    """Of a Pod that comes with a node: the key of its DaemonSet, or its own."""
    was_found: bool
    ready_us: int = LATEST
    bound_us: int | None = None
    leaves_us: int = LATEST
    """When it began to terminate, or ended."""
    ended_us: int | None = None
    has_succeeded: bool = False
    was_preempted: bool = False
    job: str | None = None
    """The id of its row."""
    group: str | None = None
    groups: tuple[tuple[objects.Group, int], ...] = ()
    """From the root to its PodGroup, with their templates, as they were when it was bound or last waited."""
    leads_in: str | None = None
    limit_s: int | None = None
    """The shortest of its deadlines, also of its Job and its Workload, which a run does not have."""
    ends: bool = True
    is_cut: bool = False
    """Whether an eviction from its queue ended it, so that its run time is not known."""

    @property
    def is_cut_short(self) -> bool:
        return self.is_cut or self.was_preempted


class RecordedJobs:
    """Builds jobs to simulate from a log between `begin` and `end`. `lives` are all the jobs' Pods."""

    def __init__(
        self, lives: Iterable[ObservedPodLife], templates: TemplateIndex, begin: int, end: int
    ) -> None:
        self._templates, self.begin, self._end = templates, begin, end
        self.has_estimates = False
        """Whether the run time of a built job had to be estimated."""
        times: dict[object, list[int]] = {}
        for life in lives:
            if life.bound_us is not None and life.ended_us is not None and not life.is_cut_short:
                for like in _similar_pod_keys(life):
                    times.setdefault(like, []).append(life.ended_us - life.bound_us)
        self._medians = {like: median_low(each) for like, each in times.items()}

    def build_job(self, row: JobRow, lives: list[ObservedPodLife]) -> LoadJob | None:
        """Build a job to simulate from a report row; None if it never had enough ungated Pods."""
        begin, needs = self.begin, row.needs
        lives = sorted((each for each in lives if each.ready_us < LATEST), key=lambda each: each.ready_us)
        if not lives:
            return None
        # 1. When it could first be tried. Pods that are made only once another has its node do not count.
        first_bound = min((each.bound_us for each in lives if each.bound_us is not None), default=LATEST)
        first = [each.ready_us for each in lives[:needs]]
        tried = max((each for each in first if each <= first_bound), default=first[0])
        admitted = tried if row.admitted is None else row.admitted
        submitted = max(tried, admitted)

        # 2. Its members. Pods that failed or were deleted before it had its nodes have been replaced.
        complete = max(lives[-1].ready_us if row.bound is None else row.bound, first[-1], begin)
        lives = [each for each in lives if not _was_abandoned_before_start(each, complete, row)]
        members = [each for each in lives if each.ready_us <= complete]
        if len(members) < (needs if row.bound is None else 1):
            return None
        later = _drop_replacement_pods(members, lives[len(members) :])
        needs = 0 if row.bound is not None and row.bound < begin else min(needs, len(members))
        if sum(each.was_found for each in members) < needs:
            for life in members:  # if these ended before the others had nodes, a gang could never start
                life.was_found = False

        # 3. Its groups. A later Pod is in one only if that is a new gang: the members may have ended.
        groups: dict[str, tuple[objects.Group, int]] = {}
        roots = {each.groups[0][0].subject for each in members if each.groups}
        for life in later:
            if life.groups and life.groups[0][0].subject in roots:
                life.groups = ()
        for group, template in (each for life in (*members, *later) for each in life.groups):
            groups.setdefault(group.subject, (group, template))
        numbers = {subject: number for number, subject in enumerate(groups)}

        waits_from = max(admitted, begin)  # no run can shorten the wait before the load begins
        job = LoadJob(
            name=f"{row.kind}/{row.namespace}/{row.name}",
            namespace=row.namespace,
            queue=row.queue,
            created_us=row.created,
            submitted_us=submitted,
            delay_us=max(submitted - waits_from, 0),
            pods=_merge_equal_pods(self._to_load_pods(each, numbers, 0) for each in members),
            needs=needs,
            later=_merge_equal_pods(
                self._to_load_pods(each, numbers, each.ready_us - complete) for each in later
            ),
            groups=tuple(
                LoadGroup(
                    template, group.kind, numbers.get(f"{objects.COMPOSITE}/{group.parent_key}"), group.uid
                )
                for group, template in groups.values()
            ),
        )
        if job.is_already_running:
            return job
        if row.bound is None:
            return job if row.ended is None else replace(job, deleted_after_us=max(row.ended - submitted, 0))
        return replace(job, waited_us=max(row.bound - waits_from, 0))

    def _to_load_pods(self, life: ObservedPodLife, numbers: dict[str, int], after_us: int) -> LoadPods:
        template, run_us, is_measured = life.template, self._estimate_run_time(life), life.pod.run_us is None
        assert template is not None
        if (limit_s := life.limit_s) is not None:
            if is_measured and life.bound_us and life.ended_us and run_us and not life.is_cut:
                # What it was seen to run is not cut short: that includes its stop, and its successors.
                limit_s = max(limit_s, run_us // SECOND + 1)
            template = self._templates.index_of_copy_with_deadline(template, limit_s)
        group = numbers[life.groups[-1][0].subject] if life.groups else None
        node, since = (life.pod.node, life.bound_us) if life.was_found and not after_us else (None, None)
        return LoadPods(
            template, 1, run_us, group, node, since, is_measured, after_us, life.bound_us is not None
        )

    def _estimate_run_time(self, life: ObservedPodLife) -> int | None:
        """Return a Pod's run time in µs (if unknown, the median of similar Pods); None if it never ends."""
        if life.pod.run_us is not None:
            return life.pod.run_us
        if life.bound_us is not None and life.ended_us is not None and not life.is_cut:
            return life.ended_us - life.bound_us
        if not life.ends and (life.ended_us is None or life.is_cut):
            return None
        self.has_estimates = True
        known = (self._medians[each] for each in _similar_pod_keys(life) if each in self._medians)
        usual = next(known, _DEFAULT_RUN_TIME_S * SECOND)
        return max(usual, 0 if life.bound_us is None else (life.ended_us or self._end) - life.bound_us)


def _similar_pod_keys(life: ObservedPodLife) -> tuple[object, ...]:
    """Return keys for similar Pods, the closest first: same shape, same GPU requests, any Pod."""
    shape = life.pod.spec.shape
    return shape, filter_gpu_resources(shape.requests), None


def _was_abandoned_before_start(life: ObservedPodLife, complete: int, row: JobRow) -> bool:
    if life.ended_us is None or life.has_succeeded or life.is_cut:
        return False
    return life.ended_us < complete or (life.bound_us is None and row.bound is not None)


def _drop_replacement_pods(
    members: list[ObservedPodLife], later: list[ObservedPodLife]
) -> list[ObservedPodLife]:
    """Return the Pods in `later`, minus those that replace a preempted or ended Pod in `members`.

    Updates each replaced Pod with the end time, or the run time, of its replacement.
    """
    leaving: dict[str | None, list[tuple[int, int]]] = {}
    for number, member in enumerate(members):
        if member.groups or member.was_preempted:
            heappush(leaving.setdefault(member.group, []), (member.leaves_us, number))
    others = []
    for life in later:
        if not (places := leaving.get(life.group)) or places[0][0] > life.ready_us:
            others.append(life)
            continue
        member = members[number := heappop(places)[1]]
        if member.was_preempted and member.bound_us is not None:
            ran_us = None if life.bound_us is None or life.ended_us is None else life.ended_us - life.bound_us
            member.ended_us = None if ran_us is None else member.bound_us + ran_us
        else:
            member.ended_us = life.ended_us
        member.was_preempted = life.was_preempted
        if member.groups or member.was_preempted:
            heappush(places, (life.leaves_us, number))
    return others


def _merge_equal_pods(pods: Iterable[LoadPods]) -> tuple[LoadPods, ...]:
    return tuple(replace(each, count=count) for each, count in Counter(pods).items())
