"""A gang that a Queue of KAI gates, and why KAI reclaims nothing for it."""

import dataclasses
from bisect import bisect_left
from collections.abc import Iterable, Iterator, Sequence
from functools import cached_property

from msgspec.structs import replace

from ganger.domain.kube.phrase import Phrase, Ref, join_first_few
from ganger.domain.kube.readable_amounts import gpus_first_key
from ganger.domain.kube.times import LATEST, rfc3339
from ganger.domain.objects import POD_GROUP
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.edits import ChangeObject, DeleteObject, Manifest
from ganger.interpreting.findings.finding import SUBMIT_AGAIN, Effect, Finding, Fix, Remedy, Stage
from ganger.interpreting.quota.gang_queues import GangQueues, QueuedGang, QuotaOverrun, sum_by_resource
from ganger.interpreting.quota.kai import (
    NOT_PREEMPTIBLE_FROM,
    QUOTA,
    KaiShares,
    KaiVictim,
    diverging_ancestors,
    eviction_candidates,
    exceeded_fair_shares,
    exceeded_kai_limits,
    fair_shares,
    queue_usage,
    reclaimable_victims,
)
from ganger.interpreting.workloads.controllers.free_room import FreeRoom
from ganger.interpreting.workloads.queues.kai import (
    KAI_QUEUES,
    NO_PAST_USE,
    NO_QUEUE,
    describe_pool_label,
    to_spec_units,
)
from ganger.interpreting.workloads.queues.kai_shares import fair_shares_in
from ganger.interpreting.workloads.read_kinds.gang_queues import KAI_QUEUE
from ganger.interpreting.workloads.trimming.trimmed_objects import KAI_MINIMUM
from ganger.trial.kai_node_pools import pools_of_nodes
from ganger.why.case.case import Case
from ganger.why.case.job_edits import fewer_pods_remedy
from ganger.why.case.message_causes import names_cause
from ganger.why.case.scheduling_unit import SchedulingState
from ganger.why.checks.common.program_logs import component_for_stage, read_program_log_remedy
from ganger.why.checks.queue.gang_queues import (
    GangQueueCheck,
    amount_text,
    merge_raise_remedies,
    own_queue,
    queue_ref,
    raise_queue_field_remedy,
)


