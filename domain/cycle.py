"""The scheduling cycle: from a State and a point in time to one decision, which is one batch of events.

A cycle tries one entity of the queue: a single Pod, or a tree of groups with all its pending Pods. The policy
chooses the entity, and `decide_for` makes the attempt. The caller commits the decision.

An attempt places Pods on a scratch copy of the node usage, and never changes the State. Its batch begins with
GroupAttempted, also if nothing fits. All bindings of the attempt are in that batch, so the log never has a
part of a placement. In a real cluster, or if a Pod must wait for its claims, the batch only assumes the Pod
(PodAssumed), and the Pod is bound later. An attempt binds or evicts, but never does both: a preemptor only
gets nominated nodes, and a later attempt binds it.

For example, a node has 4 cpu, and a gang has three Pods of 2 cpu. With a minCount of 2, the batch is
GroupAttempted and two PodBound, and the third Pod stays pending. With a minCount of 3, the same two Pods fit,
but the batch is only GroupAttempted.

The same State and time give the same bytes on every machine: every node is evaluated, and between equal
scores the smaller node name wins. Source: kube-scheduler 1.37, `schedule_one` and `schedule_one_podgroup`;
KEP-4671.
"""

from bisect import bisect_left
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import partial
from itertools import islice

import msgspec
from msgspec.structs import replace

from ganger.domain.events import (
    ClaimPayload,
    DevicesDeallocated,
    GroupAttempted,
    GroupFinding,
    Payload,
    PodAssumed,
    PodBound,
    PodEvicted,
    PodNominated,
    PreemptionFinding,
    PreemptionPaused,
    ResourceClaimAdded,
    ShapeFinding,
)
from ganger.domain.events.decision_events import findings_digest
from ganger.domain.events.envelope import canonical_json
from ganger.domain.kube import messages as texts
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.times import rfc3339
from ganger.domain.nodes.node_usage import NodeUsage
from ganger.domain.nodes.place import place_pods
from ganger.domain.objects import POD_GROUP, Pod
from ganger.domain.queue.queue import Entity, LastOutcome
from ganger.domain.scheduler_version import SCHEDULER
from ganger.domain.scheduling.decision import Decision
from ganger.domain.scheduling.diagnosis import Diagnosis, diagnose_unschedulable
from ganger.domain.scheduling.gang import UnfitMembers
from ganger.domain.scheduling.group_to_try import GroupToTry, sorted_pending_pods
from ganger.domain.scheduling.group_tree import (
    GroupOutcome,
    GroupStatus,
    tree_error_outcome,
    unassume_placed_pods,
)
from ganger.domain.scheduling.homogeneity import Fault, TreeRule, find_tree_fault
from ganger.domain.scheduling.nominated_nodes import nominated_row_if_fits, nomination_changes
from ganger.domain.scheduling.pod_rules import inter_pod_rules_apply, pods_with_shapes
from ganger.domain.scheduling.policies import policy_of
from ganger.domain.scheduling.policy import Policy, PreemptionResult, Rerun
from ganger.domain.scheduling.preemption import preempt_for_group, preempt_for_pod
from ganger.domain.scheduling.tree_fit import fit_tree
from ganger.domain.state.group_forest import Tree
from ganger.domain.state.state import State


def decide(state: State, now: int) -> Decision | None:
    """Try to schedule the next due Pod or group; return the decision, or None. Does not modify `state`."""
    return policy_of(state).next_decision(now, lambda entity: decide_for(state, entity, now))


class _TooLarge(Exception):
    """Ends the search for the next decision."""


def decide_if_small(state: State, now: int, most_pods: int) -> Decision | None:
    """Do as `decide`, but return None if that would have to try a group with more pending Pods."""

    def try_entity(entity: Entity) -> Decision:
        if next(islice(state.pending_pods_of(entity), most_pods, None), None) is not None:
            raise _TooLarge
        return decide_for(state, entity, now)

    try:
        return policy_of(state).next_decision(now, try_entity)
    except _TooLarge:
        return None


def next_decision_time(state: State, now: int) -> int | None:
    """The earliest time at which there may be a decision without a new event; None if there is no such time.

    The time can be before `now`.
    """
    return policy_of(state).next_decision_time(now, lambda entity: decide_for(state, entity, now))


