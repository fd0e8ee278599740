"""Findings as a reader gets them: in words, and in the JSON of `why`."""

from collections.abc import Iterable

import msgspec

from ganger.domain.findings.finding import Coded, Effect, Finding, Quoted, Stage, Topic
from ganger.domain.findings.phrase import Audience, Ref, refs_in
from ganger.domain.kube.long_messages import LONGEST_TEXT, cut_message
from ganger.domain.kube.times import rfc3339


class ShownQuote(msgspec.Struct, frozen=True, kw_only=True):
    """What another program said, in its own words. `since` is empty if it gave no time."""

    by: str
    reason: str
    message: str
    since: str


class ShownWarning(ShownQuote, frozen=True, kw_only=True):
    """An Event, a failed condition or an eviction of the subjects in `objects`. It was said `last` then."""

    objects: tuple[str, ...]
    last: str


class ShownFinding(msgspec.Struct, Coded, frozen=True, kw_only=True):
    """A Finding in words. `text` is `summary` and `clauses` as one sentence; `objects` are subjects.

    It `repeats` what another finding says more exactly.
    """

    stage: Stage
    code: str
    status: Effect
    text: str
    summary: str
    clauses: tuple[str, ...]
    objects: tuple[str, ...]
    said: ShownQuote | None
    agrees: bool | None
    repeats: bool = False
    topic: Topic | msgspec.UnsetType = msgspec.UNSET

    @property
    def details(self) -> str:
        """`text` without the summary, unless that is all."""
        return self.text.removeprefix(f"{self.summary}: ")


class JobCounts(msgspec.Struct, frozen=True, kw_only=True):
    """A job and its Pods. `wanted` are those that it wants now; None if its object was not read."""

    kind: str
    namespace: str
    name: str
    wanted: int | None
    created: int
    bound: int
    running: int

    @property
    def subject(self) -> str:
        return f"{self.kind}/{self.namespace}/{self.name}"


class ShownAdmission(msgspec.Struct, frozen=True, kw_only=True):
    """What Kueue would do with a Workload now: `admitted`, `preempts` or `waits`.

    `flavors` and `counts` are by pod set. `victims` are the subjects that the reader may see.
    """

    outcome: str
    flavors: dict[str, dict[str, str]]
    counts: dict[str, int]
    victims: tuple[str, ...]


def shown_finding(finding: Finding, audience: Audience) -> ShownFinding:
    """`finding` without what `audience` may not see."""
    summary, clauses = audience.text(finding.summary), tuple(map(audience.text, finding.clauses))
    refs = (*finding.objects, *refs_in((finding.summary, *finding.clauses)))
    return ShownFinding(
        stage=finding.stage,
        code=finding.code,
        status=finding.status,
        text=audience.text(finding.sentence),
        summary=summary,
        clauses=clauses,
        objects=tuple(filter(audience.sees, dict.fromkeys(ref.subject for ref in refs))),
        said=None if finding.said is None else _shown_quote(finding.said),
        agrees=finding.agrees,
        repeats=bool(finding.repeats),
        topic=finding.topic or msgspec.UNSET,
    )


def shown_warnings(warnings: Iterable[tuple[Ref, Quoted]], audience: Audience) -> tuple[ShownWarning, ...]:
    """`warnings` in their order. The same words about several objects are one."""
    same: dict[tuple[str, str], tuple[Quoted, dict[str, None]]] = {}
    for about, said in warnings:
        same.setdefault((said.reason, said.message), (said, {}))[1][audience.subject(about.subject)] = None
    return tuple(
        ShownWarning(
            **msgspec.structs.asdict(_shown_quote(said)),
            objects=tuple(objects),
            last=rfc3339(said.last) if said.last else "",
        )
        for said, objects in same.values()
    )


def _shown_quote(said: Quoted) -> ShownQuote:
    since = rfc3339(said.since) if said.since else ""
    message = cut_message(said.message, LONGEST_TEXT)
    return ShownQuote(by=said.by, reason=said.reason, message=message, since=since)
