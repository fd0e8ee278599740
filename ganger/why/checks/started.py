"""Whether a job has started, and how many of its Pods have come how far.

A job has started if the Pods that it needs run their main containers, or have succeeded. That needs proof:
a Pod that is bound, and of which no fault is known, is only under way.
"""

import enum
from collections import Counter
from collections.abc import Sequence
from typing import Final

from ganger.domain.kube.resources import is_sidecar
from ganger.domain.objects import COMPOSITE, Group, Pod
from ganger.interpreting import job_life as life
from ganger.interpreting.findings.codes import Code, Trait
from ganger.interpreting.findings.finding import Effect, Finding, Stage
from ganger.interpreting.findings.shown import JobCounts
from ganger.interpreting.job_life import min_pods_of_tree
from ganger.interpreting.workloads.jobs.reader import OperatorProgress
from ganger.interpreting.workloads.read_kinds.pod_status import stored_trouble_status
from ganger.interpreting.workloads.reporters.kubelet import ContainerReport, container_reports
from ganger.why.case.absent_members import gang_shortfall
from ganger.why.case.case import Case
from ganger.why.case.cron_runs import may_miss_runs
from ganger.why.case.failed_pods import has_failed_without_survivors
from ganger.why.case.succeeded_group import has_succeeded_earlier
from ganger.why.checks.common.job_parts import parsed_top_level_job
from ganger.why.checks.common.node_health import is_node_lost

_PER_POD_STAGES: Final = (Stage.CREATION, Stage.SCHEDULING)
"""The stages whose blocked Pods do not count once a gang has its minimum."""
_NOT_BEGUN: Final = (OperatorProgress.WAITS, OperatorProgress.WAITS_FOR_READY)


class _Start(enum.Enum):
    """The verdict of a rule. A rule that leaves the question to the next rule returns None instead."""

    YES = True
    NO = False
    UNKNOWN = None

    @property
    def has_started(self) -> bool | None:
        return None if self is _Start.UNKNOWN else self is _Start.YES


def has_started(case: Case, findings: Sequence[Finding]) -> bool | None:
    """Whether enough Pods run, and no stage blocks the job; None if ganger cannot tell.

    The first rule that has a verdict decides.
    """
    rules = (
        _judge_by_end,
        _judge_by_unseen_pods,
        _judge_by_blocked_stage,
        _judge_by_operator_status,
        _judge_by_pods,
    )
    for rule in rules:
        if (verdict := rule(case, findings)) is not None:
            return verdict.has_started
    return _judge_without_enough_pods(case, findings).has_started


def _judge_by_end(case: Case, findings: Sequence[Finding]) -> _Start | None:
    """Count a job, a group or a Workload that has ended as started if it has succeeded."""
    if case.cached(has_succeeded_earlier):
        return _Start.YES
    facts = parsed_top_level_job(case)
    if facts is not None and facts.has_ended:
        return _Start(facts.succeeded is not None)
    for finding in findings:
        if finding.code == Code.QUEUE_FINISHED:
            return _Start(not finding.is_blocking)
    return None


def _judge_by_unseen_pods(case: Case, findings: Sequence[Finding]) -> _Start | None:
    """Judge a job whose Pods are in another cluster, were not read, or cannot be counted."""
    if runs_under_other_controller(case):
        return _Start.YES
    if _has_code(findings, Code.CONTROLLER_PODS_NOT_READ) and case.job.pending:
        return _Start.NO
    if any(each.has(Trait.HIDES_START) for each in findings):
        return _Start.UNKNOWN
    if any(part.violates_job_kind for part in case.job.parts):
        return _Start.UNKNOWN
    return None


def _judge_by_blocked_stage(case: Case, findings: Sequence[Finding]) -> _Start | None:
    """Judge a job that is blocked as a whole, or whose schedule may block it."""
    blocked = _blocked_stages(findings)
    if not blocked.issubset(_PER_POD_STAGES):
        return _Start.NO
    if not blocked and _has_code(findings, Code.CONTROLLER_SCHEDULE_UNKNOWN):
        return _Start.UNKNOWN
    return None