class KaiQueueCheck(GangQueueCheck):
    """Checks a gang against KAI's Queues.

    - `queue.noReclaim`: The nodes are full, and KAI may not evict other jobs, because of the fair shares, a
      minimum runtime, or `preemptionDelay`. If KAI's rules permit an eviction, or the share is unknown,
      ganger cannot tell. See docs/reference/quota.md#kais-fair-share.
    """

    codes = (*GangQueueCheck.codes, Code.QUEUE_NO_RECLAIM)
    reader = KAI_QUEUES
    reads = (KAI_QUEUES.queue_kind,)

    def findings_for_gang(self, case: Case, tree: GangQueues, gang: QueuedGang) -> Iterator[Finding]:
        refusal = case.unit and case.unit.reported.last_refusal
        misses_queue = refusal and NO_QUEUE in refusal.words.reason
        if misses_queue or any(pools_of_nodes(case.state)):  # without shards, the label means nothing
            yield from self._node_pool_mismatch_findings(tree, gang)
        yield from self.non_leaf_queue_findings(tree, gang)
        if overruns := exceeded_kai_limits(tree, gang):
            yield from self.over_limit_findings(case, tree, gang, overruns)
        elif (
            case.unit
            and case.unit.scheduling_state is SchedulingState.REFUSED
            and not tree.children(gang.queue)
        ):
            yield from ReclaimAnalysis(case, tree, gang).findings()
        elif _seems_skipped_without_parent(case, tree, gang):
            yield self._no_parent_finding(case, gang)

    def _no_parent_finding(self, case: Case, gang: QueuedGang) -> Finding:
        queue = own_queue(gang.queue)
        finding = self.unusable_queue_finding(
            (queue, " has no parent, which probably makes KAI skip its jobs"),
            ("if KAI is older than 0.13, set spec.parentQueue in ", queue),
        )
        clauses = (
            ("KAI before 0.13 skips the jobs of a Queue without a parent",),
            ("its Pods fit, and KAI's message gives no reason",),
        )
        read_log = read_program_log_remedy(case, component_for_stage(case, Stage.SCHEDULING))
        return replace(
            finding,
            clauses=clauses,
            remedies=(*finding.remedies, read_log),
            is_unmodelled=True,
        )

    def _node_pool_mismatch_findings(self, tree: GangQueues, gang: QueuedGang) -> Iterator[Finding]:
        other = next((each for each in tree.path_to_root(gang.queue) if each.pool != gang.pool), None)
        if other is not None:
            label = describe_pool_label(other.pool)
            why = (
                own_queue(other.name),
                f" has {label}, but the job's PodGroup has {describe_pool_label(gang.pool)}",
            )
            remedy: Phrase = ("put ", queue_ref(other.name), " in the same node pool as its child Queues")
            if other.name == gang.queue:
                remedy = (f"submit it again, with {label} on its Pods",)
            shards = ("a shard of KAI sees only the Queues of its own node pool",)
            yield replace(self.unusable_queue_finding(why, remedy), clauses=(shards,))

    def describe_rule(self, tree: GangQueues, over: QuotaOverrun) -> Phrase:
        field = f"the Queue's spec.resources.{over.resource}.{over.rule}"
        return (
            f"it is not preemptible, so it must stay within {field}, which" if over.rule == QUOTA else field,
        )

    def lift_limit_remedies(
        self, case: Case, tree: GangQueues, gang: QueuedGang, over: QuotaOverrun
    ) -> Iterator[Remedy]:
        reclaim = ReclaimAnalysis(case, tree, gang)
        alike = (each for each in exceeded_kai_limits(tree, gang) if each.rule == over.rule)
        yield reclaim.raise_quota_or_limit_remedy(
            over.rule, [(o.queue, o.resource, o.used + o.asked) for o in alike]
        )
        yield from reclaim.smaller_gang_remedies()
        if over.rule == QUOTA:
            how = (
                f"set its preemptibility, or leave that unset and use a priority below {NOT_PREEMPTIBLE_FROM}"
            )
            yield Remedy(kind=Fix.MAKE_PREEMPTIBLE, phrase=(f"make it preemptible: {how}",))


# Why KAI evicts nothing for a gang that has no room, and the changes after which it would.