def with_scheduler_version(scheduler: str, payloads: Sequence[Payload]) -> tuple[Payload, ...]:
    """Return a decision's events with the scheduler version replaced, to compare them with a logged batch."""
    return tuple(
        replace(payload, scheduler=scheduler) if isinstance(payload, GroupAttempted) else payload
        for payload in payloads
    )


def decide_for(state: State, entity: Entity, now: int) -> Decision:
    """Try to schedule an ungated Pod or group, ignoring the queue order. Does not modify `state`."""
    # 1. Try to place the pending Pods. If they do not fit, look for victims.
    tree = None if entity.is_pod else state.tree_of(entity)
    if tree is None:
        waiting = list(state.pending_pods_of(entity))
        attempt_under = partial(_try_pod, entity=entity, now=now)
    else:
        waiting = [pod for leaf in tree.leaves() for pod in sorted_pending_pods(state, leaf)]
        attempt_under = partial(_try_tree, entity=entity, tree=tree, waiting=waiting, now=now)
    result = _try_with_placement_preferences(policy_of(state), entity, attempt_under)
    # 2. Turn the findings into events.
    attempt = _attempt_event(state, entity, now, result)
    scheduler = waiting[0].spec.scheduler  # a tree whose Pods name different schedulers evicts nothing
    evictions = tuple(_eviction_events(state, entity, scheduler, result, now))
    bindings = _binding_events(state, result)
    claims = [_with_claim_creation_time(event, now) for event in result.claims]
    nominations = _nomination_events(state, entity, waiting, result)
    # 3. Record which Pods, groups and nodes the decision relies on, for `commit_check`.
    nodes = {node for _, node in result.bindings}
    if evictions and result.nominations is not None:
        # A nomination alone is only a hint. But Pods must not be evicted for room that another Pod has taken.
        nodes.update(result.nominations.values())
    domain_nodes: frozenset[str] = frozenset()
    if tree is not None:
        domain_nodes = frozenset(_nodes_that_pin_topology_domain(state, tree))
    return Decision(
        snapshot=state.position,
        at=now,
        payloads=(attempt, *bindings, *claims, *nominations, *evictions, *result.pauses),
        pods=frozenset(pod.key for pod in waiting),
        groups=frozenset(finding.group for finding in result.groups),
        nodes=frozenset(nodes),
        victims=frozenset(eviction.pod for eviction in evictions),
        cause=state.queue.last_wake_position(entity),
        domain_nodes=domain_nodes,
        rules=inter_pod_rules_apply(state, waiting),
        claims=state.has_claims(waiting),
    )


class _AttemptResult(msgspec.Struct, frozen=True):
    """The result of one scheduling attempt, before it is turned into events.

    `bindings` are (Pod, node name) pairs, in order. `nominations` maps Pods to new nominated nodes; None
    means no change. `victims` must end before the Pods can start. `claims` are the events about volumes and
    devices. `assumed` has the keys of the Pods that must wait for their claims. The fields from `outcome` to
    `skipped` become those of GroupAttempted, which describes them.
    """

    outcome: str
    fault: Fault | None = None
    lean: bool = False
    search_stopped: bool = False
    groups: tuple[GroupFinding, ...] = ()
    shapes: tuple[ShapeFinding, ...] = ()
    skipped: tuple[str, ...] = ()
    bindings: tuple[tuple[Pod, str], ...] = ()
    nominations: Mapping[str, str] | None = msgspec.field(default_factory=dict)
    preemption: PreemptionFinding | None = None
    victims: tuple[Pod, ...] = ()
    claims: tuple[ClaimPayload, ...] = ()
    assumed: frozenset[str] = frozenset()
    pauses: tuple[PreemptionPaused, ...] = ()

    def with_reserved_claims(self, usage: NodeUsage) -> _AttemptResult:
        """Add the volumes and devices that the placed Pods have reserved in `usage`."""
        if usage.claims is None:
            return self
        return replace(
            self, claims=tuple(usage.claims.reservation_events()), assumed=usage.claims.pods_awaiting_claims()
        )


