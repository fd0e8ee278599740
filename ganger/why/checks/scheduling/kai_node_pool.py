"""Pods of KAI that fit only on the nodes of another node pool, or whose pool may have no scheduler."""

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Final

from ganger.domain.kube.phrase import Phrase
from ganger.domain.kube.wording import first_few
from ganger.domain.objects import POD_GROUP, Pod
from ganger.domain.queue.queue import Entity
from ganger.domain.scheduling.decision import Decision
from ganger.domain.state.state import State
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.edits import ChangeObject, Edit, Manifest
from ganger.interpreting.findings.finding import Effect, Finding, Fix, Refusal, Remedy
from ganger.interpreting.workloads.jobs.per_state import once_per_state
from ganger.interpreting.workloads.queues.kai import KAI_QUEUES, NODE_POOL, describe_pool_label, node_pool_of
from ganger.interpreting.workloads.read_kinds.gang_queues import KAI_POD_GROUP
from ganger.interpreting.workloads.reporters.kai import KAI_SCHEDULER
from ganger.trial.job_removal import source_objects_of
from ganger.trial.kai_node_pools import (
    is_placed_by_kai,
    pod_in_pool_event,
    pool_of_node,
    pool_of_pod,
    pools_of_nodes,
)
from ganger.trial.trial import Trial
from ganger.why.case.case import Case
from ganger.why.checks.check import Check
from ganger.why.checks.queue.gang_queues import queue_ref
from ganger.why.checks.queue.kai import KaiQueueCheck
lazy from ganger.why.case.planned_pods import plan_job_with_all_pods

_DEFAULT_SHARD: Final = f"{KAI_SCHEDULER}-default-"
"""KAI's operator names the Deployment of a scheduler after its SchedulingShard."""


class KaiNodePoolCheck(Check):
    """The Pods lack capacity in their KAI node pool, while other nodes have some. A shard of KAI uses only
    the nodes that have the same `kai.scheduler/node-pool` label as the PodGroup. A PodGroup without that
    label gets only the nodes without it. See docs/reference/other-schedulers.md#the-node-pools-of-kai.
    """

    codes = (Code.SCHEDULING_NODE_POOL,)
    tells_equal_jobs_apart = True

    def applies(self, case: Case) -> bool:
        return case.state.observed is not None and case.cached(_find_pooled_pods) is not None

    def run(self, case: Case) -> list[Finding]:
        return case.cached(lambda _: list(_pool_findings(case)), KaiNodePoolCheck)


@dataclass(frozen=True)
class _PooledPods:
    """Pods that wait on `trial` as `entity`, and their pool. `status` is that of a finding about them."""

    trial: Trial
    entity: Entity
    pool: str
    status: Effect

    def decide_in(self, pool: str | None) -> Decision:
        """Return the decision on the Pods if they were in `pool`, or could use all nodes for None."""
        trial = self.trial.fork()
        pods = list(trial.state.pending_pods_of(self.entity))
        trial.apply_events([pod_in_pool_event(trial, pod, pool, instead_of=self.pool) for pod in pods])
        return trial.decide(trial.state.queue.entities[self.entity.name])


def _find_pooled_pods(case: Case) -> _PooledPods | None:
    """Return the job's waiting or planned Pods; None unless KAI places them, and some node is not theirs."""
    unit, state = case.unit, case.state
    templates = (role.template or {} for role in case.job.missing)
    will_use_kai = any((each.get("spec") or {}).get("schedulerName") == KAI_SCHEDULER for each in templates)
    if not will_use_kai and not any(is_placed_by_kai(state, pod) for pod in case.job.pending):
        return None
    if unit is not None and unit.entity is not None and unit.entity.gate is None:
        trial, entity, status = unit.trial, unit.entity, Effect.BLOCKS
    elif case.shared is None:
        plan = plan_job_with_all_pods(case)
        if plan.entity is None or plan.entity.gate is not None:
            return None
        trial, entity, status = plan.trial, plan.entity, Effect.WOULD_BLOCK
    else:
        return None
    pod = next(iter(trial.state.pending_pods_of(entity)), None)
    if pod is None or not is_placed_by_kai(state, pod):
        return None
    job = case.job.parts[0].manifest if case.job.parts else None
    pool = pool_of_pod(trial.state, pod, node_pool_of(job) if job else "")
    is_harmless = not pool and pools_of_nodes(state) <= {""}
    return None if is_harmless else _PooledPods(trial, entity, pool, status)


def _pool_findings(case: Case) -> Iterator[Finding]:
    pooled = case.cached(_find_pooled_pods)
    assert pooled is not None
    if _has_unusable_queue(case):
        return  # the job may be meant for the pool of that Queue
    within = pooled.decide_in(pooled.pool)
    if not within.bindings:
        anywhere = pooled.decide_in(None)
        preempts_only_elsewhere = bool(anywhere.attempt.victims) and not within.attempt.victims
        if anywhere.bindings or _count_placed(anywhere) > _count_placed(within) or preempts_only_elsewhere:
            yield _no_room_in_pool_finding(case, pooled, anywhere)
    elif pooled.pool and not _is_served(case, pooled.pool):
        yield _no_shard_finding(pooled.pool)