def _judge_by_operator_status(case: Case, findings: Sequence[Finding]) -> _Start | None:
    """Follow the job's status, except on a copy of the cluster, where no operator writes it."""
    facts = parsed_top_level_job(case)
    if facts is None or case.forked_at is not None:
        return None
    if facts.reports_progress(*_NOT_BEGUN):
        return _Start.NO
    if facts.reports_progress(OperatorProgress.RUNS) and not facts.roles:
        return _Start.YES  # on the Pods of another job
    return None


def _judge_by_pods(case: Case, findings: Sequence[Finding]) -> _Start | None:
    """Judge by the Pods that run or have succeeded. Only a job with a known minimum can spare a Pod."""
    job = case.job
    blocked = _blocked_stages(findings)
    have_all_succeeded = bool(job.pods) and all(pod.phase == "Succeeded" for pod in job.pods)
    if have_all_succeeded and not job.missing:
        return _Start(Stage.CREATION not in blocked)
    if blocked and not (job.needed or _is_sized_by_gang_minimum(case)):
        return _Start.NO
    if job.pending and not job.bound:
        return None  # a run is over with its last running Pod, however many have succeeded
    return _Start.YES if case.cached(enough_pods_run) else None


def _judge_without_enough_pods(case: Case, findings: Sequence[Finding]) -> _Start:
    """Count the job as not started, unless a finding doubts that, or nothing shows that it needs Pods."""
    if any(each.doubts_start for each in findings):
        return _Start.UNKNOWN
    job = case.job
    needs_pods = job.needed is not None or job.pods or job.groups
    if needs_pods or any(each.status is Effect.WOULD_BLOCK for each in findings):
        return _Start.NO
    return _Start.UNKNOWN


def _has_code(findings: Sequence[Finding], *codes: str) -> bool:
    return any(each.code in codes for each in findings)


def _blocked_stages(findings: Sequence[Finding]) -> set[Stage]:
    return {each.stage for each in findings if each.is_blocking}


def is_failed_group(case: Case) -> bool:
    """Return True if too few Pods of a group have succeeded, the rest failed, and no job object was read."""
    job = case.job
    if not job.groups or any(part.facts for part in job.parts):
        return False
    return has_failed_without_survivors(job) and not enough_pods_run(case)


def runs_under_other_controller(case: Case) -> bool:
    """Return True if another controller manages the job and reports it running, as MultiKueue does."""
    facts = case.job.parts[0].facts if case.job.parts and not case.job.pods else None
    return (
        facts is not None
        and bool(facts.manager)
        and not facts.suspended
        and facts.reports_progress(OperatorProgress.RUNS)
    )


def is_pod_running(case: Case, pod: Pod) -> bool:
    """Return True if the Pod's phase is Running, no container is failing, and its node is not lost."""
    return pod.phase == "Running" and not (runs_on_lost_node(case, pod) or failing_containers(case, pod))


def runs_on_lost_node(case: Case, pod: Pod) -> bool:
    """Whether `pod` has the phase Running only because no kubelet is left to change it."""
    return pod.phase == "Running" and pod.node is not None and is_node_lost(case, pod.node)


def failing_containers(case: Case, pod: Pod) -> list[ContainerReport]:
    """Return a running Pod's failing containers. Sidecars count until the main containers have ended."""
    if (status := stored_trouble_status(case.state, pod)) is None:
        return []
    containers = list(container_reports(status))
    goes_on = any(not (each.is_init or each.has_ended) for each in containers)
    failing = (each for each in containers if not each.is_healthy(case.now))
    return [each for each in failing if not each.is_init or (goes_on and is_sidecar_of(case, pod, each))]


def is_sidecar_of(case: Case, pod: Pod, container: ContainerReport) -> bool:
    first = case.manifests_at([pod.manifest])[pod.manifest]["spec"].get("initContainers") or ()
    return any(is_sidecar(each) for each in first if each.get("name") == container.name)


def enough_pods_run(case: Case) -> bool:
    return case.cached(job_state_from_pods) is life.JobState.RUNNING


