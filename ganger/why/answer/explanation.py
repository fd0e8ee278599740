"""The answer of `why`, as users read it in JSON. `conclusions.py` is the one place that makes it."""

from typing import Any

from msgspec import UNSET, UnsetType, field

from ganger.domain.kube.version_rules import ClusterVersion, Evidence
from ganger.interpreting.describing.figures.attempts import Attempt, Placement, Shape
from ganger.interpreting.describing.figures.base import ExplanationPart
from ganger.interpreting.describing.figures.causes import Cause, Gate
from ganger.interpreting.describing.figures.groups import Quorum, TreeNode
from ganger.interpreting.describing.figures.node_overview import NodeOverview
from ganger.interpreting.describing.figures.node_use import Capacity, OnNode, PodPlacement
from ganger.interpreting.describing.figures.preemption import Eviction, Preemption
from ganger.interpreting.describing.figures.references import LogMoment, ObjectRef
from ganger.interpreting.describing.figures.rivals import Holder, Overtaker, QueuePlace
from ganger.interpreting.describing.figures.verdicts import VerdictKind
from ganger.interpreting.describing.shown_stop import ShownStop
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.finding import Loss, Outlook
from ganger.interpreting.findings.remedy_kinds import Fix
from ganger.interpreting.findings.shown import (
    JobCounts,
    ShownAdmission,
    ShownFinding,
    ShownWarning,
)

LEVELS = (0, 1, 2, 3)
"""Levels of detail. 0: verdict and summary. 1: quorum, reasons by shape, the tree. 2: nodes grouped by
result, placements, details of preemption. 3: every node and every score."""


class SchedulerVerdict(ExplanationPart, frozen=True, kw_only=True):
    """What the scheduler of an observed cluster says."""

    name: str
    """The name of the scheduler."""
    reason: str
    """The reason in its condition."""
    message: str
    """The message in its condition."""
    since: str
    """Since when it says so, in RFC 3339."""


class HelpfulChange(ExplanationPart, frozen=True, kw_only=True):
    """A change that would help."""

    change: str
    """What to do, as an instruction."""
    proved: bool
    """Whether the change has started the job on a copy of the cluster. `rivals` can still come first."""
    kind: str
    """The kind of change for programs, such as `delete`. A combined change joins its kinds by `+`."""
    subjects: tuple[str, ...]
    """The subjects of the changed objects, as far as the reader may see them."""
    before: str | None = field(default=None, name="from")
    """The value before the change, if one value changes."""
    after: str | None = field(default=None, name="to")
    """The value after the change, if one value changes."""
    evicts: tuple[str, ...] = ()
    """The keys of the Pods that are preempted after the change."""
    commands: tuple[str, ...] = ()
    """Shell commands that would make the change. Empty for an untested deletion, and if the reader may not
    see an object of the change."""
    remains: str = ""
    """What would still keep the job from starting, or empty."""
    loses: tuple[Loss, ...] = ()
    """The other jobs that the change stops."""
    gains: tuple[str, ...] = ()
    """The subjects of the other waiting jobs that started on the copy, too."""
    others: str = ""
    """The effects on other jobs in a few words, or empty."""
    rivals: tuple[str, ...] = ()
    """The subjects of at most 100 waiting jobs that can take the capacity or the quota first."""
    caveat: str = ""
    """Says that other jobs can take the capacity or the quota first. Empty if none can."""
    then_waits: bool = False
    """Whether the job, which cannot start now, only has to wait for running jobs after the change."""
    open_ended: bool | UnsetType = UNSET
    """True for a wait that may outlast its `subjects`, since other jobs can come first. Else left out."""
    for_job: int | UnsetType = UNSET
    """How many new nodes the job itself needs. Left out if the change adds no node."""
    free_by: str | UnsetType = UNSET
    """When the jobs to wait for reach their time limits, in RFC 3339. Left out if that may not help."""
    level: int = 1
    """The level of detail from which the text shows the change: 1 or 2."""

    @property
    def is_wait_for_jobs(self) -> bool:
        return self.kind == Fix.WAIT_FOR_JOBS.json_name

    @property
    def is_not_enough(self) -> bool:
        """Return True if the job would still be blocked after this change, even when running jobs end."""
        return bool(self.remains) and not self.then_waits


class WholeOperation(ExplanationPart, frozen=True, kw_only=True):
    """The operation to which a change belongs: what a person would call one change."""

    position: int
    """The position of its first change, by which `ganger changes` names it."""
    since: str
    """The time of its first change, in RFC 3339."""
    until: str
    """The time of its last change, in RFC 3339."""
    writer: str | None
    """The user or the field manager that made it. None if the writer is unknown or hidden."""
    events: int
    """How many events of the log have its changes."""


