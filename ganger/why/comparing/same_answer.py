"""What "the same answer" means: the parts of an answer of `why` that a smaller cluster must keep."""

import traceback
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path

from ganger.counterfactuals.search_budget import SearchBudget
from ganger.domain.errors import GangerError
from ganger.domain.kube.phrase import Audience, Ref
from ganger.domain.kube.readable_amounts import format_amount_pair
from ganger.domain.kube.resources import CPU
from ganger.domain.kube.wording import count_noun
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.finding import Effect, Outlook
from ganger.interpreting.findings.shortage import Unit
from ganger.interpreting.workloads.gang_systems.labelled import PodLabelGangAdapter
from ganger.why.answer.conclusions import build_explanation
from ganger.why.answer.explanation import Explanation
from ganger.why.blame.search import blame_of
from ganger.why.case.case import Case
from ganger.why.case.scheduling_unit import SchedulingState
from ganger.why.checks.runner import findings_of
from ganger.why.comparing.obstacles import Obstacles, obstacles_of, rank_nodes
from ganger.why.outlook.stalled_in_the_way import with_stalled_jobs_in_the_way
from ganger.why.question import job_conclusions


@dataclass(frozen=True, kw_only=True)
class Answer:
    """What `why` says about a job. Equal answers have the same main cause; `is_same_as` asks for more."""

    outlook: str = ""
    code: str = ""
    resource: str = ""
    needed: int = 0
    shortfall: int = 0
    unit: Unit = field(default=Unit.AMOUNT, compare=False)
    failure: str = ""
    """Why there is no answer: the message of an error, or the type and place of a crash."""
    wording: tuple[object, ...] = field(default=(), compare=False)
    """The words of the causes and of the last stop, and the counts of the job's Pods."""
    problems: frozenset[str] = field(default=frozenset(), compare=False)
    """The codes and effects of all findings, and the objects that were not understood."""
    obstacles: Obstacles = field(default=Obstacles(), compare=False)
    node_ranks: Mapping[str, int] = field(default_factory=dict, compare=False)
    """The nodes that the answer is about. A low rank means that a node is likely to be needed."""
    waiting: Ref | None = field(default=None, compare=False)
    """A waiting Pod of the job, or else the job. None if the job needs another system, such as Kueue."""
    is_refused: bool = field(default=False, compare=False)
    """Whether ganger's scheduler refuses the job."""
    is_over: bool = field(default=False, compare=False)
    """Whether the job's wait is over, since the job has started or is deleted."""

    def __str__(self) -> str:
        shortage = self.resource and self._describe_shortage()
        return self.failure or ", ".join(filter(None, (self.outlook, self.code, shortage))) or "started"

    def _describe_shortage(self) -> str:
        if self.unit is Unit.PODS:
            return f"short of {self.resource} for {self.shortfall} of {count_noun(self.needed, 'Pod')}"
        if self.unit is Unit.NODES:
            return f"short of {self.resource} on {self.shortfall} of {count_noun(self.needed, 'needed node')}"
        scale = CPU if self.resource == "gpu" else self.resource  # KAI counts its `gpu` in thousandths, too
        shortfall, needed = format_amount_pair(scale, self.shortfall, self.needed)
        return f"short of {self.resource} by {shortfall} of {needed}"

    def is_same_as(self, original: Answer) -> bool:
        """Return True for the same main cause, each kind of obstacle that it names, and no new obstacle."""
        return self == original and self.obstacles.match(original.obstacles)

    def reads_like(self, other: Answer) -> bool:
        """Return True if this is the `other` answer in the same words, and with no further problem."""
        return self == other and self.wording == other.wording and self.problems <= other.problems


def answer_of(case: Case) -> Answer:
    """Ask `why`, without remedies. A crash is an answer, too; a GangerError is raised."""
    try:
        case = case.with_foreign_pods_queued()
        concluded = job_conclusions(case, None)
        explanation = build_explanation(concluded, Audience(case.ref.namespace))
    except GangerError:
        raise
    except Exception as error:  # noqa: BLE001 - the crash is what is reproduced
        return answer_of_crash(error)
    is_deleted = any(each.code == Code.CONTROLLER_DELETED for each in explanation.findings)
    is_over = bool(explanation.started) or is_deleted
    answer = Answer(outlook=explanation.outlook or "", wording=(explanation.job,), is_over=is_over)
    if not explanation.findings:
        return answer
    main = explanation.findings[0]
    answer = replace(
        answer,
        code=main.code,
        wording=tuple(_words_of(explanation)),
        problems=frozenset(f"{each.code} {each.status}" for each in explanation.findings),
        obstacles=obstacles_of(case, concluded),
        node_ranks=rank_nodes(concluded.findings),
        waiting=_pod_to_rerun(case),
        is_refused=case.unit is not None and case.unit.scheduling_state is SchedulingState.REFUSED,
    )
    if not (shortage := main.shortage):
        return answer
    shortfall = shortage.needed - shortage.room
    return replace(
        answer, resource=shortage.resource, needed=shortage.needed, shortfall=shortfall, unit=shortage.unit
    )


def _words_of(explanation: Explanation) -> Iterator[object]:
    yield explanation.job, explanation.object.kind
    main, *others = explanation.findings
    yield main.summary, main.clauses
    yield from (each.text for each in others if each.is_blocking)
    yield from (each.summary for each in others if each.status is Effect.WOULD_BLOCK)
    if explanation.stops and explanation.stop_summary:
        last = explanation.stops[-1]
        yield last.time, last.text, explanation.stop_summary.waits_after


def _pod_to_rerun(case: Case) -> Ref | None:
    if case.unit is None or not isinstance(case.unit.reported.gang_system, PodLabelGangAdapter | None):
        return None
    return next((Ref.parse(pod.subject) for pod in case.job.pending), case.ref)


def culprits_of(case: Case, answer: Answer) -> set[Ref]:
    """Return the objects that `why` names under "Changed". Some of them may no longer exist."""
    culprits = set[Ref]()
    if answer.outlook != Outlook.STUCK:
        return culprits
    case = case.with_foreign_pods_queued()
    budget = SearchBudget()
    with budget.catching_errors("changes to undo"):  # then `why` names no change either
        for change in blame_of(case, with_stalled_jobs_in_the_way(case, findings_of(case)), budget).changes:
            culprits.update(filter(None, (change.ref, change.last_run)))
            culprits.update(Ref.parse(f"Pod/{key}") for key in change.pods)
    return culprits


def answer_of_crash(error: Exception) -> Answer:
    """Identify a crash by its type and line. Its message may have counts or names of unrelated objects."""
    *_, (frame, line) = traceback.walk_tb(error.__traceback__)
    return Answer(failure=f"{type(error).__name__} in {Path(frame.f_code.co_filename).name}, line {line}")