def enough_pods_are_bound(case: Case) -> bool:
    return case.cached(job_state_from_pods) >= life.JobState.STARTING


def job_state_from_pods(case: Case) -> life.JobState:
    """Return the job's state (waiting, starting or running) from its bound and running Pods.

    A terminating Pod does not count as running if it is in a gang, or if a controller will replace it.
    """
    job = case.job
    is_replaced = bool(job.parts) and job.needed is not None
    bound = job.bound
    misses_terminating_pods = is_replaced or bool(job.groups)
    lasting = (pod for pod in bound if pod.deletion is None or not misses_terminating_pods)
    running = [pod for pod in lasting if is_pod_running(case, pod)]
    if job.needed is not None:
        return (
            life.job_state_of(job.needed, len(bound), len(running)) if job.needed else life.JobState.RUNNING
        )
    of_all = life.job_state_of(len(job.pending) + len(bound), len(bound), len(running))
    if not _all_pending_pods_in_groups(case):
        return of_all
    of_gangs = min(_job_state_of_gang(case, group, bound, running) for group in job.groups)
    return of_gangs if _is_sized_by_gang_minimum(case) else min(of_gangs, of_all)


def _all_pending_pods_in_groups(case: Case) -> bool:
    return bool(case.job.groups) and all(pod.group is not None for pod in case.job.pending)


def _is_sized_by_gang_minimum(case: Case) -> bool:
    """Return True if the minimums of the job's groups decide how many Pods are enough."""
    job = case.job
    has_minimums = all(group.min_count > 1 or not job.parts for group in job.groups)
    return job.needed is None and has_minimums and _all_pending_pods_in_groups(case)


def _job_state_of_gang(
    case: Case, group: Group, bound: Sequence[Pod], running: Sequence[Pod]
) -> life.JobState:
    """Return a gang's state (waiting, starting or running) by its minimum. Succeeded Pods count too."""
    tree = case.state.forest.tree(group)
    needs = min_pods_of_tree(tree)
    done = [pod for pod in case.job.pods if pod.phase == "Succeeded"]
    sizes = (Counter(pod.group for pod in (*pods, *done)) for pods in (bound, running))
    return life.job_state_of(needs, *(needs - tree.count_missing_pods(each.__getitem__) for each in sizes))


def is_obviously_running(case: Case) -> bool:
    """Return True if all the job's Pods run or succeeded and none seems missing, without running checks."""
    job, state = case.job, case.state
    if not job.pods or job.missing or may_miss_runs(case) or _may_have_outdated_status(case):
        return False
    for pod in job.pods:
        stays = pod.deletion is None and pod.node in state.node_records
        if pod.phase != "Succeeded" and not (stays and is_pod_running(case, pod)):
            return False
    for part in job.parts:
        facts = part.facts
        if case.kube_events_about(part.uid) or (
            facts and (facts.suspended or facts.failed or facts.reports_progress(*_NOT_BEGUN))
        ):
            return False
    if case.ref.kind == COMPOSITE and not job.parts and gang_shortfall(case):
        return False
    sizes = Counter(pod.group for pod in job.pods)
    leaves = (leaf for root in job.groups for leaf in state.leaf_group_keys(root.kind, root.key))
    return all(sizes[leaf] >= state.groups[leaf].min_count for leaf in leaves)


def _may_have_outdated_status(case: Case) -> bool:
    """Return True if the job reports that it runs, although a part of it has ended."""
    top = parsed_top_level_job(case)
    if top is None or not top.reports_progress(OperatorProgress.RUNS):
        return False
    return any(part.facts and part.facts.has_ended for part in case.job.parts)


def job_pod_counts(case: Case) -> JobCounts:
    job = case.job
    ref = job.parts[0].ref if job.parts else case.ref
    return JobCounts(
        kind=ref.kind,
        namespace=ref.namespace,
        name=ref.name,
        wanted=job.replicas_without_surge,
        created=sum(not pod.terminal for pod in job.pods),
        bound=len(job.bound),
        running=sum(is_pod_running(case, pod) for pod in job.bound),
        failed=sum(pod.phase == "Failed" for pod in job.pods),
    )