def _try_with_placement_preferences(
    policy: Policy, entity: Entity, attempt_under: Callable[[Policy], _AttemptResult]
) -> _AttemptResult:
    """Return the attempt on the most preferred set of nodes that has room, else the attempt on all nodes.

    Only the policy `gpu` has preferences. For example, it avoids a node to which a binding was refused.
    """
    baseline = attempt_under(policy)
    if not baseline.bindings and not baseline.victims:
        return baseline  # fewer nodes would not have more room
    preferences = policy.variants_on_preferred_nodes(entity)
    if not preferences:
        return baseline

    def count_new_victims(attempt: _AttemptResult) -> int:
        if attempt.bindings:
            return 0
        return sum(pod.deletion is None for pod in attempt.victims)  # the others are ending anyway

    def has_room(preference: Policy) -> bool:
        attempt = attempt_under(preference)
        if attempt.bindings:
            return True
        if not attempt.victims:
            return False
        if preference.is_worth_victims and not baseline.bindings:
            return True  # the Pods must preempt in any case, and these nodes are worth more victims
        # No further Pod is evicted just to get preferred nodes.
        return count_new_victims(attempt) <= count_new_victims(baseline)

    # Each set of nodes contains the set before it, so a bisection finds the first set that has room.
    first = bisect_left(preferences, True, key=has_room)
    return attempt_under(preferences[first]) if first < len(preferences) else baseline


def _binding_events(state: State, result: _AttemptResult) -> list[PodBound | PodAssumed]:
    """Bind the placed Pods, or only assume those whose binding takes time and can still fail."""
    is_real_cluster = bool(state.schedules)  # there, the API server binds, and only after the commit
    events: list[PodBound | PodAssumed] = []
    for pod, node in result.bindings:
        if is_real_cluster or pod.key in result.assumed:
            events.append(PodAssumed(pod=pod.key, uid=pod.uid, group=pod.group, node=node))
        else:
            events.append(PodBound(pod=pod.key, uid=pod.uid, group=pod.group, node=node))
    return events


def _with_claim_creation_time(event: ClaimPayload, now: int) -> ClaimPayload:
    """Give a ResourceClaim that the attempt creates its `creationTimestamp`, as the API server would."""
    if not isinstance(event, ResourceClaimAdded):
        return event
    claim = msgspec.json.decode(event.object)
    claim["metadata"]["creationTimestamp"] = rfc3339(now)
    return replace(event, object=msgspec.Raw(canonical_json(claim)))


def _nomination_events(
    state: State, entity: Entity, waiting: Sequence[Pod], result: _AttemptResult
) -> Iterator[PodNominated]:
    """The changes of nominated nodes. A Pod that was tried and has no new nomination loses its old one.

    A placed Pod needs no event, since its binding ends its nomination. A skipped Pod was not tried.
    """
    if result.nominations is not None:
        placed_or_skipped = {*(pod.key for pod, _ in result.bindings), *result.skipped}
        tried = (pod for pod in waiting if pod.key not in placed_or_skipped)
        yield from nomination_changes(state, entity, tried, result.nominations)


def _eviction_events(
    state: State, entity: Entity, scheduler: str, result: _AttemptResult, now: int
) -> Iterator[PodEvicted]:
    for pod in result.victims:
        if pod.deletion is not None or pod.node is None:
            continue  # a victim that is terminating already is waited for, but not deleted a second time
        released = policy_of(state).is_evicted_as_incomplete_gang(pod, now)
        if released:
            message = texts.gang_released_text(scheduler)
        else:
            message = texts.victim_disruption_text(scheduler, entity.kind.lower())
        yield PodEvicted(
            at=now,
            grace=pod.spec.grace,
            group=pod.group,
            message=message,
            node=pod.node,
            pod=pod.key,
            preemptor=entity.name,
            released=released,
            uid=pod.uid,
        )


