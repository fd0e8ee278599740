"""A gang that a Queue of Volcano gates."""

from collections.abc import Iterator, Sequence
from functools import partial
from heapq import nlargest
from typing import Final

from msgspec.structs import replace

from ganger.domain.kube.phrase import Phrase, join_first_few
from ganger.domain.kube.readable_amounts import gpus_first_key, round_up_to_quota_unit
from ganger.domain.kube.resources import to_quantity
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.commands import Command
from ganger.interpreting.findings.finding import Finding, Fix, Remedy, Stage
from ganger.interpreting.quota.gang_queues import GangQueues, QueuedGang, QuotaOverrun
from ganger.interpreting.quota.volcano import (
    CAPABILITY,
    CLUSTER,
    GUARANTEES,
    OVERCOMMIT,
    PENDING,
    ROOT,
    SHARE,
    assume_enqueued,
    exceeded_capabilities,
    exceeded_cluster_capacity,
    exceeded_limits_of_present_nodes,
    exceeded_overcommit_limits,
    exceeded_volcano_limits,
    exceeded_weighted_shares,
    queues_over_share,
    uses_capacity_plugin,
)
from ganger.interpreting.workloads.jobs.owners import VOLCANO_JOB
from ganger.interpreting.workloads.queues.volcano import CAPACITY_ASSUMPTION, VOLCANO_QUEUES
from ganger.why.case.case import Case
from ganger.why.case.scheduling_unit import SchedulingState
from ganger.why.checks.awaited.quota_users import should_examine_other_jobs
from ganger.why.checks.common.scale_up import autoscaler_for_job
from ganger.why.checks.queue.gang_queues import (
    GangQueueCheck,
    amount_text,
    merge_raise_remedies,
    own_queue,
    queue_ref,
    raise_queue_field_remedy,
)
lazy from ganger.why.case.planned_pods import plan_job_with_all_pods

_ASSUMPTIONS: Final = {
    SHARE: "ganger assumes Volcano's default configuration (the plugin proportion, and no reclaim)",
    OVERCOMMIT: "ganger assumes that Volcano has its default overcommit-factor of 1.2",
}
"""The rules that depend on Volcano's configuration. The limits in a job's own Queue do not."""

_KINDS_THAT_AWAIT_ENQUEUE: Final = (
    VOLCANO_JOB,
    "JAXJob.kubeflow.org",
    "PaddleJob.kubeflow.org",
    "PyTorchJob.kubeflow.org",
    "SparkApplication.sparkoperator.k8s.io",
    "TFJob.kubeflow.org",
    "XGBoostJob.kubeflow.org",
)
"""The kinds that lack Pods while their PodGroup is Pending, although `whatif` makes all Pods at once."""