@dataclasses.dataclass(frozen=True)
class ReclaimAnalysis:
    """Determines which Pods KAI would evict for a gang, or why none. `is_changed` marks a what-if."""

    case: Case
    tree: GangQueues
    gang: QueuedGang
    is_changed: bool = False

    @cached_property
    def shares(self) -> KaiShares:
        read = fair_shares_in(self.case.state, self.case.manifests_at)
        return fair_shares(self.tree, read.total) if self.is_changed and read.of else read

    @cached_property
    def _victim_candidates(self) -> list[KaiVictim]:
        """Return the gangs that use the scarcest resource, and have a Pod on a node this gang can use."""
        pods, room = self.case.state.pods, FreeRoom(self.case.state)
        shapes = {pods[key].spec.shape: pods[key] for key in self.gang.needed}
        nodes = {name for pod in shapes.values() for name in room.eligible_nodes(pod)}
        useful = (
            each
            for each in eviction_candidates(self.tree, self.gang)
            if each.amounts.get(self._scarcest_resource)
        )
        return [each for each in useful if any(pods[key].node in nodes for key in each.pods)]

    @cached_property
    def _cluster_shortage(self) -> dict[str, int]:
        """Return by resource how much the cluster lacks for the gang, including GPUs from DRA claims."""
        asked = sum_by_resource((self.gang.step, *(each.allocated for each in self.tree.gangs.values())))
        return {name: asked[name] - has for name, has in self.shares.total.items() if name in self.gang.step}

    @cached_property
    def _scarcest_resource(self) -> str:
        short = [name for name, amount in self._cluster_shortage.items() if amount > 0]
        return min(short or self.gang.step, key=gpus_first_key, default="")

    def _fits_after_evicting(self, victims: Sequence[KaiVictim]) -> bool:
        freed = sum_by_resource(each.amounts for each in victims)
        if any(amount > freed.get(name, 0) for name, amount in self._cluster_shortage.items()):
            return False
        pods, room = self.case.state.pods, FreeRoom(self.case.state)
        room.subtract_pods((pods[key] for each in victims for key in each.pods), -1)
        return room.count_fitting_pods(pods[key] for key in self.gang.needed) == len(self.gang.needed)

    def _first_sufficient_victims(self, victims: Iterable[KaiVictim]) -> list[KaiVictim] | None:
        """Return the shortest prefix of `victims` whose eviction lets the gang fit; None if none does."""
        every, most = list(victims), 1
        while not self._fits_after_evicting(every[:most]):
            if most >= len(every):
                return None
            most *= 4
        return every[
            : bisect_left(range(most), True, key=lambda some: self._fits_after_evicting(every[:some]))
        ]

    def victims_at_time(self, at: int) -> list[KaiVictim] | None:
        """Return the victims that KAI would evict for the gang at a given time; None if too few."""
        free = [each for each in self._victim_candidates if max(each.until, self.gang.delayed_until) <= at]
        others = () if self.shares.doubts else reclaimable_victims(self.tree, self.shares, self.gang, free)
        found = self._first_sufficient_victims(others)
        return (
            self._first_sufficient_victims(v for v in free if v.gang.queue == self.gang.queue)
            if found is None
            else found
        )

    def findings(self) -> list[Finding]:
        """Return findings on why KAI evicts nothing for the gang. Identical gangs share a cached result."""
        case, gang = self.case, self.gang
        if case.shared is None:
            return list(self._compute_no_reclaim_findings())
        shapes = tuple(case.state.pods[key].spec.shape for key in gang.needed)
        alike = (gang.queue, gang.priority, gang.delayed_until, shapes, *gang.step.items())
        stamp = (case.state.position, case.now)
        return case.state.cached(
            (Code.QUEUE_NO_RECLAIM, alike), stamp, lambda: list(self._compute_no_reclaim_findings())
        )

    def _compute_no_reclaim_findings(self) -> Iterator[Finding]:
        """Yield why KAI evicts nothing for the gang, unless it already fits or no eviction would help."""
        if self._fits_after_evicting(()) or not (
            self.tree.problems or self._fits_after_evicting(self._victim_candidates)
        ):
            return
        if now := self.victims_at_time(self.case.now):
            may = ("by its default rules, KAI may evict ", *_list_victim_jobs(now))
            yield _unknown_reclaim_finding(may, ("time-based fair share or another setting may forbid that",))
        elif later := self.victims_at_time(LATEST):
            yield self._delayed_reclaim_finding(later)
        elif self.shares.doubts:
            yield _unknown_reclaim_finding(self.shares.doubts[0])
        elif others := [each for each in self._victim_candidates if each.gang.queue != self.gang.queue]:
            yield from self._fair_share_findings(others)

    def _delayed_reclaim_finding(self, victims: Sequence[KaiVictim]) -> Finding:
        delays: dict[int, Phrase] = {}
        if (until := self.gang.delayed_until) > self.case.now:
            delays[until] = (
                f"its preemptionDelay keeps KAI from evicting other jobs for it until {rfc3339(until)}",
            )
        if protected := [each for each in victims if each.until > self.case.now]:
            end = max(each.until for each in protected)
            field = "preempt" if protected[0].gang.queue == self.gang.queue else "reclaim"
            delays[end] = (
                f"KAI's {field}MinRuntime protects ",
                *_list_victim_jobs(protected),
                f" from eviction until {rfc3339(end)}",
            )
            until = max(until, end)
        summary = delays.pop(until, ("KAI may not evict other jobs for it yet",))
        wait = Remedy(kind=Fix.WAIT, phrase=(f"wait until {rfc3339(until)}",))
        remedies = [_with_kai_victims_deleted(wait, victims)]
        if not protected:
            how = ("remove the annotation kai.scheduler/preemption-delay", SUBMIT_AGAIN)
            remedies.append(_with_kai_victims_deleted(Remedy(kind=Fix.RESUBMIT, phrase=how), victims))
        return _no_reclaim_finding(summary, delays.values(), remedies)

    def _fair_share_findings(self, others: Sequence[KaiVictim]) -> Iterator[Finding]:
        tree, gang = self.tree, self.gang
        over = min(
            exceeded_fair_shares(tree, self.shares, gang),
            key=lambda o: gpus_first_key(o.resource),
            default=None,
        )
        name = self._scarcest_resource if over is None else over.resource
        givers = [
            diverging_ancestors(tree, gang.queue, queue)[1]
            for queue in sorted({v.gang.queue for v in others})
        ]
        use = {each.name: queue_usage(tree, each.name).get(name, 0) for each in givers}
        uses = join_first_few(
            self._describe_queue_usage(queue, name) for queue in sorted(use, key=lambda each: -use[each])
        )
        is_lent = any(use[each.name] > each.quota.get(name, use[each.name]) for each in givers)
        if over is not None and is_lent:
            share, total = (amount_text(name, each) for each in (over.limit, self.shares.total[name]))
            would_use = amount_text(name, over.used + over.asked)
            why: Phrase = (
                own_queue(gang.queue),
                f" would then use {would_use} {name}, and its fair share is {share} of {total}",
            )
        elif not is_lent:
            why = (f"the other Queues are within their quota of {name}",)
        elif self._cluster_shortage.get(name, 0) > 0:
            why = (f"the fair shares let it take too little {name} from other Queues",)
        else:
            return  # which victims leave room in one piece is for KAI's search to decide
        summary = ("KAI will not evict other jobs for it, because ", *why)
        if is_lent:
            remedies = (*self._raise_quota_remedies(), *self.smaller_gang_remedies())
            yield _no_reclaim_finding(summary, (uses, (NO_PAST_USE,)), remedies)
        else:
            yield replace(_no_reclaim_finding(summary, (), ()), results_from=(Stage.SCHEDULING,))

    def _describe_queue_usage(self, queue: str, resource: str) -> Phrase:
        figures = queue_usage(self.tree, queue), self.shares.of[queue]
        used, share = (amount_text(resource, each.get(resource, 0)) for each in figures)
        return queue_ref(queue), f" uses {used} with a share of {share}"

    def _raise_quota_remedies(self) -> Iterator[Remedy]:
        """Yield a remedy that raises the quota of the gang's queue and enough parents to allow reclaim."""
        raised: list[tuple[str, str, int]] = []
        for queue in self.tree.path_to_root(self.gang.queue):
            overruns = self.tree.find_exceeded_limits(queue, QUOTA, queue.quota, self.gang.step)
            raised += ((queue.name, each.resource, each.used + each.asked) for each in overruns)
            if raised and (remedy := self.raise_quota_or_limit_remedy(QUOTA, raised)).evicts:
                yield remedy
                return

    def raise_quota_or_limit_remedy(self, field: str, amounts: Sequence[tuple[str, str, int]]) -> Remedy:
        """Return a remedy that raises Queues' `quota` or `limit`, given (queue, resource, new amount)."""
        queues, parts = dict(self.tree.queues), []
        for name, resource, amount in amounts:
            queue = queues[name]
            bounds = queue.quota if field == QUOTA else queue.limit
            before, after = to_spec_units(resource, bounds[resource]), to_spec_units(resource, amount)
            bounds = {**bounds, resource: amount}
            queues[name] = queue._replace(quota=bounds) if field == QUOTA else queue._replace(limit=bounds)
            parts.append(
                raise_queue_field_remedy(
                    KAI_QUEUE, name, ("spec", "resources", resource, field), before, after
                )
            )
        remedy = merge_raise_remedies(parts)
        return _with_kai_victims_deleted(
            remedy, self._victims_after_change(dataclasses.replace(self.tree, queues=queues), self.gang) or ()
        )

    def smaller_gang_remedies(self) -> Iterator[Remedy]:
        """Yield a remedy that shrinks the gang to what KAI would start, if its Pods are alike and unbound."""
        case, count = self.case, len(self.gang.needed)
        group = None if case.unit is None else case.unit.group
        if group is None or group.kind != POD_GROUP or self.gang.bound or case.shared or case.original:
            return
        if len({case.state.pods[key].spec.shape.requests for key in self.gang.needed}) != 1:
            return
        size = bisect_left(range(1, count), True, key=lambda size: self._victims_for_gang_size(size) is None)
        if not size:
            return

        def set_min_count(manifest: Manifest) -> None:
            manifest["spec"]["schedulingPolicy"]["gang"]["minCount"] = size

        edit, by = ChangeObject(POD_GROUP, group.key, set_min_count), len(case.job.pending) - size
        if (remedy := fewer_pods_remedy(case, by=by)) is None:  # the minimum does not follow the size
            if (after := case.after_edits([edit])) is None or (
                remedy := fewer_pods_remedy(after, by=by)
            ) is None:
                return
            where = f"the annotation {KAI_MINIMUM}" if case.ref.kind == "Job" else "its minimum"
            follow_up = (f", lower {where} to match", SUBMIT_AGAIN)
            remedy = replace(remedy.reworded(remedy.action, remedy.target, follow_up), commands=())
        yield _with_kai_victims_deleted(
            replace(remedy, edits=(edit, *remedy.edits)), self._victims_for_gang_size(size) or ()
        )

    def _victims_for_gang_size(self, size: int) -> list[KaiVictim] | None:
        gang = self.gang
        step = {name: amount * size // len(gang.needed) for name, amount in gang.step.items()}
        return self._victims_after_change(
            self.tree, gang._replace(step=step, pending=step, needed=gang.needed[:size])
        )

    def _victims_after_change(self, tree: GangQueues, gang: QueuedGang) -> list[KaiVictim] | None:
        tree = dataclasses.replace(tree, gangs={**tree.gangs, gang.uid: gang})
        if self.case.shared or self.case.original or exceeded_kai_limits(tree, gang):
            return None  # no remedy is tested for all jobs at once, or on a copy
        return ReclaimAnalysis(self.case, tree, gang, is_changed=True).victims_at_time(self.case.now)


def _with_kai_victims_deleted(remedy: Remedy, victims: Sequence[KaiVictim]) -> Remedy:
    """Add the evictions that KAI would make to the remedy, so that a what-if of it includes them."""
    if not (pods := tuple(key for each in victims for key in each.pods)):
        return remedy
    edits = (*remedy.edits, *(DeleteObject("Pod", key) for key in pods))
    phrase = (*remedy.phrase, " (KAI then evicts ", *_list_victim_jobs(victims), ")")
    return replace(remedy, phrase=phrase, edits=edits, evicts=pods)


def _list_victim_jobs(victims: Iterable[KaiVictim]) -> Phrase:
    return join_first_few((Ref.parse(job),) for job in sorted({each.gang.job for each in victims}))


def _no_reclaim_finding(summary: Phrase, clauses: Iterable[Phrase], remedies: Iterable[Remedy]) -> Finding:
    return Finding(
        code=Code.QUEUE_NO_RECLAIM,
        status=Effect.BLOCKS,
        summary=summary,
        clauses=tuple(clauses),
        remedies=tuple(remedies),
    )


def _unknown_reclaim_finding(*clauses: Phrase) -> Finding:
    summary = ("ganger cannot tell whether KAI will evict other jobs for it",)
    return Finding(code=Code.QUEUE_NO_RECLAIM, status=Effect.UNKNOWN, summary=summary, clauses=clauses)


def _seems_skipped_without_parent(case: Case, tree: GangQueues, gang: QueuedGang) -> bool:
    """Return True if nothing but a Queue without a parent explains why KAI refuses the gang.

    A log does not have KAI's version, but a bound Pod in such a Queue shows that KAI serves these Queues.
    Source: InitializeWithJobs in KAI's pkg/scheduler/actions/utils/input_jobs.go.
    """
    unit = case.unit
    if unit is None or case.forked_at is not None or unit.scheduling_state is not SchedulingState.FITS:
        return False
    said = unit.reported.refusal_quote
    if said is None or names_cause(case, said) or unit.dry_run.unmodelled_fields_reason:
        return False
    roots = {name for name, queue in tree.queues.items() if queue.parent is None}
    are_roots_served = any(each.bound and each.queue in roots for each in tree.gangs.values())
    return gang.queue in roots and not tree.children(gang.queue) and not are_roots_served