class BlamedChange(ExplanationPart, frozen=True, kw_only=True):
    """A past change that stops the job. On a copy without all these changes, the job can start or wait."""

    position: int | None = None
    """The position of the change in the log. None if the reader may not see the object."""
    time: str
    """The time of the change, in RFC 3339."""
    writer: str | None = None
    """The user or the field manager that made the change. None if the writer is unknown or hidden."""
    object: str | None = None
    """The subject of the changed object. None if the reader may not see the object."""
    action: str
    """`created`, `updated` or `deleted`; `grew` for a service that came, or got more or larger Pods;
    `rolledOut` for a service's rollout; `resubmitted` for a job that differs from its last run."""
    field: str | None = None
    """The path of the changed field. None if the object changed as a whole, or is hidden."""
    before: Any = None
    """The value of the field before the change. None if the field was absent."""
    after: Any = None
    """The value of the field after the change. None if the field is absent."""
    is_new_job: bool | UnsetType = UNSET
    """True for the creation of a bare Pod or a gang, which texts do not list. Left out otherwise."""
    text: str
    """The change in words."""
    summary: str
    """The words for the whole operation. The changes of one operation have the same summary."""
    operation: WholeOperation | None = None
    """The operation to which the change belongs. None if the reader may not see the object."""
    circumstances: tuple[str, ...] = ()
    """Sentences about the operation's blamed nodes: their bad conditions, and other changes of that time."""
    tested: bool = True
    """False if ganger cannot test the change on a copy, so that it need not be the cause."""


class StopSummary(ExplanationPart, frozen=True, kw_only=True):
    """How often a job was stopped, and what would prevent the next stop."""

    count: int
    """The number of stops. It exceeds the length of `stops` if only a counter shows some stops."""
    at_least: bool
    """Whether there may have been more stops, since the source has not followed the job's whole life."""
    by_cause: dict[str, int]
    """By cause, the number of stops."""
    text: str
    """These numbers in words."""
    waits_after: str = ""
    """The `text` of the last stop, if the job has not recovered from it and waits again. Otherwise empty."""
    is_last_told: bool = False
    """Whether the headline or a finding describes the last stop."""
    suspect_node: str | None = None
    """A node on which different Pods failed first while their peers ran elsewhere, or None."""
    cures: tuple[HelpfulChange, ...] = ()
    """The changes against the causes that repeat, unless `wouldHelp` has them. They are not tested."""


class AppliedRules(ExplanationPart, frozen=True, kw_only=True):
    """The version of Kubernetes by whose rules ganger evaluated the object."""

    kubernetes: str
    """The version whose rules were applied, such as `1.37`."""
    cluster: str | None
    """The version of the cluster, or None if it is not known."""
    evidence: Evidence
    """What shows the cluster's version: the API `server`, the `apiVersions` of groups, the `kubelets`, or
    `none`. With `notRecorded`, the log names no version."""

    @classmethod
    def from_cluster_version(cls, version: ClusterVersion) -> AppliedRules:
        cluster = f"1.{version.minor}" if version.minor else None
        return cls(
            kubernetes=f"1.{version.minor_of_applied_rules}", cluster=cluster, evidence=version.evidence
        )


class Brief(ExplanationPart, frozen=True, kw_only=True, tag=True, tag_field="kind"):
    """The short answer, that of level 0."""

    headline: str
    """The answer in one sentence, as in the first line of `ganger why`. Its wording can change."""
    object: ObjectRef
    """The object that was explained. For a job, its group or Pod; if it has neither, the job itself."""
    at: LogMoment
    """The point in time that the answer is about."""
    verdict: VerdictKind
    """The state of the object at the scheduling stage."""
    summary: str = ""
    """The scheduler's message about the object, or empty."""
    note: str = ""
    """One sentence by ganger about the current state, or empty."""
    not_watched: tuple[str, ...] | UnsetType = UNSET
    """A sentence for each gap of the record at that time, and for damage of the log: the answer may be
    wrong. Left out if there is neither."""
    job: JobCounts | None = None
    """The job and the numbers of its Pods. None if the question was about another kind, such as a Pod."""
    started: bool | None = None
    """Whether the job has started. None if ganger cannot tell."""
    outlook: Outlook | UnsetType = UNSET
    """Whether waiting can be enough for a job that has not started."""
    next_run_can_start: bool | UnsetType | None = UNSET
    """For a CronJob without an active run: whether its next run can start or wait its turn. None if ganger
    cannot tell. If the main cause is that of the next run, `started` is False."""
    findings: tuple[ShownFinding, ...] = ()
    """The causes, the main cause first."""
    titles: dict[str, str] | UnsetType = UNSET
    """By subject: what the cluster calls the groups that ganger makes of another system's gang."""
    stop_summary: StopSummary | UnsetType = UNSET
    """How often the job was preempted, evicted or restarted. Left out if no stop is known."""
    was_interrupted: bool | UnsetType = UNSET
    """True if the job has no known stop, but was suspended after its start or lost Pods that had nodes."""
    is_terminating: bool | UnsetType = UNSET
    """True if the object is a Pod that is being deleted, and is still on its node."""

    def title_of(self, subject: str, otherwise: str) -> str:
        return (self.titles or {}).get(subject, otherwise)

    @property
    def placed(self) -> bool:
        """Return True if the object is on a node, or exists and is of a kind that is not scheduled."""
        if self.verdict is VerdictKind.PRESENT:
            return self.object.kind not in ("Pod", "PodGroup", "CompositePodGroup")
        return self.verdict is VerdictKind.SCHEDULED


