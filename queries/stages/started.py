"""Whether a job has started, and how many of its Pods have come how far."""

from collections import Counter
from collections.abc import Sequence
from typing import Final

from ganger.domain.findings.finding import Effect, Finding, Stage
from ganger.domain.findings.shown import JobCounts
from ganger.domain.state.objects import Group
from ganger.live.read_kinds.pod_status import trouble_of
from ganger.queries.stages.case import Case

_OF_SOME_PODS: Final = (Stage.CREATION, Stage.SCHEDULING)
"""What holds Pods at these stages does not count once a gang has its minimum."""


def has_started(case: Case, findings: Sequence[Finding]) -> bool | None:
    """Whether enough Pods are bound, and nothing keeps them from running; None if ganger cannot tell."""
    job = case.job
    facts = job.parts[0].facts if job.parts else None
    if facts is not None and facts.has_ended:
        return facts.succeeded is not None
    if ended := next((each for each in findings if each.code == "queue.finished"), None):
        return not ended.holds
    if any(each.code == "queue.sentElsewhere" for each in findings):
        return None
    holding = {finding.stage for finding in findings if finding.holds}
    if not holding.issubset(_OF_SOME_PODS):
        return False
    if job.pods and all(pod.phase == "Succeeded" for pod in job.pods) and not job.missing:
        return Stage.CREATION not in holding
    if job.needed is not None:
        return len(job.bound) >= job.needed and (job.needed > 0 or not holding)
    if job.groups and all(pod.group is not None for pod in job.pending):
        has_minimum = all(_has_minimum(case, group) for group in job.groups)
        is_gang = all(group.min_count > 1 or not job.parts for group in job.groups)
        if not has_minimum or is_gang:
            return has_minimum
    if holding or job.pending:
        return False
    if job.bound:
        return True
    return False if job.pods or any(each.status is Effect.WOULD_BLOCK for each in findings) else None


def _has_minimum(case: Case, group: Group) -> bool:
    """Members that have succeeded count."""
    children = case.state.forest.tree(group).children
    if children:
        return sum(_has_minimum(case, child.group) for child in children) >= group.min_count
    members = (pod for pod in case.job.pods if pod.group == group.key)
    done = sum(pod.phase == "Succeeded" or (pod.bound_to is not None and not pod.terminal) for pod in members)
    return done >= max(group.min_count, 1)


def plainly_runs(case: Case) -> bool:
    """Whether all its Pods run or have succeeded, and nothing hints at another one. It needs no check."""
    job, state = case.job, case.state
    if not job.pods or job.missing:
        return False
    for pod in job.pods:
        if pod.phase != "Succeeded" and (
            pod.phase != "Running" or pod.node not in state.node_records or trouble_of(state, pod)
        ):
            return False
    for part in job.parts:
        if case.said(part.uid) or (part.facts is not None and (part.facts.suspended or part.facts.failed)):
            return False
    sizes = Counter(pod.group for pod in job.pods)
    leaves = (leaf for root in job.groups for leaf in state.leaves_of(root.kind, root.key))
    return all(sizes[leaf] >= state.groups[leaf].min_count for leaf in leaves)


def counts_of(case: Case) -> JobCounts:
    job = case.job
    ref = job.parts[0].ref if job.parts else case.ref
    return JobCounts(
        kind=ref.kind,
        namespace=ref.namespace,
        name=ref.name,
        wanted=job.wanted,
        created=sum(not pod.terminal for pod in job.pods),
        bound=len(job.bound),
        running=sum(pod.phase == "Running" and trouble_of(case.state, pod) is None for pod in job.bound),
    )
