"""A gang's first Pods wait for later Pods, which are created only after the first Pods are placed."""

from collections import Counter
from collections.abc import Iterator
from typing import Final

from ganger.domain.default_configuration import with_gpu_policy
from ganger.domain.kube.phrase import Ref
from ganger.domain.objects import Group
from ganger.interpreting.admission.configuration.write import dump_configuration
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.edits import Configure
from ganger.interpreting.findings.finding import Effect, Finding, Fix, Remedy
from ganger.interpreting.workloads.jobs.reader import CreationOrder, is_active
from ganger.interpreting.workloads.read_kinds.published_policy import published_policy
from ganger.why.case.case import Case
from ganger.why.case.scheduling_unit import SchedulingState
from ganger.why.checks.check import Check
from ganger.why.checks.common.job_parts import unfinished_job_objects

_MINIMUM_WORDS: Final = ("minCount", "minAvailable", "minMember")
"""The words for the minimum of a gang in the messages of schedulers."""


class PodCreationCycleCheck(Check):
    """The scheduler and the job's controller wait for each other.

    The scheduler needs all Pods of the gang, but the controller creates the remaining Pods only after the
    first Pods are bound or ready. Remove `dependsOn`, `InOrder`, `LeaderReady`, `OrderedReady` or
    `exclusive-topology`, or lower the gang's minimum. The policy `gpu` can start gangs with `LeaderReady` or
    `exclusive-topology`. See docs/reference/scheduler.md#exclusive-topology.
    """

    codes = (Code.CONTROLLER_CIRCLE,)

    def applies(self, case: Case) -> bool:
        return bool(case.job.missing and case.job.pending and case.job.groups)

    def run(self, case: Case) -> Iterator[Finding]:
        for part, facts in unfinished_job_objects(case):
            if (
                facts.order
                and (short := _gang_needing_later_pods(case, facts.order))
                and _scheduler_awaits_members(case)
            ):
                yield _circular_wait_finding(case, part.ref, facts.order, *short)
                return


def _gang_needing_later_pods(case: Case, order: CreationOrder) -> tuple[Group, int] | None:
    """Find a gang whose minimum needs Pods that are created later; return it and its size without them."""
    job = case.job
    later = sum(role.number for role in job.missing if role.name in order.later)
    coming = sum(role.number for role in job.missing) - later
    sizes = Counter(pod.group for pod in job.pods if is_active(pod))
    placed = {pod.group for pod in job.pods if pod.node is not None}
    for key in dict.fromkeys(pod.group for pod in job.pending if pod.group not in placed):
        gang, first = case.state.groups.get(key or ""), sizes[key] + coming
        if gang is not None and first < gang.min_count <= first + later:
            return gang, first
    return None


def _scheduler_awaits_members(case: Case) -> bool:
    """Return True if the scheduler waits for more Pods of the gang before it binds any.

    The default scheduler ignores third-party PodGroups, so it does not wait for their members.
    """
    unit = case.unit
    if (
        unit is None
        or unit.reported.refuses_leaders_with_followers
        or any(pod.spec.gates for pod in unit.pods)
    ):
        return False
    is_reported = any(word in message for message in unit.reported.messages for word in _MINIMUM_WORDS)
    return is_reported or unit.scheduling_state is SchedulingState.GATED


def _circular_wait_finding(
    case: Case, ordered: Ref, order: CreationOrder, gang: Group, first: int
) -> Finding:
    remedies = []
    published = (published_policy(case.state, pod.spec.scheduler) for pod in case.job.pending[:1])
    is_gpu = case.state.policy is not None or any(each and each.is_gpu for each in published)
    if gang.followers and not is_gpu:  # only Pods for ganger have them
        way_out = "use --policy gpu, which binds the first Pods where the others would fit"
        document = dump_configuration(with_gpu_policy(case.state.config))
        edits = (Configure(document),) if case.state.schedules else ()
        remedies.append(Remedy(kind=Fix.USE_POLICY_GPU, phrase=(way_out,), edits=edits))
    if order.way_out:
        remedies.append(Remedy(kind=Fix.CHANGE_ORDER, phrase=("submit ", ordered, f" {order.way_out}")))
    remedies.append(
        Remedy(
            kind=Fix.FIX_MINIMUM,
            phrase=(f"give the gang a minimum of {first}, so that the others are placed one by one",),
        )
    )
    return Finding(
        code=Code.CONTROLLER_CIRCLE,
        status=Effect.BLOCKS,
        summary=(f"its gang needs {gang.min_count} Pods at once, but {order.rule}",),
        clauses=(
            (f"the scheduler binds no Pod until {gang.min_count} exist, so its Pods wait for each other",),
        ),
        said=None if case.unit is None else case.unit.reported.refusal_quote,
        remedies=tuple(remedies),
    )
