"""Findings as a reader gets them: in words, and in the JSON of `why`."""

from collections.abc import Iterable

import msgspec

from ganger.domain.answers import JsonFields
from ganger.domain.kube.phrase import Audience, Ref, refs_in
from ganger.domain.kube.resources import PODS
from ganger.domain.kube.times import rfc3339
from ganger.domain.kube.wording import LONGEST_TEXT, shorten_message
from ganger.interpreting.findings.finding import Coded, Effect, Finding, Quoted, Stage, Topic
from ganger.interpreting.findings.quota_shortage import QuotaRow, QuotaShortage
from ganger.interpreting.findings.shortage import Horizon, NodeShortage, ShortageRow, Unit
from ganger.interpreting.findings.shortage_resources import is_unlisted


class ShownQuote(JsonFields, msgspec.Struct, frozen=True, kw_only=True):
    """What another program said, in its own words."""

    by: str
    """The name of the program."""
    reason: str
    """The reason that the program gave."""
    message: str
    """The message of the program. A very long message is cut."""
    since: str
    """When the program first said so, in RFC 3339. Empty if it gave no time."""


class ShownWarning(ShownQuote, frozen=True, kw_only=True):
    """A Kubernetes Event, a failed condition or an eviction."""

    objects: tuple[str, ...]
    """The subjects of the objects about which the same was said."""
    last: str
    """When the program last said so, in RFC 3339. Empty if it gave no time."""
    condition: str | msgspec.UnsetType = msgspec.UNSET
    """The failed condition, as in `Available=False`. Left out for an Event."""

    @property
    def title(self) -> str:
        """The reason, after the condition if there is one: `Available=False (MinimumReplicasUnavailable)`."""
        if not self.condition:
            return self.reason
        return (
            self.condition
            if self.condition.startswith(f"{self.reason}=")
            else f"{self.condition} ({self.reason})"
        )