def _attempt_event(state: State, entity: Entity, now: int, result: _AttemptResult) -> GroupAttempted:
    attempt = GroupAttempted(
        at=now,
        entity=entity.name,
        fault=None if result.fault is None else result.fault.rule.value,
        groups=result.groups,
        lean=result.lean,
        number=entity.attempts + 1,
        outcome=result.outcome,
        preemption=result.preemption,
        scheduler=SCHEDULER,
        search_stopped=result.search_stopped,
        shapes=result.shapes,
        skipped=result.skipped,
        snapshot=state.position,
        victims=tuple(pod.key for pod in result.victims),
    )
    # An attempt that only repeats its findings refers to the earlier event, so the log stays small. But the
    # reducer writes no conditions for such an attempt, and a new or changed Pod or group may need one. So
    # after a change of the entity itself, the findings are logged in full. So they are after a stopped
    # search, whose backoff follows from `search_stopped`.
    if result.search_stopped and result.outcome == "unschedulable":
        return attempt
    has_failed_before = entity.verdict is not LastOutcome.UNTRIED
    is_unchanged = entity.changed <= entity.snapshot
    if has_failed_before and is_unchanged and findings_digest(attempt) == entity.findings:
        return GroupAttempted(
            at=now,
            entity=entity.name,
            number=attempt.number,
            outcome=attempt.outcome,
            same_as=entity.findings_at,
            scheduler=SCHEDULER,
            snapshot=attempt.snapshot,
        )
    return attempt


def _try_pod(policy: Policy, entity: Entity, now: int) -> _AttemptResult:
    state, pod = policy.state, policy.state.pods[entity.key]
    usage = policy.node_usage_for(entity, [pod], now)
    ((_, shape),) = pods_with_shapes(state, [pod])
    # 1. The Pod takes its nominated node if it fits there, since preemption has made room for it there.
    # Otherwise it takes the node with the best score.
    nominated = nominated_row_if_fits(usage, pod, shape)
    if nominated is None:
        rows = place_pods(usage, shape, 1)
    else:
        usage.assume(nominated, shape)
        rows = [nominated]
    if rows:
        node = usage.names[rows[0]]
        return _AttemptResult("scheduled", bindings=((pod, node),)).with_reserved_claims(usage)
    # 2. The Pod fits on no node: collect the reasons of the filters.
    diagnosis = diagnose_unschedulable(usage, shape)
    if diagnosis.failed:  # a filter's error says nothing about room, so nothing is evicted for it
        fault = Fault(TreeRule.FILTER, diagnosis.message)
        return _AttemptResult("error", fault=fault, shapes=(_shape_finding(shape, diagnosis, (pod.key,)),))
    if not diagnosis.total:  # without any node, kube-scheduler's message has no part about preemption
        return _AttemptResult("unschedulable", shapes=(_shape_finding(shape, diagnosis, (pod.key,)),))
    # 3. Look for a node on which preemption makes the Pod fit.
    preemption = preempt_for_pod(policy, entity, diagnosis, now)
    prefix = f"{texts.DEALLOCATED}, " if diagnosis.deallocations else ""
    finding = _shape_finding(shape, diagnosis, (pod.key,), f"{prefix}preemption: {preemption.text}")
    return _refused_attempt_result(entity, preemption, shapes=(finding,), claims=diagnosis.deallocations)


def _refused_attempt_result(
    entity: Entity,
    preemption: PreemptionResult,
    *,
    groups: tuple[GroupFinding, ...] = (),
    shapes: tuple[ShapeFinding, ...],
    skipped: tuple[str, ...] = (),
    claims: tuple[DevicesDeallocated, ...],
) -> _AttemptResult:
    pauses: tuple[PreemptionPaused, ...] = ()
    if preemption.pauses_until is not None:
        pauses = (PreemptionPaused(entity=entity.name, until=preemption.pauses_until),)
    return _AttemptResult(
        "waitingOnPreemption" if preemption.waits_for_victims else "unschedulable",
        groups=groups,
        shapes=shapes,
        skipped=skipped,
        nominations=preemption.nominations,
        preemption=PreemptionFinding(answer=preemption.answer.value, message=preemption.text),
        victims=preemption.victims,
        claims=claims,
        pauses=pauses,
    )


