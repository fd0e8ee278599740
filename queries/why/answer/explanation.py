"""The answer of `why`, as users read it in JSON. `conclusions.py` is the one place that makes it."""

from typing import Optional

from msgspec import UNSET, UnsetType, field

from ganger.domain.explaining.figures import (
    Attempt,
    Capacity,
    Cause,
    Eviction,
    ExplanationPart,
    Gate,
    Holder,
    LogMoment,
    NodeOverview,
    ObjectRef,
    OnNode,
    Overtaker,
    Placement,
    PodPlacement,
    Preemption,
    QueuePlace,
    Quorum,
    Shape,
    TreeNode,
    VerdictKind,
)
from ganger.domain.findings.finding import Loss, Outlook
from ganger.domain.findings.shown import JobCounts, ShownAdmission, ShownFinding, ShownWarning
from ganger.domain.kube.versions.rules import ClusterVersion, Evidence

LEVELS = (0, 1, 2, 3)
"""Levels of detail. 0: verdict and summary. 1: quorum, reasons by shape, the tree. 2: nodes grouped by
result, placements, details of preemption. 3: every node and every score."""


class SchedulerVerdict(ExplanationPart, frozen=True, kw_only=True):
    """What the scheduler `name` of an observed cluster says: `reason` and `message` of its condition."""

    name: str
    reason: str
    message: str
    since: str


class HelpfulChange(ExplanationPart, frozen=True, kw_only=True):
    """A change that would help; `proved`: it was tested on a fork.

    `kind` is the kind of change, `subjects` the changed objects. `before` and `after`, in JSON `from` and
    `to`, are the value that changes. With the change, the Pods with the keys `evicts` are preempted.
    `commands` would make it. `remains` is what would still keep the job from starting. `loses` and
    `gains` are about other jobs, and `others` says the same in few words.
    """

    change: str
    proved: bool
    kind: str
    subjects: tuple[str, ...]
    before: str | None = field(default=None, name="from")
    after: str | None = field(default=None, name="to")
    evicts: tuple[str, ...] = ()
    commands: tuple[str, ...] = ()
    remains: str = ""
    loses: tuple[Loss, ...] = ()
    gains: tuple[str, ...] = ()
    others: str = ""


class AppliedRules(ExplanationPart, frozen=True, kw_only=True):
    """ganger judged by the rules of the version `kubernetes`.

    `cluster` is the version of the cluster, None if it is not known. `evidence` says what shows it.
    """

    kubernetes: str
    cluster: str | None
    evidence: Evidence

    @classmethod
    def of(cls, version: ClusterVersion) -> "AppliedRules":
        cluster = f"1.{version.minor}" if version.minor else None
        return cls(kubernetes=f"1.{version.rules}", cluster=cluster, evidence=version.evidence)


class Brief(ExplanationPart, frozen=True, kw_only=True):
    """The short answer. `note` is one sentence by ganger about the current state.

    `not_watched` has a sentence for each gap of a record that the moment is in: the answer may be wrong.
    `job` is set if the question was about one. `started` is None where ganger cannot tell. The first of
    `findings` is the headline. `outlook` says whether waiting can be enough for what has not started.
    """

    object: ObjectRef
    at: LogMoment
    verdict: VerdictKind
    summary: str = ""
    note: str = ""
    not_watched: tuple[str, ...] | UnsetType = UNSET
    job: JobCounts | None = None
    started: bool | None = None
    outlook: Outlook | UnsetType = UNSET
    findings: tuple[ShownFinding, ...] = ()
    titles: dict[str, str] | UnsetType = UNSET
    """By subject: what the cluster calls the groups that ganger makes of another system's gang."""

    def title_of(self, subject: str, otherwise: str) -> str:
        return (self.titles or {}).get(subject, otherwise)

    @property
    def placed(self) -> bool:
        """Whether it is on a node, or exists if it is not something to be placed."""
        if self.verdict is VerdictKind.PRESENT:
            return self.object.kind not in ("Pod", "PodGroup", "CompositePodGroup")
        return self.verdict is VerdictKind.SCHEDULED