class ShownShortage(JsonFields, msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """The first count by which a job lacks room. Under a topology constraint, it is for the best domain."""

    resource: str
    """The scarcest resource. The `gpu` of a KAI Queue is counted in thousandths. A host port has a name
    such as `host port TCP 29500`, and DRA devices have a name such as `gpu.nvidia.com devices`."""
    unit: Unit
    """What the figures count: `nodes`, `pods`, or an `amount` of the resource in base units."""
    needed: int
    """What the job needs, beyond what it has."""
    room: int
    """What there is for the job at `horizon`."""
    horizon: Horizon
    """`now`, `atBest` (after the jobs that can end have ended), or `ifEmpty` (without any other job)."""
    groups: tuple[str, ...] | msgspec.UnsetType = msgspec.UNSET
    """The subjects of the groups of a tree whose Pods are counted. Left out for another job."""
    lacks_resource: bool | msgspec.UnsetType = msgspec.UNSET
    """Whether these `groups` lack `resource`. False if they lack something else, such as a node with the
    right labels or without a taint. Left out without `groups`."""


class ShownFinding(JsonFields, msgspec.Struct, Coded, frozen=True, kw_only=True):
    """A finding in words: what keeps a job from starting at one stage of its way."""

    stage: Stage
    """The stage of the job's way that the finding is about."""
    code: str
    """The name of the cause for programs, such as `scheduling.resources`."""
    status: Effect
    """What the finding means for the job."""
    text: str
    """`standing`, `clauses` and `overtaking` in one line."""
    summary: str
    """The cause in one sentence, which names the object, field or quantity that has to change."""
    clauses: tuple[str, ...]
    """The whole cause, one fact in each clause. The first clause is the summary."""
    objects: tuple[str, ...]
    """The subjects of the objects that the finding names, as far as the reader may see them."""
    said: ShownQuote | None
    """What another program said about this cause, or None."""
    agrees: bool | None
    """Whether ganger finds the same cause as the program in `said`. None if either cannot tell."""
    repeats: bool = False
    """Whether another finding says the same more exactly."""
    topic: Topic | msgspec.UnsetType = msgspec.UNSET
    """Marks a finding that is no cause, such as a `note`. Left out for a cause."""
    shortage: ShownShortage | msgspec.UnsetType = msgspec.UNSET
    """The figures of a lack of room or quota. Left out if no count explains the cause."""
    standing: str | msgspec.UnsetType = msgspec.UNSET
    """How the job stands among the others, such as `is waiting behind 3 jobs`. Only in the headline."""
    overtaking: str | msgspec.UnsetType = msgspec.UNSET
    """How many later jobs started before this one, as a sentence. Left out if none did."""
    level: int = 1
    """2 for a cause that passes by itself while another cause lasts. The default answer leaves it out."""

    @property
    def further_clauses(self) -> tuple[str, ...]:
        """The clauses to show below the summary."""
        return tuple(clause for clause in self.clauses if clause != self.summary)


class JobCounts(JsonFields, msgspec.Struct, frozen=True, kw_only=True):
    """A job and the numbers of its Pods."""

    kind: str
    """The kind of the job, such as `Job`, or that of a group or a Pod that nothing owns."""
    namespace: str
    """The namespace of the job."""
    name: str
    """The name of the job."""
    wanted: int | None
    """How many Pods the job wants now. None if its object was not read."""
    created: int
    """How many of its Pods exist and have not ended."""
    bound: int
    """How many of its Pods have a node and have not ended."""
    running: int
    """How many of the bound Pods run, with no failing container."""
    failed: int = 0
    """How many of its Pods exist and have failed. `created` does not include them."""

    @property
    def subject(self) -> str:
        return f"{self.kind}/{self.namespace}/{self.name}"


class ShownAdmission(JsonFields, msgspec.Struct, frozen=True, kw_only=True):
    """What Kueue would do with a Workload now."""

    outcome: str
    """`admitted`, `preempts` or `waits`."""
    flavors: dict[str, dict[str, str]]
    """By pod set and resource, the flavor that the Workload would get."""
    counts: dict[str, int]
    """By pod set, how many Pods would be admitted."""
    victims: tuple[str, ...]
    """The subjects of the Workloads that would be preempted, as far as the reader may see them."""


def render_finding(finding: Finding, audience: Audience) -> ShownFinding:
    """Turn `finding` into text for `audience`, without the objects that this reader may not see."""
    facts = finding.facts
    endless = finding.endless.named if finding.endless else ()
    refs = (*finding.objects, *refs_in(facts), *endless)
    return ShownFinding(
        stage=finding.stage,
        code=finding.code,
        status=finding.status,
        text=audience.render_cause(finding.sentence),
        summary=audience.render_cause(finding.summary),
        clauses=tuple(map(audience.render_cause, facts)),
        objects=tuple(filter(audience.sees, dict.fromkeys(ref.subject for ref in refs))),
        said=None if finding.said is None else render_quote(finding.said, audience),
        agrees=finding.agrees,
        repeats=bool(finding.repeats),
        topic=finding.topic or msgspec.UNSET,
        shortage=msgspec.UNSET if finding.shortage is None else _render_shortage(finding.shortage),
        standing=finding.standing or msgspec.UNSET,
        overtaking=finding.overtaking or msgspec.UNSET,
        level=2 if finding.is_detail else 1,
    )


def _render_shortage(shortage: NodeShortage | QuotaShortage) -> ShownShortage:
    row = shortage.rows[0]
    parts = () if isinstance(row, QuotaRow) else tuple(row.parts)
    groups = tuple(part.group.subject for part in parts if part.group)
    return ShownShortage(
        resource=row.resource,
        unit=Unit.AMOUNT if isinstance(row, QuotaRow) else row.unit,
        needed=row.needed,
        room=row.room[shortage.horizon],
        horizon=shortage.horizon,
        groups=groups or msgspec.UNSET,
        lacks_resource=_lacks_resource(row) if groups and isinstance(row, ShortageRow) else msgspec.UNSET,
    )


def _lacks_resource(row: ShortageRow) -> bool:
    if row.unmet_labels or row.resource == PODS or is_unlisted(row.resource):
        return False
    return bool(row.usable) or row.requests[row.resource] > row.largest_after_daemons


def render_warnings(
    warnings: Iterable[tuple[Ref, Quoted, str]], audience: Audience
) -> tuple[ShownWarning, ...]:
    """Render (object, message, condition) in their order. Equal messages about several objects are merged."""
    same: dict[tuple[str, str], tuple[Quoted, dict[str, None]]] = {}
    conditions: dict[tuple[str, str], str] = {}
    for about, quote, condition in warnings:
        key = quote.reason, quote.message or condition
        same.setdefault(key, (quote, {}))[1][audience.mask_subject(about.subject)] = None
        conditions[key] = conditions.get(key) or condition
    return tuple(
        ShownWarning(
            **msgspec.structs.asdict(render_quote(said, audience)),
            objects=tuple(objects),
            last=rfc3339(said.last) if said.last else "",
            condition=conditions[key] or msgspec.UNSET,
        )
        for key, (said, objects) in same.items()
    )


def render_quote(quote: Quoted, audience: Audience) -> ShownQuote:
    since = rfc3339(quote.since) if quote.since else ""
    message = audience.quote(shorten_message(quote.message, LONGEST_TEXT))
    return ShownQuote(by=quote.by, reason=audience.quote(quote.reason), message=message, since=since)