def _try_tree(policy: Policy, entity: Entity, tree: Tree, waiting: Sequence[Pod], now: int) -> _AttemptResult:
    """Try to place a group tree's pending Pods. Terminating Pods are validated, but not placed."""
    state = policy.state
    # 1. Check that the groups and Pods agree, for example on their scheduler name. A tree is tried with one
    # profile and one priority. So, as in kube-scheduler, one Pod that differs is an error for all.
    fault = find_tree_fault(state, tree, waiting)
    if fault is not None:
        failed = tree_error_outcome(policy.prepare_tree(tree, pods_with_shapes(state, waiting)), fault)
        return _AttemptResult("error", fault=fault, groups=group_findings(state, failed, None))
    # 2. Prepare the tree, and a node usage in which capacity that is reserved for others counts as used.
    members = [pod for pod in waiting if pod.deletion is None]  # the API server binds no terminating Pod
    skipped = tuple(pod.key for pod in waiting if pod.deletion is not None)
    tried = pods_with_shapes(state, members)
    root = policy.prepare_tree(tree, tried)
    usage = policy.node_usage_for(entity, members, now)
    # 3. Place the groups, each all or nothing.
    outcome = fit_tree(state, root, usage)
    if outcome.status is GroupStatus.ERROR:
        groups, shapes = group_findings(state, outcome, None), shape_findings(outcome)
        return _AttemptResult("error", fault=outcome.fault, groups=groups, shapes=shapes, skipped=skipped)
    if outcome.succeeded:
        # Under the policy `gpu`, stand-ins check that there is room for followers that do not exist yet.
        # They are not in the State, and cannot be bound.
        bindings = tuple(
            (placed.pod, placed.node) for placed in outcome.placed if placed.pod.key in state.pods
        )
        return _AttemptResult(
            "scheduled",
            lean=outcome.lean,
            search_stopped=outcome.has_stopped_search,
            groups=group_findings(state, outcome, None),
            shapes=shape_findings(outcome),
            skipped=skipped,
            bindings=bindings,
        ).with_reserved_claims(usage)
    # 4. The tree does not fit: find out whether it would fit after preemption.
    retry = partial(_retry_tree_without_victims, state, root)
    preemption = preempt_for_group(policy, entity, tried, retry, now)
    if preemption.fault is not None:
        failed = tree_error_outcome(root, preemption.fault)
        return _AttemptResult(
            "error", fault=preemption.fault, groups=group_findings(state, failed, None), skipped=skipped
        )
    groups, shapes = group_findings(state, outcome, preemption.text), shape_findings(outcome)
    claims = _unused_claim_deallocations(state, outcome)
    refused = _refused_attempt_result(
        entity, preemption, groups=groups, shapes=shapes, skipped=skipped, claims=claims
    )
    return replace(refused, search_stopped=outcome.has_stopped_search or preemption.search_stopped)


def _unused_claim_deallocations(state: State, refused: GroupOutcome) -> tuple[DevicesDeallocated, ...]:
    """Return events that deallocate a refused group's unused ResourceClaims.

    An allocated claim ties its Pods to the nodes of its devices. Without it, the next attempt can choose
    other nodes. As in kube-scheduler 1.37, there are no events for group trees or with a topology constraint.
    """
    group = refused.branch.group
    if group.topology_key is not None:
        return ()
    # The root of a tree has no members of its own, so it has no misfits.
    unused = [event for misfit in refused.misfits for event in misfit.diagnosis.deallocations]
    # The members share the claims of the group itself, so these are unused only while no member has a node.
    if group.entries and not state.members_of(group.key).bound:
        unused += (DevicesDeallocated(claim=key) for key in state.devices.claims_reserved_only_for(group.uid))
    return tuple(dict.fromkeys(unused))  # each claim once, and in a fixed order, which a set would not have


def _retry_tree_without_victims(state: State, root: GroupToTry, usage: NodeUsage) -> Rerun:
    """Try the tree on a `usage` from which the caller has removed the victims. Leaves `usage` as it was.

    A tree can succeed although one of its PodGroups fails, by itself or with its parent. The Pods that fitted
    before that failure also count as placed: kube-scheduler 1.37.2 includes them when it checks which victims
    can be reprieved.
    """
    outcome = fit_tree(state, root, usage)
    if not outcome.succeeded:
        return Rerun(outcome)
    unassume_placed_pods(outcome.placed, usage)
    placed = [
        (pod, shape, usage.columns.row[node])
        for group in outcome.walk_outcomes()
        if group.branch.is_leaf
        for pod, shape, node in group.placed
    ]
    return Rerun(outcome, placed)