def _has_unusable_queue(case: Case) -> bool:
    check = KaiQueueCheck()
    return check.applies(case) and any(each.code == Code.QUEUE_UNUSABLE for each in check.run(case))


def _count_placed(decision: Decision) -> int:
    """Count the Pods for which an attempt has found a node, even if their gang does not start."""
    return sum(each.placed for each in decision.attempt.groups if each.group.startswith(f"{POD_GROUP}/"))


def _no_room_in_pool_finding(case: Case, pooled: _PooledPods, anywhere: Decision) -> Finding:
    state, pool = case.state, pooled.pool
    name = f"KAI's node pool {pool}" if pool else "KAI's default node pool"
    own = sorted(node for node in state.nodes.names() if pool_of_node(state, node) == pool)
    label = describe_pool_label(pool)
    which = "with that label" if pool else "without that label"
    rule = f"its PodGroup has {label}, so KAI uses only the nodes {which}"
    clauses: list[Phrase] = [(f"{rule} ({first_few(own)})" if own else rule,)]
    outside = sorted({each.node for each in anywhere.bindings}.difference(own))
    if outside:
        clauses.append((f"it would fit if it could use {first_few(outside)}",))
    more_nodes = Remedy(kind=Fix.ADD_NODES, phrase=(f"add nodes with {label}",))
    return Finding(
        code=Code.SCHEDULING_NODE_POOL,
        status=pooled.status,
        summary=(f"its Pods do not fit in {name}" if own else f"{name} has no nodes",),
        clauses=tuple(clauses),
        said=None if case.unit is None else case.unit.reported.refusal_quote,
        refusal=Refusal.BY_NODES,
        remedies=(*_other_pool_remedies(case, pooled), more_nodes),
    )


def _other_pool_remedies(case: Case, pooled: _PooledPods) -> Iterator[Remedy]:
    """Yield a remedy for the first other pool in which the Pods fit, with one of the Queues of that pool."""
    others = sorted(pools_of_nodes(case.state) - {pooled.pool})
    pool = next((each for each in others if pooled.decide_in(each).bindings), None)
    if pool is None:
        return
    tree = KAI_QUEUES.read(case.state, case.manifests_at)
    leaves = (name for name, queue in tree.queues.items() if queue.pool == pool and not tree.children(name))
    queue = min(leaves, default=None)
    where: Phrase = ("a Queue of that pool",) if queue is None else (queue_ref(queue),)
    has_shard = not pool or _is_served(case, pool)
    yield Remedy(
        kind=Fix.USE_QUEUE,
        phrase=(f"submit it with {describe_pool_label(pool)} to ", *where),
        edits=() if queue is None else tuple(_move_to_pool_edits(case, pool, queue)),
        condition="it may use that pool" if has_shard else "it may use that pool and KAI has a shard for it",
    )


def _move_to_pool_edits(case: Case, pool: str, queue: str) -> Iterator[Edit]:
    """Yield the edits that make the job's PodGroups as they would be after a submission to another pool."""

    def move(manifest: Manifest) -> None:
        labels = manifest["metadata"].get("labels") or {}
        others = {key: value for key, value in labels.items() if key != NODE_POOL}
        manifest["metadata"]["labels"] = (others | {NODE_POOL: pool}) if pool else others
        manifest.setdefault("spec", {})["queue"] = queue

    for group in case.gangs:
        for kind, source in source_objects_of(case.state, group):
            if kind == KAI_POD_GROUP.name:
                yield ChangeObject(kind, source.key, move)


def _is_served(case: Case, pool: str) -> bool:
    """Return False if only the default shard is seen to run, and nothing shows that KAI works in `pool`."""
    state = case.state
    shards = _scheduler_pods(state)
    if not shards or not all(pod.name.startswith(_DEFAULT_SHARD) for pod in shards):
        return True
    if case.original is None and case.refusal is not None:
        return True
    placed = (pod for pod in (case.original or case).state.bound_pods() if is_placed_by_kai(state, pod))
    return any(dict(pod.labels).get(NODE_POOL) == pool for pod in placed)


@once_per_state
def _scheduler_pods(state: State) -> list[Pod]:
    return [pod for pod in state.bound_pods() if pod.name.startswith(f"{KAI_SCHEDULER}-")]


def _no_shard_finding(pool: str) -> Finding:
    seen = f"ganger found the Pods of KAI's default shard, but no shard for the node pool {pool}"
    return Finding(
        code=Code.SCHEDULING_NOT_JUDGED,
        status=Effect.UNKNOWN,
        summary=(f"it fits in the node pool {pool}, but KAI may have no shard for that pool",),
        clauses=((seen,),),
        not_judged=("SchedulingShard",),
    )
