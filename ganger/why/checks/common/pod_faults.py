"""Checks that look at one Pod at a time. Equal faults of many Pods are one finding."""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from ganger.domain.kube.phrase import Phrase, Ref, join_first_few, phrase
from ganger.domain.kube.wording import by_count, first_few, its_pods_clause
from ganger.domain.objects import POD_GROUP, Pod
from ganger.interpreting.findings.commands import Command
from ganger.interpreting.findings.finding import Effect, Finding, Quoted, Remedy
from ganger.interpreting.findings.remedy_kinds import RemedyKind
from ganger.interpreting.workloads.jobs.job_view import JobView
from ganger.text.ages import format_duration
from ganger.why.case.case import Case
from ganger.why.case.failed_pods import has_failed_part


@dataclass(frozen=True)
class OfPods:
    """A cause that begins with the affected Pods, as in `2 of its 4 Pods were evicted`."""

    one: str
    """The verb for one Pod."""
    many: str
    rest: str = ""


@dataclass(frozen=True)
class OfNodes:
    """A cause that begins with the nodes of the affected Pods, as in `node n1 is not ready`."""

    one: str
    """The verb for one node."""
    many: str
    rest: str = ""


Cause = Phrase | OfPods | OfNodes


class PodFault(NamedTuple):
    """A fault of one Pod. Its `cause` becomes the summary of the finding, and `clauses` are further facts.

    These name neither the Pod nor its node, so that many Pods can share a finding. `names_nodes` and
    `names_pods` make the finding list the affected nodes or Pods. `since` is when this state began, in
    microseconds; the finding names the earliest.
    """

    code: str
    cause: Cause
    clauses: tuple[Phrase, ...] = ()
    remedies: tuple[Remedy, ...] = ()
    said: Quoted | None = None
    status: Effect = Effect.BLOCKS
    names_nodes: bool = False
    since: int = 0
    names_pods: bool = False

    @property
    def key(self) -> tuple[str, Cause, tuple[Phrase, ...]]:
        """What equal faults have in common."""
        return self.code, self.cause, self.clauses


def findings_from_pod_faults(case: Case, faults: Iterable[tuple[Pod, PodFault]]) -> Iterator[Finding]:
    """Merge equal faults of many Pods into one finding each, the most frequent first.

    The quote and the remedies are those of the first Pod.
    """
    equal: dict[object, list[tuple[Pod, PodFault]]] = {}
    for pod, fault in faults:
        equal.setdefault(fault.key, []).append((pod, fault))
    for alike in sorted(equal.values(), key=len, reverse=True):
        pods, fault = [pod for pod, _ in alike], alike[0][1]
        since = min((each.since for _, each in alike if each.since), default=0)
        affected = _describe_affected_pods(case, fault, pods, since)
        yield Finding(
            code=fault.code,
            status=fault.status,
            summary=describe_cause(case, fault.cause, pods),
            clauses=(*fault.clauses, affected) if affected else fault.clauses,
            objects=tuple(Ref.parse(pod.subject) for pod in pods[:3]),
            affected_pods=len(pods),
            said=fault.said,
            remedies=fault.remedies,
        )


def describe_cause(case: Case, cause: Cause, pods: Sequence[Pod]) -> Phrase:
    """Return the sentence for a cause that affects `pods`."""
    if isinstance(cause, OfPods):
        subject, count = describe_pod_count(case, len(pods)), len(pods)
    elif isinstance(cause, OfNodes):
        nodes = _nodes_of(pods)
        subject, count = _name_nodes(nodes, most=2), len(nodes)
    else:
        return cause
    return (f"{subject} {by_count(count, cause.one, cause.many)} {cause.rest}".rstrip(),)


def _describe_affected_pods(case: Case, fault: PodFault, pods: Sequence[Pod], since: int) -> Phrase:
    """Return which Pods are affected, where and for how long; empty if that adds nothing to the cause."""
    count = len(pods)
    nodes = _nodes_of(pods) if fault.names_nodes else []
    place = f" on {_name_nodes(nodes, most=3)}" if nodes else ""
    if fault.names_pods:
        names = join_first_few((Ref.parse(pod.subject),) for pod in pods)
        return *names, f" {by_count(count, 'was', 'were')}{place}"
    subject = describe_pod_count(case, count)
    if since:
        lasted = format_duration(case.now - since)
        return (f"{subject} {by_count(count, 'has', 'have')} been in this state{place} for {lasted}",)
    if count < total_pod_count(case.job) and not isinstance(fault.cause, OfPods):
        return (f"this affects {subject}{place}",)
    verbs = ("was", "were") if all(pod.terminal for pod in pods) else ("is", "are")
    return (f"{subject} {by_count(count, *verbs)}{place}",) if place else ()


def _nodes_of(pods: Iterable[Pod]) -> list[str]:
    return sorted({pod.node for pod in pods if pod.node})


def _name_nodes(nodes: Sequence[str], most: int) -> str:
    return f"{by_count(len(nodes), 'node', 'nodes')} {first_few(nodes, most)}"


def describe_pod_count(case: Case, count: int) -> str:
    """Return a subject such as `2 of its 4 Pods`, `its 4 Pods` or `its Pod`."""
    total = total_pod_count(case.job)
    return "it" if case.ref.kind == "Pod" and count >= total else its_pods_clause(count, total)


def total_pod_count(job: JobView) -> int:
    """Return how many Pods the job wants; all its Pods if it has failed after some had succeeded."""
    if has_failed_part(job) and any(pod.phase == "Succeeded" for pod in job.pods):
        return len(job.pods)
    return job.wanted or len(job.pods)


def untested_remedy(kind: RemedyKind, text: str | Phrase, *commands: Command) -> tuple[Remedy, ...]:
    """Return a tuple with one remedy that cannot be tested on a copy of the cluster."""
    return (Remedy(kind=kind, phrase=phrase(text), commands=commands),)


def needed_pod_count(job: JobView) -> int | None:
    """Return how many Pods the job needs: from its object, or else the minimum of its only gang."""
    if job.needed is None and len(job.groups) == 1:
        gang = job.groups[0]
        if gang.kind == POD_GROUP and gang.min_count > 1 and all(pod.group for pod in job.pods):
            return gang.min_count
    return job.needed


def unbound_pods(case: Case) -> list[Pod]:
    """Return the Pods that are still to be bound, also assumed ones; none if enough Pods are bound."""
    job = case.job
    if job.needed and len(job.bound) >= job.needed:
        return []
    return [pod for pod in job.pods if pod.bound_to is None and not pod.terminal and pod.deletion is None]
