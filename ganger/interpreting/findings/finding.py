"""A finding: the cause that stops a job at one stage, and the remedies for it."""

import enum
from collections.abc import Callable, Iterable, Iterator
from typing import Final

import msgspec

from ganger.domain.answers import JsonFields
from ganger.domain.kube.phrase import ForExisting, Phrase, Ref, join_phrases, refs_in
from ganger.interpreting.findings.codes import NOT_READ, Code, Trait, codes_with
from ganger.interpreting.findings.commands import Command
from ganger.interpreting.findings.edits import Edit
from ganger.interpreting.findings.endless_jobs import RESTART_POLICY_ADVICE, EndlessJobs
from ganger.interpreting.findings.quota_shortage import QuotaShortage
from ganger.interpreting.findings.quota_shortage_words import describe_quota_shortage, quota_shortage_facts
from ganger.interpreting.findings.remedy_kinds import Fix as Fix  # whoever makes a Remedy needs it
from ganger.interpreting.findings.remedy_kinds import RemedyKind
from ganger.interpreting.findings.shortage import NodeShortage
from ganger.interpreting.findings.shortage_resources import is_unlisted
from ganger.interpreting.findings.shortage_words.details import shortage_details
from ganger.interpreting.findings.shortage_words.summary import describe_shortage


class Stage(enum.StrEnum):
    """The way of a job. The order is for display: Kueue gates plain Pods after they were created."""

    CONTROLLER = "controller"
    QUEUE = "queue"
    CREATION = "creation"
    SCHEDULING = "scheduling"
    BINDING = "binding"
    STARTUP = "startup"


class Effect(enum.StrEnum):
    """What a finding means for the job, the gravest first."""

    BLOCKS = "blocks"
    """The job does not start until something changes."""
    WAITS = "waits"
    """Something is under way: time alone can be enough."""
    WOULD_BLOCK = "wouldBlock"
    """The job has not come so far. It would stop there."""
    UNKNOWN = "unknown"
    """ganger cannot tell, and says why."""
    CLEARED = "cleared"
    """Nothing is in the way, and that is worth saying."""


class Outlook(enum.StrEnum):
    """Whether a job that has not started needs somebody to act."""

    STUCK = "stuck"
    """It does not start until somebody changes something."""
    WAITING = "waiting"
    """Something is under way, or it would start once the jobs that can end have ended."""
    IDLE = "idle"
    """It does not try to start: it has ended, is stopped, or is not due."""
    UNKNOWN = "unknown"


class Refusal(enum.Enum):
    """How a scheduler refuses a job's Pods. A test on a copy decides whether waiting lifts either kind."""

    BY_NODES = enum.auto()
    """Too few nodes take the Pods, by whichever rule."""
    OUTRIGHT = enum.auto()
    """No node is to blame: a claim is missing, members differ, or the attempt fails with an error."""


class Topic(enum.StrEnum):
    """What a finding is, where views treat it unlike a cause. Views go by this, and never by a code."""

    NOTE = "note"
    """It still matters when the job has started."""
    SUCCEEDED = "succeeded"
    FINISHED = "finished"
    """Its queue says that it has ended, well or not."""
    NO_CAUSE = "noCause"
    PODS_NOT_READ = "podsNotRead"


class Quoted(msgspec.Struct, frozen=True, kw_only=True):
    """A message from the component named `by`, with its first and last report time in microseconds."""

    by: str
    reason: str
    message: str
    since: int
    last: int