def _nodes_that_pin_topology_domain(state: State, tree: Tree, *, constrained: bool = False) -> Iterator[str]:
    """The nodes of the bound members that decide the topology domain of a group in `tree`."""
    if tree.group.topology_key is not None:
        constrained = True  # a group's constraint holds for all Pods below it
    if constrained and tree.group.kind == POD_GROUP:
        yield from (str(state.pods[key].node) for key in state.members_of(tree.group.key).bound)
    for child in tree.children:
        yield from _nodes_that_pin_topology_domain(state, child, constrained=constrained)


# What an attempt found, as the fields of its event.


def group_findings(state: State, outcome: GroupOutcome, answer: str | None) -> tuple[GroupFinding, ...]:
    """Return a finding for each group of the tree, parents first. `answer` is the preemption message."""
    return tuple(_walk_group_findings(state, outcome, None, answer))


def _walk_group_findings(
    state: State, outcome: GroupOutcome, parent: str | None, answer: str | None
) -> Iterator[GroupFinding]:
    group, refused = outcome.branch.group, outcome.status is GroupStatus.UNSCHEDULABLE
    fitted: tuple[str, ...] = ()
    if outcome.branch.is_leaf:
        created = outcome.branch.bound + len(state.members_of(group.key).pending)
        if refused and outcome.refused_with is None:  # if an ancestor was refused, they count as untried
            fitted = tuple(placed.pod.key for placed in outcome.placed)
    else:
        created = len(outcome.branch.children)  # the members of a composite are its child groups
    message = outcome.text
    if refused and answer:  # preemption runs once for the tree, and each refused group shows its result
        message = texts.append_preemption_result(outcome.text, answer)
    yield GroupFinding(
        created=created,
        domain=outcome.domain,
        fitted=fitted,
        group=group.subject,
        message=message,
        minimum=group.min_count,
        parent=parent,
        placed=len(outcome.placed),
        placements=outcome.placements,
        policy=group.policy,
        refused_with=outcome.refused_with,
        remaining=outcome.remaining,
        scheduled=outcome.scheduled,
        status=outcome.status.value,
        text=outcome.text,
        topology_key=group.topology_key,
        untried=tuple(pod.key for pod in outcome.untried),
    )
    for child in outcome.children:
        yield from _walk_group_findings(state, child, group.subject, answer)


def shape_findings(outcome: GroupOutcome) -> tuple[ShapeFinding, ...]:
    """Return findings on the Pods that did not fit: one for each PodGroup, Pod shape and failure message."""
    findings: list[ShapeFinding] = []
    for below in outcome.walk_outcomes():
        merged: dict[tuple[PodShape, str], UnfitMembers] = {}
        for misfit in below.misfits:
            # With its claims, each Pod has a shape of its own, and would get a finding of its own.
            key = (misfit.shape.without_claims, misfit.diagnosis.message)
            if key in merged:
                merged[key].pods.extend(misfit.pods)
            else:
                merged[key] = UnfitMembers(misfit.shape, misfit.diagnosis, list(misfit.pods))
        findings += (
            _shape_finding(misfit.shape, misfit.diagnosis, tuple(pod.key for pod in misfit.pods))
            for misfit in merged.values()
        )
    return tuple(findings)


def _shape_finding(
    shape: PodShape, diagnosis: Diagnosis, pods: tuple[str, ...], preemption: str | None = None
) -> ShapeFinding:
    """Build the finding for identical Pods that fit on no node, with any preemption message appended."""
    message = diagnosis.message if preemption is None else f"{diagnosis.message} {preemption}"
    return ShapeFinding(
        message=message,
        nodes=diagnosis.nodes,
        pods=pods,
        requests=shape.stated_requests,
        resources=diagnosis.resources,
        total=diagnosis.total,
    )
