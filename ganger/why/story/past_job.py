"""Looks up the past of a story: the causes at its moments, and the rivals of its waits."""

from collections.abc import Hashable
from typing import Final

from ganger.domain.findings.finding import Finding, Stage
from ganger.domain.findings.phrase import Ref
from ganger.domain.kube.kinds import POD_GROUP, WORKLOAD, known_kind
from ganger.domain.log import events as ev
from ganger.domain.state.objects import Group, Pod
from ganger.domain.state.state import State
from ganger.domain.workloads.read_scope import is_list
from ganger.history.group_titles import GroupTitles
from ganger.history.lives import Life
from ganger.store.chain import StoredEvent
from ganger.why.case.case import SCHEDULED_KINDS, Case
from ganger.why.checks.runner import findings_of
from ganger.why.story.excerpt import Excerpt
from ganger.why.story.rivals import MOST_FOLLOWED, Rivals, rivals_in_kueue, rivals_on_nodes
from ganger.why.story.runs import Run, runs_of
from ganger.why.story.steps import Step, Unrefused, steps_of
from ganger.worker.object_views import record_of

MOST_MOMENTS: Final = 25
"""Moments of a life at which causes are looked up, and waits of an item whose rivals are."""

_FOLLOWERS: Final = {Stage.QUEUE: rivals_in_kueue, Stage.SCHEDULING: rivals_on_nodes}


class PastJob:
    """The job of an excerpt at past moments. One State moves forward through them."""

    def __init__(self, excerpt: Excerpt) -> None:
        self.excerpt, cluster = excerpt, excerpt.cluster
        self._only_moment = cluster.state.position if cluster.is_observed and is_list(cluster.state) else None
        self.titles, self.first_state = GroupTitles(cluster), cluster.log.begins_after()
        self._state: State | None = None
        self._findings: dict[int, list[Finding]] = {}
        self._causes: dict[Hashable, Finding | None] = {}
        self._moments: set[int] = set()
        self._steps: dict[int, tuple[list[Run], list[Step]]] = {}

    def steps_of(self, life: Life, after: int) -> tuple[list[Run], list[Step]]:
        """Return the runs and the steps of `life` after a position."""
        excerpt, events = self.excerpt, [each for each in life.events if each.position > after]
        if not events:
            return [], []
        if events[0].position not in self._steps:
            self._causes, self._moments, kind = {}, set(), excerpt.ref.kind
            runs = runs_of(excerpt.cluster, events, excerpt.ref.subject)
            if known_kind(kind) is None or kind in (*SCHEDULED_KINDS, WORKLOAD.name):
                is_cut = (
                    excerpt.last == events[-1].position and excerpt.last < excerpt.cluster.log.head().position
                )
                steps = steps_of(runs, self, life.deletion, is_cut=is_cut)
            else:
                steps = [Step(None, [run]) for run in runs]
            self._steps[events[0].position] = runs, steps
        return self._steps[events[0].position]

    def case_at(self, position: int) -> Case | None:
        """None if the log was pruned beyond it, or the object is not there. The next call changes it.

        For a PodGroup that does not exist yet, it is the case of a Pod that waits for it.
        """
        cluster, ref, state = self.excerpt.cluster, self.excerpt.ref, self._state
        position = self._only_moment or position
        if position < self.first_state:
            return None
        if state is None or state.position > position:
            state = self._state = cluster.state_at(position)
        else:
            state = self._state = cluster.advance_state(state, position)
        if known_kind(ref.kind) is None or isinstance(record_of(state, ref.kind, ref.key), Pod | Group):
            return Case(cluster, state, state.at, ref).for_its_scheduler()
        members = state.members_of(ref.key).pending if ref.kind == POD_GROUP.name else ()
        return next((Case(cluster, state, state.at, Ref.of(f"Pod/{each}")) for each in members), None)

    def findings_at(self, position: int) -> list[Finding]:
        position = self._only_moment or position
        if position not in self._findings:
            case = self.case_at(position)
            self._findings[position] = [] if case is None else findings_of(case)
        return self._findings[position]

    def cause_at(self, position: int) -> Finding | None:
        self._moments.add(self._only_moment or position)
        return cause_in(self.findings_at(position)) if len(self._moments) <= MOST_MOMENTS else None

    def cause_of(self, run: Run) -> Finding | None:
        """What blocks the job at `run`. A cause that blocks is taken to stay while the same is said again."""
        known = self._causes.get(run.likeness)
        if not (known and known.needs_change) and len(self._moments) < MOST_MOMENTS:
            known = self._causes[run.likeness] = self.cause_at(run.settled)
        return known

    def findings_in(self, position: int, end: StoredEvent | None) -> list[Finding]:
        """Return the findings at the first moment from `position` until `end` that is not pruned."""
        is_kept = end is None or end.position > self.first_state
        return self.findings_at(max(position, self.first_state) if is_kept else position)

    def middle_of(self, wait: Unrefused) -> int:
        """Return the position in the middle of `wait`, or the last one if it goes on.

        The history of a Pod lacks the other members, which can be created just after it.
        """
        if wait.end is None:
            return self.excerpt.last
        middle = self.excerpt.cluster.log.position_at((wait.since.at + wait.end.at) // 2)
        return min(max(middle, wait.since.position), wait.end.position - 1)

    def findings_of(self, step: Step) -> list[Finding]:
        """Those at its beginning, or soon after: a program can say what was true a moment ago."""
        for run in step.runs[:3]:
            cause = cause_in(found := self.findings_at(run.settled))
            if cause and (cause.code, cause.resource) == step.key:
                return found
        return self.findings_in(step.runs[0].settled, step.end if step.stage else step.first)

    def lacks_beginning(self, wait: Step) -> bool:
        """Whether `wait` may have begun before the log or the excerpt does."""
        first = wait.runs[0].payloads[0]
        is_continued = isinstance(first, ev.GroupAttempted) and first.number > 1
        is_first = any(steps[0] is wait for _, steps in self._steps.values() if steps)
        return wait.first.position <= self.first_state or (is_continued and is_first)

    def rivals_in(self, wait: Step) -> Rivals:
        until = (self.excerpt.last, self.excerpt.end_time)
        until = until if wait.end is None else (wait.end.position - 1, wait.end.at)
        begin = min(max(wait.runs[0].settled, until[0] - MOST_FOLLOWED, self.first_state), until[0])
        if wait.stage not in _FOLLOWERS or (case := self.case_at(begin)) is None:
            return Rivals()
        is_cut_off = begin > wait.runs[0].settled
        until = (max(until[0], case.state.position), until[1])
        rivals = _FOLLOWERS[wait.stage](case, case.state.at if is_cut_off else wait.first.at, until)
        rivals.is_cut_off |= is_cut_off or self.lacks_beginning(wait)
        return rivals


def cause_in(findings: list[Finding]) -> Finding | None:
    return next((each for each in findings if each.is_blocking), None)
