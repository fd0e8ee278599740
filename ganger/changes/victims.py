"""The jobs that were hurt, and the limits of the search for them."""

from collections import defaultdict
from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from typing import Final, NamedTuple

from ganger.audit.periods.job_needs import JobNeeds
from ganger.changes.items import JobHarm
from ganger.counterfactuals.search_budget import BudgetExhausted, SearchBudget
from ganger.domain.events import NotWatched
from ganger.domain.events.envelope import canonical_json
from ganger.domain.kube.phrase import Phrase, Ref, as_logged
from ganger.domain.kube.times import LATEST
from ganger.domain.kube.wording import first_few
from ganger.domain.objects import Group, Pod
from ganger.history.times.moments import Moment
from ganger.interpreting.describing.hints import Hint, Note
from ganger.interpreting.findings.changes import Blame, Change, Operation
from ganger.interpreting.findings.finding import Remedy
from ganger.why.case.case import Case
from ganger.why.waiting.failed_checks import CheckGuard

type OnProgress = Callable[[str, int, int], None]
"""Takes what is being examined, the number that is done, and the total; 0 if it is not known."""

_MOST_NOTES: Final = 2


class Victim(NamedTuple):
    """A job that was hurt, and the `operations` that are to blame, if any."""

    job: Ref
    harm: JobHarm
    at: Moment
    cause: Phrase
    operations: tuple[Operation, ...]
    first_remedy: Callable[[SearchBudget], Remedy | None] | None = None
    detail: Phrase = ()
    untested: Blame | None = None
    """The blame, if no trial has tested it. Its changes are only suspects unless they are in `operations`."""
    unrecorded_kinds: Sequence[str] = ()
    contributors: Sequence[Change] = ()
    joint_harm: JobHarm | None = None
    """For the harm `CONTRIBUTED`: the harm for which `operations` are blamed."""

    @property
    def suspects(self) -> Blame:
        return Blame() if self.untested is None or self.operations else self.untested


class UndecidedJob(NamedTuple):
    """A job of which ganger cannot tell whether it could start at the time `at`."""

    job: Ref
    at: int
    needs: JobNeeds

    def may_be_hurt_by(self, operation: Operation) -> bool:
        in_effect = (each for each in operation.changes if each.at <= self.at < (each.taken_back or LATEST))
        return any(map(self.needs.is_concerned_by, in_effect))


def needs_of_job(case: Case) -> JobNeeds:
    """Return the needs of a job at any stage. They name no shapes, since other Pods may still be created."""
    job = case.job
    records: tuple[Group | Pod, ...] = (*job.groups, *{pod.spec.shape: pod for pod in job.pods}.values())
    own = [*case.manifests_at([each.manifest for each in records]).values()]
    own += (part.manifest for part in job.parts if part.manifest)
    rules = canonical_json(own), case.cached_for_all_jobs(_cluster_wide_objects)
    return JobNeeds(case.ref.namespace, rules, has_claims=case.state.has_claims(job.pods))


def _cluster_wide_objects(case: Case) -> bytes:
    kinds = case.state.read_objects.values()
    return canonical_json([each.manifest for kind in kinds for key, each in kind.items() if "/" not in key])


class HarmSearch:
    """What the parts of one search share: the reader, the deadline, and the list of what is unexamined."""

    def __init__(
        self,
        sees: Callable[[str], bool],
        is_late: Callable[[], bool],
        on_progress: OnProgress,
        real_subject: Callable[[str], str] = as_logged,
    ) -> None:
        self.sees = sees
        self.real_subject = real_subject
        self.is_late = is_late
        self.on_progress = on_progress
        self.sentences: list[str] = []
        self.undecided: list[UndecidedJob] = []
        self.undecided_earlier: list[UndecidedJob] = []
        self.refusing_namespaces: set[str] = set()
        self.admission_doubts: dict[Hashable, str] = {}
        """By the identity of a change: a sentence about the next runs on which its effect is not known."""
        self.gaps_of_pods: Sequence[NotWatched] = ()
        self.was_cut_short = False
        self.unrepeated_preemptions: dict[str, None] = {}
        self.ended_waits: dict[str, None] = {}
        self._late_parts: list[str] = []
        self._jobs_by_reason: defaultdict[str, dict[str, None]] = defaultdict(dict)

    def new_budget(self) -> SearchBudget:
        return SearchBudget(stop=self.is_late, finds_contributors=True)

    def until_deadline[T](self, what: str, items: Sequence[T]) -> Iterator[T]:
        """Yield `items` while there is time, and report the progress. `what` names them in the plural."""
        for done, item in enumerate(items):
            if self.is_late():
                self.note_late(f"{len(items) - done} of {len(items)} {what}" if done else f"the {what}")
                return
            self.on_progress(what, done, len(items))
            yield item

    def note_late(self, part: str) -> None:
        self._late_parts.append(part)

    def note_doubts(self, job: Ref, reasons: Iterable[str]) -> None:
        for reason in reasons:
            self._jobs_by_reason[reason][job.key] = None

    @contextmanager
    def examining(self, job: Ref) -> Iterator[None]:
        """Let an error in the block cost only the result for `job`."""
        with CheckGuard(job) as guard:
            try:
                yield
            except BudgetExhausted:
                self.note_doubts(job, ["the deadline has passed"])
        if guard.failure is not None:
            self.note_doubts(job, map(str, guard.failure.summary))

    def unexamined(self) -> Iterator[str]:
        if self._late_parts:
            yield f"The deadline passed before ganger examined {', '.join(self._late_parts)}."
        for reason, jobs in self._jobs_by_reason.items():
            yield f"A change that affected {first_few(list(jobs))} may be missing: {reason}."
        yield from self.sentences

    def notes(self, *, lists_all: bool) -> list[Note]:
        """Return the notes about single jobs. Unless `lists_all`, more than two are only counted."""
        notes = list(self._notes_on_jobs())
        if lists_all or len(notes) <= _MOST_NOTES:
            return notes
        return [("Some jobs were not fully tested. ", Hint.LIST_NOTES, f" the {len(notes)} notes on them.")]

    def _notes_on_jobs(self) -> Iterator[Note]:
        yield from ((doubt,) for doubt in dict.fromkeys(self.admission_doubts.values()))
        if self.unrepeated_preemptions:
            jobs = first_few(list(self.unrepeated_preemptions))
            yield (f"ganger could not reproduce a preemption of {jobs}, so it did not look for its cause.",)
        if self.ended_waits:
            jobs = first_few(list(self.ended_waits))
            untested = f"ganger did not test whether a change caused the earlier waits of {jobs}."
            yield (f"{untested} To test that, ", Hint.SET_END, " to a time at which the job was waiting.")
        undecided = [each.job.key for each in self.undecided]
        if undecided:
            jobs = first_few(undecided)
            yield (f"ganger cannot tell whether {jobs} can start. For details, run `ganger why`.",)
        if earlier := [each.job.key for each in self.undecided_earlier if each.job.key not in undecided]:
            jobs = first_few(list(dict.fromkeys(earlier)))
            yield (f"ganger cannot tell whether {jobs} could start earlier in the period.",)
