"""Rejections and their counts, as answers have them."""

import re
from typing import Final, NamedTuple

import msgspec
from msgspec import UNSET, UnsetType

from ganger.domain.answers import ItemPage, JsonFields
from ganger.domain.kube.kinds import POD, find_kind
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.times import rfc3339_micro
from ganger.domain.kube.wording import count_noun, plural
from ganger.history.logged_rejections import LoggedRejection
from ganger.interpreting.findings.finding import Outlook, Stage

NOT_EXAMINED: Final = "not examined"

_FIT_PATTERNS: Final = (
    re.compile(r"minCount \((?P<minimum>\d+)\) cannot be satisfied: (?P<fitted>\d+) scheduled"),
    re.compile(
        r"^(?!.*composite pod group)"  # an ancestor's numbers count groups
        r".*minimum threshold \((?P<minimum>\d+)\) cannot be satisfied: (?P<fitted>\d+) scheduled"
    ),
    re.compile(r"Resources were found for (?P<fitted>\d+) pods while (?P<minimum>\d+) are required"),
    re.compile(
        r"is not ready, (?P<members>\d+) Pending, (?P<minimum>\d+) minAvailable; Pending: "
        r"(?:[^.]*?(?P<fitted>\d+) Schedulable)?"
    ),
)
"""How kube-scheduler, KAI and Volcano say how many members of a gang fitted."""


class RejectionCause(JsonFields, msgspec.Struct, frozen=True, kw_only=True):
    """The cause of the period in which a job was rejected. Outside a wait, what `why` says of the gang."""

    position: int
    """The position at which it was examined. In a wait, that is at the beginning of the period."""
    object: str
    """The subject that `why` was asked about: the job, or outside a wait the gang."""
    job: str
    """The subject of the job that owns the gang, or of the gang if nothing owns it."""
    code: str
    """The code of the main finding, such as `scheduling.resources`."""
    outlook: Outlook | None
    """Whether waiting could be enough then. None if the gang ran, and only further Pods waited."""
    summary: str
    """The cause in one sentence, with the figures of that position."""
    detail: str
    """One further fact of that finding, such as `n3 is cordoned`. Empty if the summary is enough."""
    exact: bool = True
    """False if its period is not exact, so that the rejection may have had another cause."""

    @property
    def text(self) -> str:
        return self.summary

    @property
    def further_fact(self) -> str:
        """Return the `detail` if it adds something to the summary."""
        return "" if self.detail in self.summary else self.detail


class Rejection(JsonFields, msgspec.Struct, frozen=True, kw_only=True):
    """A queue, the API server or a scheduler has refused a gang, a job or a single Pod."""

    position: int
    """The position of the attempt, or of the first event that reports the rejection."""
    time: str
    """The time of that event, in RFC 3339."""
    namespace: str
    """The namespace of the gang."""
    gang: str
    """The subject of the group, such as `PodGroup/default/train`, or of a Pod that has no group. At the
    stage `creation`, the subject of the job whose controller was refused."""
    scheduler: str
    """Who refused: a scheduler's name, `kueue`, `kube-apiserver`, or `ganger VERSION, rules N`."""
    outcome: str
    """`unschedulable` or `error` from a scheduler, and `refused` at the other stages. It is
    `waitingOnPreemption` if ganger or Kueue waits for evicted Pods to end."""
    reasons: tuple[str, ...]
    """The reasons, such as `Insufficient cpu`, in alphabetical order."""
    message: str
    """The whole message about one of the Pods, or else about the group. Of repeats, it is the first."""
    stage: str = Stage.SCHEDULING.value
    """`queue` for Kueue and the queues of Volcano and KAI, `creation` for the API server, or `scheduling`."""
    until: str | UnsetType | None = UNSET
    """When the refusal ended, in RFC 3339; None if it still stands. Left out at the stage `scheduling`."""
    fitted: int | None = None
    """How many members ran or fitted before the scheduler gave up. None if the scheduler does not say."""
    members: int | None = None
    """How many members the gang had; in a tree, the groups below the root. None if that is not said."""
    minimum: int | None = None
    """How many members the gang needed to start. None if the scheduler does not say."""
    history: str = ""
    """The path of the gang's history on a server."""
    cause: RejectionCause | UnsetType | None = UNSET
    """The cause of the rejection. None if it was not examined. Left out without `explain`."""

    @property
    def cause_text(self) -> str:
        """Return the cause in words, after the name of the job if the cause is about that job."""
        if not self.cause:
            return NOT_EXAMINED
        if self.cause.object == self.gang:
            return self.cause.text
        asked = Ref.parse(self.cause.object)
        return f"{asked.kind} {asked.name}: {self.cause.text}"

    @property
    def fit(self) -> str:
        """Return a text such as `2 of 3`; empty if the numbers are not known."""
        return "" if self.fitted is None else f"{self.fitted} of {self.members or self.minimum}"