class VolcanoQueueCheck(GangQueueCheck):
    reader = VOLCANO_QUEUES
    reads = (VOLCANO_QUEUES.queue_kind,)

    def findings_for_gang(self, case: Case, tree: GangQueues, gang: QueuedGang) -> Iterator[Finding]:
        queue = own_queue(gang.queue)
        if (state := tree.queues[gang.queue].state) != "Open":
            command = Command(
                "vcctl", "queue", ("operate", "-a", "open", "-n", gang.queue), spans_cluster=True
            )
            how = state.lower() if state in ("Closed", "Closing") else f"not open (its state is {state})"
            yield self.unusable_queue_finding(("Volcano's ", queue, f" is {how}"), ("open ", queue), command)
        if uses_capacity_plugin(tree):
            yield from self.non_leaf_queue_findings(tree, gang)
        if case.original is not None:  # no Volcano has run on a copy
            gang = _with_reduced_min_resources(case, gang)
        overruns = exceeded_volcano_limits(tree, gang)
        if not overruns and (over := _cluster_size_overrun(case, tree, gang)) is not None:
            yield from self.over_limit_findings(case, tree, gang, [over])
            return
        if not overruns and case.unit is not None and case.unit.scheduling_state is SchedulingState.FITS:
            overruns = list(exceeded_weighted_shares(tree, gang))  # without room, the share only repeats that
        if not overruns and case.unit is not None and case.unit.reported.waits_for_capacity:
            overruns = sorted(
                exceeded_overcommit_limits(tree, gang), key=lambda each: gpus_first_key(each.resource)
            )[:1]
        if not overruns and case.original is not None and case.unit and case.unit.reported.gating_system:
            later = [
                *exceeded_overcommit_limits(tree, gang),
                *exceeded_weighted_shares(*assume_enqueued(tree, gang)),
            ]
            overruns = later if later and not _whole_job_does_not_fit(case) else []
        yield from self.over_limit_findings(case, tree, gang, overruns)

    def borrower_clauses(self, case: Case) -> Iterator[Phrase]:
        """Yield clauses on the queues above their share of the scarcest resource that the gang awaits."""
        if not self.applies(case) or (found := self.read_queues_and_gang(case)) is None:
            return
        tree, gang = found
        resource = min(gang.minimum, key=gpus_first_key, default="")
        if resource and gang.phase == PENDING and (above := list(queues_over_share(tree, gang, resource))):
            text = partial(amount_text, resource)
            yield join_first_few(
                (queue_ref(name), f" uses {text(used)} {resource} with a share of {text(share)}")
                for name, used, share in above
            )
            yield ("Volcano does not reclaim by default",)

    def assumptions_behind(self, gang: QueuedGang, overruns: Sequence[QuotaOverrun]) -> Iterator[Phrase]:
        rules = {over.rule for over in overruns}
        yield from ((text,) for rule, text in _ASSUMPTIONS.items() if rule in rules)
        if any(over.queue != gang.queue for over in overruns):
            yield (CAPACITY_ASSUMPTION,)

    def describe_rule(self, tree: GangQueues, over: QuotaOverrun) -> Phrase:
        if over.rule == OVERCOMMIT:
            return ("the plugin overcommit also counts each PodGroup that is Inqueue, and its limit",)
        if over.rule == CLUSTER:
            return ("Volcano limits each Queue to the total of all nodes, which",)
        if over.rule == CAPABILITY:
            return ("the Queue's spec.capability",)
        if over.rule == GUARANTEES:
            return (
                "after subtracting what is guaranteed to ",
                *_list_siblings_with_guarantee(tree, over),
                ", the limit",
            )
        rivals = {
            each.queue
            for each in tree.gangs.values()
            if over.resource in each.allocated or over.resource in each.pending
        }
        names = join_first_few((queue_ref(name),) for name in sorted(rivals - {over.queue}))
        return (
            "the Queue's share by spec.weight",
            *((", in competition with ", *names, ",") if names else ()),
        )

    def lift_limit_remedies(
        self, case: Case, tree: GangQueues, gang: QueuedGang, over: QuotaOverrun
    ) -> Iterator[Remedy]:
        if over.rule == CAPABILITY:
            overruns = exceeded_capabilities(tree, gang) if should_examine_other_jobs(case) else [over]
            yield merge_raise_remedies(list(map(_raise_capability_remedy, overruns)))
        elif over.rule == GUARANTEES:
            yield Remedy(
                kind=Fix.RAISE_QUOTA,
                phrase=("lower spec.guarantee of ", *_list_siblings_with_guarantee(tree, over)),
            )
        elif over.rule not in (CLUSTER, OVERCOMMIT):
            yield Remedy(kind=Fix.RAISE_QUOTA, phrase=("raise spec.weight of ", queue_ref(over.queue)))


def _cluster_size_overrun(case: Case, tree: GangQueues, gang: QueuedGang) -> QuotaOverrun | None:
    """Return the overrun if the gang exceeds the cluster's capacity, which caps its queue; else None.

    Only some Volcano configurations have this cap, so it counts only if Volcano's message blames the queue,
    or if its Pods would otherwise seem to get new nodes.
    In a what-if, a plain lack of free nodes is left to the scheduling checks.
    """
    if _autoscaler_that_lacks_pods(case):
        overruns = exceeded_limits_of_present_nodes(tree, gang)
    elif case.unit is not None and case.unit.reported.reports_volcano_queue_quota:
        overruns = list(exceeded_cluster_capacity(tree, gang))
    else:
        return None
    over = min(overruns, key=lambda each: (each.rule != CLUSTER, gpus_first_key(each.resource)), default=None)
    return None if over is None or (case.original is not None and _whole_job_does_not_fit(case)) else over


def _whole_job_does_not_fit(case: Case) -> bool:
    plan = plan_job_with_all_pods(case)
    if plan.entity is None or plan.entity.gate is not None:
        return False
    attempt = plan.trial.decide(plan.entity).attempt
    return attempt.outcome != "scheduled" and not attempt.victims


def _with_reduced_min_resources(case: Case, gang: QueuedGang) -> QueuedGang:
    """Return the gang with `minResources` lowered to what its Pods request, if a what-if changed the job."""
    job, before = case.job, (case.original or case).job
    is_same = (job.missing, job.needed) == (before.missing, before.needed) and not case.is_job_edited
    is_of_user = case.is_job_edited and gang.job.startswith("PodGroup/")  # no controller rewrites it
    if job.bound or is_same or is_of_user:
        return gang
    if not (shapes := [pod.spec.shape for pod in plan_job_with_all_pods(case).pods]):
        return gang
    needed = job.needed or len(shapes)
    minimum = {
        name: min(amount, sum(nlargest(needed, (int(shape.requested(name)) for shape in shapes))))
        for name, amount in gang.minimum.items()
    }
    return gang._replace(minimum=minimum, step=minimum if job.missing else gang.step)