class Loss(JsonFields, msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """What a job loses by a remedy."""

    subject: str
    """The subject of the job, `Kind/namespace/name`."""
    pods: int
    """How many of its Pods on nodes are stopped."""
    exact_gpus: int | float
    """How many cards these Pods have together."""
    run_seconds: int
    """How long these Pods have run, in seconds, added up."""
    is_final: bool = False
    """Whether their eviction ends the job for good: it exceeds its `backoffLimit`, or is a bare Pod."""


class LoweredRequest(msgspec.Struct, frozen=True):
    """A Pod's request for `resource` before and after a remedy, in base units."""

    resource: str
    before: int
    after: int


RECREATE: Final = ForExisting("recreate ", otherwise="create ")
SUBMIT_AGAIN: Final = ForExisting(", and submit it again")


class Remedy(msgspec.Struct, frozen=True, kw_only=True):
    """A suggested change that may let a job start: an instruction, and the `edits` that carry it out.

    A check proposes it, and it is tested on a copy of the cluster, for this job alone; that needs `edits`,
    except for `waitForRetry`: on a copy, a queue decides anew.
    The test sets `proved`, `remains` (what still blocks the job) and `evicts`. `then_waits` means that the
    remaining blockers clear when running jobs end. `rivals` are waiting jobs that could take the room first,
    and `caveat` warns of them. `remaining` is the finding that `remains`.

    `before` and `after` are the old and new value, and `for_job` is a number of new nodes. `free_by` is the
    time, in microseconds, by which the jobs to wait for must have ended. `commands` are shell commands, which
    are never run. `loses` are the other jobs that it stops, and `gains` the other waiting jobs that it
    starts.

    `stops_no_work` means that it removes only idle Pods: deadlocked, left over, or differing from the job's
    template. `is_exact_repair` means that it changes only the deciding value. `misplaces` means that it
    puts the job on hardware that was not meant for it. `is_detail` hides it from the default answer.
    `suspends` means that Kueue stops the Pods of `evicts`, by suspending their jobs.

    `condition` is what must be true of the job, and only its owner knows: `other nodes will do`.
    `drops_absent_label` means that it removes a selector which no node matches.
    `drops_topology` means that the job then requires no topology level.
    `may_preempt` are the jobs among which its victims will be, for when no test has named these.
    `undoes_change` means that it takes back what stops the job; `node_users` use those nodes now.
    `needs_faulty_node` means that one of its nodes has a bad condition.
    A wait `is_open_ended` if other waiting jobs can come first, so that no test shows when it ends.

    `phrase` is the whole instruction. A remedy that other code rewords is made from its `action`, its
    `target` and the `follow_up`, which start its phrase: `remove the selector from`, ` Pod a`,
    `, and create it again`. Use these fields, and never cut or search the phrase.

    A combined remedy lists its remedies in `parts`. If a remedy changes the spec of waiting `pods`, they are
    its target. In the answer about a job, the job's template takes their place.
    """

    kind: RemedyKind
    phrase: Phrase = ()
    action: str = ""
    target: Phrase = ()
    follow_up: Phrase = ()
    edits: tuple[Edit, ...] = ()
    subjects: tuple[str, ...] = ()
    before: str | None = None
    after: str | None = None
    lowered: LoweredRequest | None = None
    condition: str = ""
    commands: tuple[Command, ...] = ()
    proved: bool = False
    remains: Phrase = ()
    remaining: Finding | None = None
    evicts: tuple[str, ...] = ()
    loses: tuple[Loss, ...] = ()
    gains: tuple[str, ...] = ()
    parts: tuple[Remedy, ...] = ()
    pods: tuple[str, ...] = ()
    stops_no_work: bool = False
    is_exact_repair: bool = False
    misplaces: bool = False
    drops_absent_label: bool = False
    drops_topology: bool = False
    may_preempt: tuple[Ref, ...] = ()
    undoes_change: bool = False
    needs_faulty_node: bool = False
    node_users: tuple[Ref, ...] = ()
    suspends: bool = False
    then_waits: bool = False
    is_open_ended: bool = False
    rivals: tuple[str, ...] = ()
    caveat: Phrase = ()
    for_job: int | None = None
    free_by: int | None = None
    is_detail: bool = False

    def __post_init__(self) -> None:
        if not self.phrase:
            msgspec.structs.force_setattr(self, "phrase", (self.action, *self.target, *self.follow_up))

    def reworded(self, action: str, target: Phrase, follow_up: Phrase) -> Remedy:
        """Return a copy whose phrase consists of these parts alone."""
        phrase = (action, *target, *follow_up)
        return msgspec.structs.replace(self, phrase=phrase, action=action, target=target, follow_up=follow_up)

    def with_action(self, action: str) -> Remedy:
        """Return a copy with another action, which keeps the clauses that were added to the phrase."""
        phrase = tuple(action if part == self.action else part for part in self.phrase)
        return msgspec.structs.replace(self, phrase=phrase, action=action)

    @property
    def remaining_code(self) -> str | None:
        return None if self.remaining is None else self.remaining.code

    @property
    def leaves_job_blocked(self) -> bool:
        return bool(self.remains) and not self.then_waits


class Coded:
    """What the code and the status of a finding mean, before and after it is put into words."""

    __slots__ = ()
    code: str
    status: Effect

    def has(self, trait: Trait) -> bool:
        return self.code in codes_with(trait)

    @property
    def is_about_unread(self) -> bool:
        """Whether the finding only reports that some kinds of objects were not read."""
        return self.code.endswith(NOT_READ)

    @property
    def doubts_start(self) -> bool:
        """Whether the Pods have nodes, and ganger cannot tell whether they run."""
        is_doubt = self.status is Effect.UNKNOWN and not self.is_about_unread
        return is_doubt and self.code.startswith(Stage.STARTUP)

    @property
    def is_blocking(self) -> bool:
        """Whether the finding prevents the job from starting now."""
        return self.status in (Effect.BLOCKS, Effect.WAITS)


class Finding(msgspec.Struct, Coded, frozen=True, kw_only=True):
    """One reason why a job has not started. Its stable `code` has an entry in docs/reference/causes.md.

    `summary` is the cause: one sentence that names the object, field or quantity that has to change, such as
    `Secret hub-token does not exist`. Lists, alerts and agents show nothing else, so it has to be clear on
    its own. It has about 150 characters at most, and no semicolon or colon. `clauses` are further facts, one
    in each, and do not repeat the summary.

    `members` are the groups or Pods that the cause is about, if that is not the job as a whole. Stories and
    `rejections` tell two causes with one code apart by them, and never by the wording.

    `objects` are the objects that it concerns, besides those in the sentences. `said` quotes a Kubernetes
    component, and `agrees` is whether ganger finds the same cause; None if either cannot tell.
    `remedies` are alternatives. `not_judged` names what may decide, but was not read or is not modelled.
    `absent` has the objects whose absence is the cause.

    `refusal` is set if the finding says why a scheduler refuses the Pods, or would refuse them.
    With `never`, a count has proved that the end of all other jobs is not enough. `is_unmodelled` means that
    a program decides whose rules or objects ganger does not know, so that it cannot tell if waiting helps.
    With `may_fit`, the limit has ended the search for a placement, so the refusal proves nothing.

    A lack of room has its figures in `shortage`, and `clauses` has only further facts. The answer sets
    `standing`, such as `is waiting behind 3 jobs`, `overtaking`, such as `2 later jobs started before it`,
    and `is_detail` for a cause that passes while another cause lasts.

    Two fields list codes of other findings, which an answer need not contain. A stage stands for all its
    blocking findings.

    - `results_from` lists this finding's causes, which are shown first.
    - `ends_with` lists the findings whose end is known to end this finding, too. A code counts only if it is
      about the same `resource`. `repeats.py` copies those of the answer to `repeats`, which no check sets.
    """

    code: str
    status: Effect
    summary: Phrase
    clauses: tuple[Phrase, ...] = ()
    members: tuple[Ref, ...] = ()
    objects: tuple[Ref, ...] = ()
    said: Quoted | None = None
    agrees: bool | None = None
    compare: Callable[[], bool | None] | None = None
    """Computes `agrees`, if that was put off. It works only until the Case's State changes."""
    remedies: tuple[Remedy, ...] = ()
    not_judged: tuple[str, ...] = ()
    absent: tuple[Ref, ...] = ()
    resource: str | None = None
    results_from: tuple[str, ...] = ()
    ends_with: tuple[str, ...] = ()
    repeats: tuple[str, ...] = ()
    is_unmodelled: bool = False
    never: bool = False
    may_fit: bool = False
    misses_placement: bool = False
    """Whether a search has found a placement that the scheduler does not find."""
    refusal: Refusal | None = None
    later_code: str = ""
    """For a look ahead at the room for Pods: the code that this cause gets once they are scheduled."""
    topic: Topic | None = None
    shortage: NodeShortage | QuotaShortage | None = None
    standing: str = ""
    is_behind_others: bool = False
    overtaking: str = ""
    is_detail: bool = False
    allows_manual_nodes: bool = False
    """Whether this answer of an autoscaler leaves the advice to add nodes by hand."""
    unread_kinds: tuple[str, ...] = ()
    """The kinds of a finding that `is_about_unread`."""
    affected_pods: int = 0
    """How many Pods have this fault, if each Pod was looked at."""
    endless: EndlessJobs | None = None
    """The jobs without an owner that make this cause last."""

    @property
    def stage(self) -> Stage:
        return Stage(self.code.partition(".")[0])

    @property
    def agreement(self) -> bool | None:
        """The value of `agrees`, even if that was put off."""
        return self.agrees if self.compare is None else self.compare()

    @property
    def facts(self) -> tuple[Phrase, ...]:
        """The whole cause: the summary, and then the details."""
        return self.summary, *self.details

    @property
    def details(self) -> tuple[Phrase, ...]:
        """The facts that the summary leaves out. Endless jobs are named once, and advice comes last."""
        details = (*(each for each in self._facts_of_shortage() if each != self.summary), *self.clauses)
        if self.endless is None:
            return details
        are_named = self.endless.named and set(self.endless.named) <= set(refs_in(details))
        return *(() if are_named else [self.endless.describe()]), *details, RESTART_POLICY_ADVICE

    def _facts_of_shortage(self) -> Iterator[Phrase]:
        if isinstance(self.shortage, QuotaShortage):
            yield from quota_shortage_facts(self.shortage)
        elif self.shortage is not None:
            yield describe_shortage(self.shortage)
            yield from shortage_details(self.shortage)

    def with_shortage(self, shortage: NodeShortage | QuotaShortage) -> Finding:
        """Return a copy that `shortage` explains. It is the summary, unless the job need only wait."""
        if isinstance(shortage, QuotaShortage):
            summary = describe_quota_shortage(shortage)
            return msgspec.structs.replace(self, summary=summary, members=(), shortage=shortage)
        row = shortage.rows[0]
        resource = row.resource if row.usable and not is_unlisted(row.resource) else self.resource
        counted = msgspec.structs.replace(self, shortage=shortage, resource=resource)
        if not self.needs_change:
            return counted
        summary = describe_shortage(shortage)
        members = self.members if shortage.runs_in_turn else tuple(refs_in([summary]))
        return msgspec.structs.replace(counted, summary=summary, members=members)

    def with_endless_jobs(self, endless: EndlessJobs | None) -> Finding:
        """Return a copy that names the `endless` jobs, if any. Its shortage must be final."""
        if endless is None:
            return self
        cause = self if self.shortage is None else self.with_shortage(self.shortage.with_endless_jobs())
        return msgspec.structs.replace(cause, endless=endless)

    @property
    def sentence(self) -> Phrase:
        """The standing and all facts in one line."""
        standing = [(f"it {self.standing}",)] if self.standing else []
        overtaking = [(self.overtaking,)] if self.overtaking else []
        return join_phrases((*standing, *self.facts, *overtaking), "; ")

    def with_first_clauses(self, more: Iterable[Phrase]) -> Finding:
        """Return a copy with `more` ahead of its other clauses, where a short answer will not cut them."""
        return msgspec.structs.replace(self, clauses=(*more, *self.clauses))

    def without_wait_remedy(self) -> Finding:
        kept = tuple(each for each in self.remedies if each.kind != Fix.WAIT_FOR_JOBS)
        return msgspec.structs.replace(self, remedies=kept)

    @property
    def needs_change(self) -> bool:
        """Whether this cause blocks the job, now or at a later stage, until something is changed."""
        return self.status in (Effect.BLOCKS, Effect.WOULD_BLOCK)

    @property
    def lacks_nodes(self) -> bool:
        return self.needs_change and self.refusal is Refusal.BY_NODES

    @property
    def needs_test_of_waiting(self) -> bool:
        """Whether only a copy of the cluster can tell if the end of other jobs lifts this cause."""
        lacks_quota = self.has(Trait.LACKS_ROOM_BEFORE_NODES) or self.code == Code.QUEUE_NO_RECLAIM
        is_settled = self.never or self.is_unmodelled
        return self.needs_change and (self.refusal is not None or lacks_quota) and not is_settled

    @property
    def is_contention(self) -> bool:
        """Whether the job lacks nodes or quota that other jobs may use. Only a test tells if they do."""
        return self.needs_test_of_waiting and self.refusal is not Refusal.OUTRIGHT

    @property
    def leaves_placement_open(self) -> bool:
        """Whether ganger cannot tell if the job gets its Pods and nodes, or passes its scheduler's queue."""
        is_unknown = self.status is Effect.UNKNOWN and not self.is_about_unread
        may_lack_pods = self.code in (Code.QUEUE_NOT_JUDGED, Code.CONTROLLER_OBJECT_REFUSED)
        return is_unknown and (self.stage is Stage.SCHEDULING or may_lack_pods)

    @property
    def is_about_capacity(self) -> bool:
        """Whether the finding concerns nodes or quota, rather than a rule that applies to each Pod."""
        is_of_nodes = self.stage is Stage.SCHEDULING and self.code != Code.SCHEDULING_MINIMUM
        return is_of_nodes or self.has(Trait.LACKS_ROOM_BEFORE_NODES)
