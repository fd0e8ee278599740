"""Checks that look at one Pod at a time. Equal faults of many Pods are one finding."""

from collections.abc import Iterable, Iterator
from typing import NamedTuple

from ganger.domain.kube.ages import format_duration
from ganger.domain.kube.phrase import Phrase, Ref, join_first_few
from ganger.domain.kube.wording import by_count, first_few, its_pods_clause
from ganger.domain.objects import POD_GROUP, Pod
from ganger.interpreting.findings.finding import Effect, Finding, Quoted, Remedy
from ganger.interpreting.findings.remedy_kinds import RemedyKind
from ganger.interpreting.workloads.jobs.job_view import JobView
from ganger.why.case.case import Case
from ganger.why.case.failed_pods import has_failed_part


class PodFault(NamedTuple):
    """A fault of one Pod. Faults with the same `code` and `clauses` are equal.

    `happens` is a verb phrase that suits one Pod or many, such as "cannot mount a volume". `names_nodes` and
    `names_pods` make the finding list the affected nodes or Pods. `since` is when this state began, in
    microseconds; the finding names the earliest.
    """

    code: str
    happens: str
    clauses: tuple[Phrase, ...]
    remedies: tuple[Remedy, ...] = ()
    said: Quoted | None = None
    status: Effect = Effect.BLOCKS
    names_nodes: bool = False
    since: int = 0
    names_pods: bool = False


def findings_from_pod_faults(case: Case, faults: Iterable[tuple[Pod, PodFault]]) -> Iterator[Finding]:
    """Merge equal faults of many Pods into one finding each, the most frequent first.

    The quote and the remedies are those of the first Pod.
    """
    equal: dict[object, tuple[PodFault, list[Pod]]] = {}
    times: dict[object, list[int]] = {}
    for pod, fault in faults:
        times.setdefault((fault.code, fault.clauses), []).append(fault.since)
        equal.setdefault((fault.code, fault.clauses), (fault, []))[1].append(pod)
    for fault, pods in sorted(equal.values(), key=lambda each: -len(each[1])):
        nodes = sorted({pod.node for pod in pods if pod.node}) if fault.names_nodes else []
        since = min(filter(None, times[fault.code, fault.clauses]), default=0)
        place = f" on {by_count(len(nodes), 'node', 'nodes')} {first_few(nodes)}" if nodes else ""
        whence = (
            f"this has been so{place} for {format_duration(case.now - since)}" if since else f"this is{place}"
        )
        where: list[Phrase] = [(whence,)] if nodes or since else []
        if fault.names_pods:
            names = join_first_few((Ref.parse(pod.subject),) for pod in pods)
            where = [(by_count(len(pods), "this is ", "these are "), *names, place)]
        yield Finding(
            code=fault.code,
            status=fault.status,
            summary=(f"{describe_pod_count(case, len(pods))} {fault.happens}",),
            clauses=(*fault.clauses, *where),
            objects=tuple(Ref.parse(pod.subject) for pod in pods[:3]),
            said=fault.said,
            remedies=fault.remedies,
        )


def describe_pod_count(case: Case, count: int) -> str:
    """Return a subject such as `2 of its 4 Pods`, `its 4 Pods` or `its Pod`."""
    total = total_pod_count(case.job)
    return "it" if case.ref.kind == "Pod" and count >= total else its_pods_clause(count, total)


def total_pod_count(job: JobView) -> int:
    """Return how many Pods the job wants; all its Pods if it has failed after some had succeeded."""
    if has_failed_part(job) and any(pod.phase == "Succeeded" for pod in job.pods):
        return len(job.pods)
    return job.wanted or len(job.pods)


def untested_remedy(kind: RemedyKind, text: str, *commands: str) -> tuple[Remedy, ...]:
    """Return a tuple with one remedy that cannot be tested on a copy of the cluster."""
    return (Remedy(kind=kind, phrase=(text,), commands=commands),)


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