def _raise_capability_remedy(over: QuotaOverrun) -> Remedy:
    enough = round_up_to_quota_unit(over.resource, over.used + over.asked)
    before, after = (to_quantity(over.resource, each) for each in (over.limit, enough))
    return raise_queue_field_remedy(
        VOLCANO_QUEUES.queue_kind, over.queue, ("spec", "capability", over.resource), before, after
    )


def _list_siblings_with_guarantee(tree: GangQueues, over: QuotaOverrun) -> Phrase:
    parent = tree.queues[over.queue].parent or ROOT
    return join_first_few(
        (queue_ref(name),)
        for name, each in sorted(tree.queues.items())
        if name != over.queue and (each.parent or ROOT) == parent and each.guarantee.get(over.resource)
    )


# Volcano enqueues a gang only if today's nodes are enough, and an autoscaler adds nodes only for Pods.
#
# Sources: Volcano, the actions `enqueue` and `allocate`, and `syncJob`; Kubeflow's training operator,
# `DelayPodCreationDueToPodGroup`. A higher `overcommit-factor` is no cure: `proportion` also caps each queue.


def with_pods_hidden_by_volcano(case: Case, findings: Sequence[Finding]) -> list[Finding] | None:
    """Return the findings with this deadlock and its cures; None if the job does not have it."""
    autoscaler = _autoscaler_that_lacks_pods(case)
    if not (autoscaler and _needs_nodes_to_be_enqueued(case)):
        return None
    # A resource that no node has is normal while its group is at zero nodes.
    kept = [each for each in findings if each.code != Code.SCHEDULING_RESOURCE_ABSENT]
    cause = next((each for each in kept if _is_about_size_of_cluster(case, each)), None)
    if cause is None:
        return None
    clauses = (
        (f"{autoscaler} adds no nodes for it, because an autoscaler sees only Pods that exist",),
        ("the job gets its Pods only after Volcano enqueues it, and Volcano waits for the nodes",),
    )
    remedies = (*cause.remedies, *_cures_for_hidden_pods(case, kept))
    explained = replace(cause, clauses=(*clauses, *cause.clauses), remedies=remedies)
    return [explained if each is cause else each for each in kept]


def _autoscaler_that_lacks_pods(case: Case) -> str:
    """Return the name of the cluster's autoscaler if it cannot see all Pods of the job; else empty."""
    if not (autoscaler := autoscaler_for_job(case)):
        return ""
    job = case.for_whole_job().job
    are_simulated = case.forked_at is not None and _kind_of_job(case) in _KINDS_THAT_AWAIT_ENQUEUE
    return autoscaler if job.missing or not job.pods or are_simulated else ""


def _kind_of_job(case: Case) -> str:
    return next((part.declared.name for part in case.job.parts if part.declared), "")


def _needs_nodes_to_be_enqueued(case: Case) -> bool:
    check = VolcanoQueueCheck()
    if case.unit is None or not check.applies(case):
        return False
    reported = case.unit.reported
    if case.forked_at is None and reported.waits_for_capacity:
        return True
    if (found := check.read_queues_and_gang(case)) is None:
        return reported.reports_volcano_queue_quota and not reported.admitted
    return bool(exceeded_limits_of_present_nodes(*found))


def _is_about_size_of_cluster(case: Case, finding: Finding) -> bool:
    if finding.code != Code.QUEUE_OVER_LIMIT:
        return finding.lacks_nodes
    found = VolcanoQueueCheck().read_queues_and_gang(case)
    return found is not None and not exceeded_capabilities(*found)


def _cures_for_hidden_pods(case: Case, findings: Sequence[Finding]) -> Iterator[Remedy]:
    yield Remedy(
        kind=Fix.SCALE_UP,
        phrase=(
            "remove enqueue from the actions in volcano-scheduler.conf, so that all jobs get Pods at once",
        ),
    )
    are_nodes_searched = any(each.needs_change and each.stage is Stage.SCHEDULING for each in findings)
    if not are_nodes_searched:
        yield Remedy(kind=Fix.SCALE_UP, phrase=("add the nodes by hand",))
    if _kind_of_job(case) != VOLCANO_JOB:  # its controller computes minResources, and writes it back
        yield Remedy(
            kind=Fix.CHANGE_TEMPLATE,
            phrase=("submit it with minResources in its PodGroup that fit on the current nodes",),
        )