class Explanation(Brief, frozen=True, kw_only=True):
    """The whole answer.

    Queue: `entity` is what waits for the object, such as its group, with the queue state `lane`. It was tried
    `attempts` times. `next_try` is the earliest time of the next attempt, None if it needs an event;
    `woken_by` are the events that can cause it.

    Wait: `waiting_since` is when the object was created, None if it does not wait; attempts do not change it.
    `holders` have what it lacks, on the nodes that it could use, the largest amount first. `overtaken_by`
    came later and started first there, the last one first. Both have 100 entries at most; `more_holders` and
    `more_overtakers` count the others. `overtakers_cut_off`: there may be even more, since only the latest
    part of a long log was read.

    Members: `bound` says on which nodes Pods are, `since` when. In a refused attempt, `fitted` members fit,
    and `untried` ones were not tried. `group` is the subject of a Pod's group, `tree` its tree of groups.

    Refusal: `cause` is what decided it, `placements` are the topology domains in which the groups did not
    fit. `lean`: the tree would have started with `siblings: lean`. `proof` is `infeasible` if no placement
    exists, for the reason `proof_by`, else `notFound`; None if nothing was refused. `missed` is a placement
    that exists but that the scheduler did not find. `would_help` are changes that would start the object,
    cheapest first; `would_help_cut_off`: there may be more, among them `would_help_not_tried`. With
    `plugin_error` there are none: a plugin of another package cannot be used.

    `not_repeated` says why details are missing that need the attempt to be repeated: other rules made it.
    `looks` is there from level 2 on. `evicted` says which entity preempted the object. `capacity` is that of
    a node. `before` is the last explanation of a deleted object: for a group, the one after its last attempt.

    Observed clusters: `scheduler` is what the scheduler of the cluster says, and `finding` what ganger finds.
    `agrees` says whether both refuse the object. It is None if one of them says nothing, or if something may
    decide that ganger does not judge: `not_judged` names it. `rules` are those that it judged by.
    `admission` is None for a job that is not Kueue's, and where ganger cannot tell.
    `warnings` are the current Events, failed conditions and evictions of all its objects, the newest first.
    """

    entity: str | None = None
    lane: str | None = None
    attempts: int = 0
    next_try: str | None = None
    woken_by: tuple[str, ...] = ()
    waiting_since: str | None = None
    holders: tuple[Holder, ...] = ()
    more_holders: int = 0
    overtaken_by: tuple[Overtaker, ...] = ()
    more_overtakers: int = 0
    overtakers_cut_off: bool = False
    hold: Gate | None = None
    line: QueuePlace | None = None
    quorum: Quorum | None = None
    attempt: Attempt | None = None
    shapes: tuple[Shape, ...] = ()
    fitted: tuple[str, ...] = ()
    untried: tuple[str, ...] = ()
    group: str | None = None
    tree: TreeNode | None = None
    cause: Cause | None = None
    placements: tuple[Placement, ...] = ()
    lean: bool = False
    preemption: Preemption | None = None
    evicted: Eviction | None = None
    looks: tuple[NodeOverview, ...] = ()
    proof: str | None = None
    proof_by: str | None = None
    missed: tuple[PodPlacement, ...] = ()
    would_help: tuple[HelpfulChange, ...] = ()
    would_help_cut_off: bool = False
    would_help_not_tried: tuple[str, ...] | UnsetType = UNSET
    plugin_error: str | UnsetType = UNSET
    not_repeated: str | UnsetType = UNSET
    bound: tuple[OnNode, ...] = ()
    since: str | None = None
    phase: str | None = None
    capacity: tuple[Capacity, ...] = ()
    before: Optional["Explanation"] = None
    scheduler: SchedulerVerdict | None = None
    agrees: bool | None = None
    not_judged: tuple[str, ...] = ()
    finding: str = ""
    admission: ShownAdmission | None = None
    rules: AppliedRules | UnsetType = UNSET
    warnings: tuple[ShownWarning, ...] | UnsetType = UNSET

    @property
    def waits_for_victims(self) -> bool:
        """Whether it waits on a preemption which has victims. That for a ReadWriteOncePod claim has none."""
        has_none = self.preemption is not None and not self.preemption.victims
        return self.verdict is VerdictKind.WAITING_ON_PREEMPTION and not has_none

    @property
    def all_ended(self) -> bool:
        """Whether it is a group, or a Pod of one, of which all members have ended."""
        return self.placed and self.quorum is not None and not self.quorum.created


def at_level(explanation: Explanation, level: int) -> Brief:
    """The part of `explanation` for `level`. Raises ValueError for a level that does not exist."""
    if level not in LEVELS:
        raise ValueError(f"level: Invalid value: {level}: must be one of {', '.join(map(str, LEVELS))}")
    if level:
        return explanation
    return Brief(
        object=explanation.object,
        at=explanation.at,
        verdict=explanation.verdict,
        summary=explanation.summary,
        note=explanation.note,
        not_watched=explanation.not_watched,
        job=explanation.job,
        started=explanation.started,
        outlook=explanation.outlook,
        findings=explanation.findings,
    )