class RejectionPage(
    ItemPage[Rejection], msgspec.Struct, frozen=True, kw_only=True, tag=True, tag_field="kind"
):
    """A page of rejections."""

    items: tuple[Rejection, ...]
    """The rejections, the oldest first unless the request asks for another order."""
    next: int | None
    """The `after` of the next page, or its `before` if the newest are first. None on the last page."""
    notes: tuple[str, ...]
    """Sentences about what the list leaves out, such as a pruned period."""
    cursor: str | UnsetType = UNSET
    """The place up to which the page has read, from which a later request goes on. Only the route has it."""


class RejectionCount(JsonFields, msgspec.Struct, frozen=True, kw_only=True):
    """The rejections of one cause, reason, stage, namespace, job or gang."""

    name: str
    """The cause's code, the reason, stage or namespace, the job's or gang's subject, or `not examined`."""
    rejections: int
    """The number of rejections. A rejection with several reasons counts for each reason."""
    gangs: int
    """The number of distinct gangs and single Pods among these rejections."""
    jobs: int | UnsetType = UNSET
    """The number of distinct jobs among these rejections. Only for a cause."""
    stuck: int | UnsetType = UNSET
    """How many of these `jobs` had the outlook `stuck`. Only for a cause."""
    example: Rejection | UnsetType = UNSET
    """The first rejection of the job that has the most rejections. Only for a cause."""


class RejectionCounts(
    ItemPage[RejectionCount], msgspec.Struct, frozen=True, kw_only=True, tag=True, tag_field="kind"
):
    """Rejections, counted by cause, reason, stage, namespace, job or gang."""

    by: str
    """`reason`, `namespace`, `gang`, `job`, `cause` or `stage`."""
    items: tuple[RejectionCount, ...]
    """The counts, with the most rejections first."""
    rejections: int
    """The number of all selected rejections."""
    gangs: int
    """The number of distinct gangs and single Pods among all selected rejections."""
    notes: tuple[str, ...]
    """Sentences about what the counts leave out, such as a pruned period."""
    jobs: int | UnsetType = UNSET
    """The number of distinct jobs among all selected rejections. Only if all their jobs were looked up."""

    @property
    def total(self) -> str:
        """Return a text such as `3 rejections of 1 job`."""
        rejections = count_noun(self.rejections, "rejection")
        if self.by not in ("cause", "job"):
            return f"{rejections} of {count_noun(self.gangs, 'gang')}"
        return f"{rejections} of {count_noun(self.jobs, 'job')}" if self.jobs else rejections


def to_item(rejection: LoggedRejection, cause: RejectionCause | UnsetType | None) -> Rejection:
    gang = Ref.parse(rejection.gang)
    kind = find_kind(gang.kind)
    resource = plural(gang.kind).lower() if kind is None else kind.plural
    until = None if rejection.end is None else rfc3339_micro(rejection.end.now)
    fit = _fit_of(rejection)
    return Rejection(
        position=rejection.position,
        time=rfc3339_micro(rejection.at),
        namespace=rejection.namespace,
        gang=rejection.gang,
        scheduler=rejection.scheduler,
        outcome=rejection.outcome,
        reasons=rejection.reasons,
        message=rejection.message,
        stage=rejection.stage.value,
        until=UNSET if rejection.stage is Stage.SCHEDULING else until,
        fitted=fit.fitted,
        members=fit.members,
        minimum=fit.minimum,
        history=f"/ganger/v1/namespaces/{gang.namespace}/{resource}/{gang.name}/history",
        cause=cause,
    )


class _Fit(NamedTuple):
    fitted: int | None = None
    members: int | None = None
    minimum: int | None = None


def _fit_of(rejection: LoggedRejection) -> _Fit:
    if rejection.stage is not Stage.SCHEDULING:
        return _Fit()
    if rejection.gang.startswith(f"{POD.name}/"):
        return _Fit(0, 1, 1)
    if rejection.attempt is not None and rejection.attempt.groups:
        root = rejection.attempt.groups[0]
        return _Fit(None if rejection.attempt.fault else root.scheduled, root.created, root.minimum)
    for verdict in rejection.verdicts:
        for pattern in _FIT_PATTERNS:
            if match := pattern.search(verdict.message):
                return _Fit(**{name: int(number) for name, number in match.groupdict("0").items()})
    return _Fit()
