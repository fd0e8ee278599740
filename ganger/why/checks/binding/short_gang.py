"""A gang has Pods on nodes, but fewer than it needs."""

from collections.abc import Iterator

from ganger.domain.kube.phrase import Phrase, Ref, join_first_few
from ganger.domain.kube.times import LATEST, rfc3339
from ganger.domain.kube.wording import by_count, count_noun
from ganger.domain.objects import POD_GROUP, Group
from ganger.domain.scheduling.gpu.release import short_gangs_with_release_time
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.finding import Effect, Finding, Fix, Stage
from ganger.why.case.absent_members import Shortfall, gang_shortfall
from ganger.why.case.case import Case
from ganger.why.case.failed_pods import has_pod_controller
from ganger.why.checks.check import Check
from ganger.why.checks.common.pod_faults import untested_remedy
from ganger.why.checks.common.program_logs import remedy_prefix_unless_stalled


class GangBelowMinimumCheck(Check):
    """A gang has bound members, but is below its minimum, because a binding failed or a member was lost.

    Members that have succeeded count towards the minimum, and terminating members do not. The group can be
    `PartlyScheduled` with no Pod pending. If its Pods have no controller, create the missing Pods.
    """

    codes = ("binding.short",)
    tells_equal_jobs_apart = True

    def run(self, case: Case) -> Iterator[Finding]:
        # Of a single job, the checks of its controller report that.
        short = None if case.job.parts else case.cached(gang_shortfall)
        if short is not None and short.deleted_us is None:
            yield _missing_members_finding(case, short)
        entity = None if case.unit is None else case.unit.entity
        root = case.state.group_of(entity.name) if entity is not None and entity.is_short else None
        if root is None:
            return
        on_nodes = case.state.bound_pods_below(root.kind, root.key)
        bound = count_noun(sum(pod.deletion is None for pod in on_nodes), "member")
        needs = root.min_count if root.kind == POD_GROUP else count_noun(root.min_count, "whole group")
        yield Finding(
            code=self.codes[0],
            status=Effect.WAITS,
            summary=(f"its gang has only {bound} on nodes, and needs {needs}",),
            clauses=(
                ("the scheduler retries it before other gangs of the same priority",),
                *_release_clauses(case, root),
            ),
            remedies=untested_remedy(
                Fix.DELETE_MEMBERS, "to free the nodes meanwhile, suspend or delete the job"
            ),
            results_from=(Code.BINDING_FAILED,),
        )


def _release_clauses(case: Case, root: Group) -> Iterator[Phrase]:
    policy = case.state.policy
    for gang, at in short_gangs_with_release_time(case.state, policy) if policy else ():
        if gang.subject == root.subject and at <= LATEST:
            whom = "a job of the same or a higher priority"
            yield (f"from {rfc3339(at)}, ganger may evict its Pods for {whom}",)


def _missing_members_finding(case: Case, short: Shortfall) -> Finding:
    """Return the finding for a gang that needs new Pods, since no member waits for a node."""
    needs, noun = short.group.min_count, "Pod" if short.group.kind == POD_GROUP else "group"
    lacking = needs - short.counted
    summary = f"its gang is {count_noun(lacking, noun)} short of its minimum of {needs}"
    if short.terminating:
        are = by_count(short.terminating, "is", "are")
        summary = f"{short.terminating} of its Pods {are} terminating, and {summary}"
    succeeded = [("Pods that have succeeded count toward the minimum",)] if short.has_succeeded else []
    missing = by_count(lacking, "the missing Pod", f"the {lacking} missing Pods")
    if short.group.kind != POD_GROUP:
        missing = "the missing Pods"
    leaves = join_first_few((Ref.parse(each.subject),) for each in short.short_leaves)
    verb = by_count(len(short.short_leaves), "has", "have")
    if has_pod_controller(case, case.job):
        status, why = Effect.WAITS, "no Pod of the gang is pending"
        step = f"{remedy_prefix_unless_stalled(case)}find out why its controllers do not create {missing}"
    else:
        status, why = Effect.BLOCKS, "its Pods have no controller that would replace a lost Pod"
        step = f"create {missing}"
    return Finding(
        code="binding.short",
        status=status,
        summary=(summary,),
        clauses=(*([(*leaves, f" {verb} too few Pods")] if leaves else ()), (why,), *succeeded),
        remedies=untested_remedy(Fix.NEXT_STEP, step),
        results_from=(Stage.STARTUP,),
    )
