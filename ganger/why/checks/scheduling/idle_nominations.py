"""A gang that has preempted, and cannot start any more, keeps the nodes that a job needs."""

from collections.abc import Sequence
from typing import Final

from ganger.domain.kube.phrase import Phrase, Ref, join_first_few
from ganger.domain.kube.times import rfc3339
from ganger.domain.kube.wording import by_count, compress_names, first_few
from ganger.domain.nodes.eligibility import node_eligibility
from ganger.domain.objects import Pod
from ganger.domain.scheduling.nominated_nodes import blocking_preemptors, node_usage_for
from ganger.domain.state.gpu.idle_nominations import nomination_expiry_times
from ganger.domain.state.state import State
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.finding import Effect, Finding, Fix, Refusal, Remedy
from ganger.trial.lasting_nominations import pods_with_lasting_nomination
from ganger.why.case.case import Case
from ganger.why.checks.common.in_the_way import ganger_why_command

_AWAIT_END: Final = Remedy(kind=Fix.WAIT, phrase=("wait until that reservation expires",))


def idle_nominated_pods(state: State, priority: int, own: Sequence[Pod]) -> list[Pod]:
    """Return the nominated Pods that cannot start, and keep the Pods `own` from a node that suits them."""
    keys = {*nomination_expiry_times(state), *(pod.key for pod in pods_with_lasting_nomination(state))}
    idle = [pod for pod in blocking_preemptors(state, priority, own) if pod.key in keys]
    if not idle:
        return []
    usage = node_usage_for(state, own)
    suitable = [node_eligibility(usage, shape).allowed for shape in {pod.spec.shape for pod in own}]
    in_the_way = (
        pod for pod in idle if any(each[usage.columns.row[str(pod.nominated)]] for each in suitable)
    )
    return sorted(in_the_way, key=lambda pod: pod.key)


def idle_nomination_finding(case: Case, pods: Sequence[Pod], jobs: Sequence[Ref]) -> Finding:
    """Return the finding for the idle nominated `pods` in the job's way, which belong to `jobs`."""
    where = first_few(compress_names(sorted({str(pod.nominated) for pod in pods})))
    who = join_first_few((job,) for job in jobs)
    expiries = nomination_expiry_times(case.state)
    end = max((expiries[pod.key] for pod in pods if pod.key in expiries), default=None)
    return Finding(
        code=Code.SCHEDULING_HELD_FOR_ANOTHER,
        status=Effect.BLOCKS if end is None else Effect.WAITS,
        refusal=Refusal.BY_NODES,
        summary=(
            f"the capacity that it needs on {where} is reserved for ",
            *who,
            f", which {by_count(len(jobs), 'is', 'are')} nominated there but cannot start",
        ),
        clauses=(_describe_end(end),),
        objects=tuple(Ref.parse(pod.subject) for pod in pods[:3]),
        remedies=(_inquiry(jobs[0]) if end is None else _AWAIT_END,),
        said=None if case.unit is None else case.unit.reported.refusal_quote,
    )


def _describe_end(end_us: int | None) -> Phrase:
    if end_us is None:
        return ("a gated gang is not tried, so it keeps its nominated nodes until it is complete or deleted",)
    return (f"that reservation expires at {rfc3339(end_us)}",)


def _inquiry(job: Ref) -> Remedy:
    return Remedy(
        kind=Fix.REPAIR_OTHER_JOB,
        phrase=("find out why ", job, " cannot start, and get it fixed or deleted"),
        subjects=(job.subject,),
        commands=(ganger_why_command(job),),
        is_exact_repair=True,
    )