class Explanation(Brief, frozen=True, kw_only=True):
    """The whole answer. The fields that belong to a higher level than the requested level are empty."""

    entity: str | None = None
    """The subject of what waits in the queue for the object, such as its group. None if nothing waits."""
    lane: str | None = None
    """The queue state of `entity`: `active`, `backoff`, `unschedulable`, `gated` or `incomplete`. None if
    nothing waits, or if another scheduler keeps the queue."""
    attempts: int = 0
    """How many times the object was tried, by its scheduler's own count."""
    failed_attempts: int | UnsetType = UNSET
    """The number of its rejections since `waiting_since`. Left out for a source without a history."""
    next_try: str | None = None
    """The earliest time of the next attempt, in RFC 3339. None if an event is needed first, or if the time is
    not known."""
    woken_by: tuple[str, ...] = ()
    """The types of events that can cause the next attempt. Empty if the attempt is due anyway."""
    waiting_since: str | None = None
    """When the job began to wait, or to wait again after a run, in RFC 3339, as in the list of `why -A`.
    None if it has started and no Pod waits, or if the time is not known."""
    holders: tuple[Holder, ...] = ()
    """The Pods that use what the object lacks, on the nodes that it could use. The largest amount is first,
    and there are at most 100 entries."""
    more_holders: int = 0
    """How many further entries `holders` leaves out."""
    overtaken_by: tuple[Overtaker, ...] = ()
    """The jobs that arrived later, have no higher priority, and started first on those nodes. The latest
    start is first, and there are at most 100 entries."""
    more_overtakers: int = 0
    """How many further entries `overtaken_by` leaves out."""
    overtakers_cut_off: bool = False
    """Whether there may be even more overtakers, since only the end of a long log was read."""
    hold: Gate | None = None
    """What keeps `entity` out of the queue, or None. It is not a reservation of nodes."""
    line: QueuePlace | None = None
    """The place of `entity` in the active queue. None if it is not there, or if that is not known."""
    quorum: Quorum | None = None
    """How many members the group needs and has. For a Pod, its group; None without a group."""
    attempt: Attempt | None = None
    """The attempt that the verdict comes from, or that bound the object. None if there is no attempt."""
    shapes: tuple[Shape, ...] = ()
    """For each kind of Pod that did not fit, the reasons."""
    fitted: tuple[str, ...] = ()
    """The names of the Pods that fitted in the refused attempt of the group."""
    untried: tuple[str, ...] = ()
    """The names of the Pods that were not tried in the refused attempt of the group."""
    group: str | None = None
    """For a Pod, the subject of its group. Otherwise None."""
    tree: TreeNode | None = None
    """The whole tree of groups, if the root is a CompositePodGroup. Otherwise None."""
    cause: Cause | None = None
    """The main cause at the scheduling stage, or None."""
    placements: tuple[Placement, ...] = ()
    """The topology domains in which the group, or a group above or below it, did not fit."""
    lean: bool = False
    """Whether the tree would have started with `siblings: lean` in the configuration."""
    preemption: Preemption | None = None
    """The result of preemption in the refused attempt, or None."""
    evicted: Eviction | None = None
    """Which entity preempted the object, or None."""
    stops: tuple[ShownStop, ...] = ()
    """The times at which the job was preempted, evicted or restarted, the oldest first."""
    looks: tuple[NodeOverview, ...] = ()
    """From level 2 on, the state of the nodes when a Pod was tried."""
    proof: str | None = None
    """`infeasible` if no placement exists, `notFound` if a placement may exist. None if nothing was refused,
    or if ganger cannot tell."""
    proof_by: str | None = None
    """The argument that shows that no placement exists, or None."""
    missed: tuple[PodPlacement, ...] = ()
    """A placement that exists, but that the scheduler did not find. Otherwise empty."""
    changes: tuple[BlamedChange, ...] | UnsetType = UNSET
    """The past changes that hurt the job, the oldest first. Left out if none was found or searched for, which
    does not mean that nothing changed."""
    changes_limits: tuple[str, ...] | UnsetType = UNSET
    """Why the search may have missed such a change: the deadline, a gap or a prune. Otherwise left out."""
    would_help: tuple[HelpfulChange, ...] = ()
    """The changes that would help the object to start, the most sensible one first."""
    would_help_cut_off: bool = False
    """Whether the search for changes was cut short, so that there may be more."""
    would_help_not_tried: tuple[str, ...] | UnsetType = UNSET
    """The changes that the search left untried. Left out if it was not cut short."""
    would_help_failures: tuple[str, ...] | UnsetType = UNSET
    """A sentence for each search for changes that has failed. Left out if none has."""
    plugin_error: str | UnsetType = UNSET
    """Why a plugin of another package cannot be used, so that no change can be tested. Otherwise left out."""
    not_repeated: str | UnsetType = UNSET
    """Says why ganger cannot repeat the attempt for its details: other rules made it, or the log begins
    later. Left out if ganger can."""
    bound: tuple[OnNode, ...] = ()
    """The Pods of the object that are on nodes, by node. For a node, its Pods."""
    since: str | None = None
    """When the Pod, or the last member of the group, was bound, in RFC 3339. For a deleted object, when it
    was deleted; for other kinds, when the object was created. None if there is no such time."""
    phase: str | None = None
    """For a Pod, its phase, such as `Pending`. Otherwise None."""
    capacity: tuple[Capacity, ...] = ()
    """For a node, its resources. Otherwise empty."""
    before: Explanation | None = None
    """For a deleted object, its last explanation; for a group, that after its last attempt."""
    scheduler: SchedulerVerdict | None = None
    """What the scheduler of an observed cluster says, or None."""
    agrees: bool | None = None
    """Whether ganger agrees with that scheduler. None if one of them says nothing, or if something in
    `not_judged` may decide."""
    not_judged: tuple[str, ...] = ()
    """What may decide, but ganger has not read or does not model."""
    admission: ShownAdmission | None = None
    """What Kueue would do now. None for a job that is not Kueue's, and if ganger cannot tell."""
    rules: AppliedRules | UnsetType = UNSET
    """For an observed cluster, the version of Kubernetes whose rules ganger applied."""
    warnings: tuple[ShownWarning, ...] | UnsetType = UNSET
    """The current Kubernetes Events, failed conditions and evictions of the job's objects, the newest first.
    For a job that has started, only those that still hold or are recent. Left out if there are none."""

    @property
    def waits_for_victims(self) -> bool:
        """Return True if the object waits for preempted Pods to end; False if there are no victims."""
        has_none = self.preemption is not None and not self.preemption.victims
        return self.verdict is VerdictKind.WAITING_ON_PREEMPTION and not has_none

    @property
    def waiting_for_nodes_since(self) -> str | None:
        """Return `waiting_since` if the object waits for its scheduler, and not at another stage."""
        awaits_first_member = self.quorum is not None and not self.quorum.created and not self.placed
        return self.waiting_since if self.entity is not None or awaits_first_member else None

    @property
    def all_ended(self) -> bool:
        """Return True for a group, or a Pod of a group, whose members have all ended."""
        return self.placed and self.quorum is not None and not self.quorum.created

    @property
    def is_failed_group(self) -> bool:
        """Return True for a group whose members have all ended, of which too few have succeeded."""
        if self.object.kind == "Pod" or self.started is not False:
            return False
        return self.all_ended or any(each.code == Code.CONTROLLER_PODS_FAILED for each in self.findings)


def explanation_at_level(explanation: Explanation, level: int) -> Brief:
    """The part of `explanation` for `level`. Raises ValueError for a level that does not exist."""
    if level not in LEVELS:
        raise ValueError(f"level: Invalid value: {level}: must be one of {', '.join(map(str, LEVELS))}")
    if level:
        return explanation
    return Brief(
        headline=explanation.headline,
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
        stop_summary=explanation.stop_summary,
        was_interrupted=explanation.was_interrupted,
        is_terminating=explanation.is_terminating,
    )
