"""The scheduling cycle: from a State and a point in time to one decision, which is one batch of events.

A cycle tries one entity of the queue: a single Pod, or a tree of groups with all its pending Pods. The policy
chooses the entity, and `decide_for` makes the attempt. The caller commits the decision.

The same State and time give the same bytes on every machine: every node is evaluated, and between equal
scores the smaller node name wins. Source: kube-scheduler 1.37, `schedule_one` and `schedule_one_podgroup`;
KEP-4671.
"""

from bisect import bisect_left
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import partial

import msgspec
from msgspec.structs import replace

from ganger.domain.kube import messages as texts
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.times import rfc3339
from ganger.domain.log.decision_events import findings_digest
from ganger.domain.log.envelope import canonical_json
from ganger.domain.log.events import (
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
from ganger.domain.log.scheduler_version import SCHEDULER
from ganger.domain.nodes.node_usage import NodeUsage
from ganger.domain.nodes.place import place
from ganger.domain.scheduling.decision import Decision
from ganger.domain.scheduling.diagnosis import Diagnosis, diagnose
from ganger.domain.scheduling.gang import Misfit
from ganger.domain.scheduling.group_to_try import GroupToTry, pending_in
from ganger.domain.scheduling.group_tree import GroupOutcome, GroupStatus, fail_tree, forget_assumed, run_tree
from ganger.domain.scheduling.homogeneity import Fault, Rule, disagreement
from ganger.domain.scheduling.nominated_nodes import new_nominations, nominated_row
from ganger.domain.scheduling.pod_rules import pod_rules_apply, shaped
from ganger.domain.scheduling.policies import policy_of
from ganger.domain.scheduling.policy import Policy, PreemptionResult, Rerun
from ganger.domain.scheduling.preemption import preempt_for_group, preempt_for_pod
from ganger.domain.state.group_forest import Tree
from ganger.domain.state.objects import POD_GROUP, Pod
from ganger.domain.state.queue import Entity, LastOutcome
from ganger.domain.state.state import State


def decide(state: State, now: int) -> Decision | None:
    """Try the first entity that is due at `now`; None if none is. `state` stays as it is."""
    return policy_of(state).next_decision(now, lambda entity: decide_for(state, entity, now))


def next_due(state: State, now: int) -> int | None:
    """The earliest time at which there may be a decision without a new event; None if there is no such time.

    The time can be before `now`.
    """
    return policy_of(state).next_due(now, lambda entity: decide_for(state, entity, now))


def as_made_by(scheduler: str, payloads: Sequence[Payload]) -> tuple[Payload, ...]:
    """The batch of a decision under the name of another version, to be compared with a batch in a log."""
    return tuple(
        replace(each, scheduler=scheduler) if isinstance(each, GroupAttempted) else each for each in payloads
    )


def decide_for(state: State, entity: Entity, now: int) -> Decision:
    """Try `entity`, which must not be gated, whether it is its turn or not. `state` stays as it is."""
    # 1. Try to place the pending Pods. If they do not fit, look for victims.
    tree = None if entity.is_pod else state.tree_of(entity)
    if tree is None:
        waiting = list(state.pending_of(entity))
        try_by = partial(_try_pod, entity=entity, now=now)
    else:
        waiting = [pod for leaf in tree.leaves() for pod in pending_in(state, leaf)]
        try_by = partial(_try_tree, entity=entity, tree=tree, waiting=waiting, now=now)
    found = _on_preferred_nodes(policy_of(state), entity, try_by)
    # 2. Turn the findings into events. In a real cluster, a placed Pod is only assumed: it is bound later.
    attempt = _attempt(state, entity, now, found)
    evictions = tuple(_evictions(state, entity, waiting[0], found, now))
    bindings = [
        (PodAssumed if state.schedules or pod.key in found.assumed else PodBound)(
            pod=pod.key, uid=pod.uid, group=pod.group, node=node
        )
        for pod, node in found.bindings
    ]
    claims = [_dated(event, now) for event in found.claims]
    nominations = _nominations(state, entity, waiting, found)
    # 3. Record which Pods, groups and nodes the decision relies on, for `commit_check`.
    nodes = {node for _, node in found.bindings}
    if evictions and found.nominations is not None:
        nodes.update(found.nominations.values())
    return Decision(
        snapshot=state.position,
        at=now,
        payloads=(attempt, *bindings, *claims, *nominations, *evictions, *found.pauses),
        pods=frozenset(pod.key for pod in waiting),
        groups=frozenset(finding.group for finding in found.groups),
        nodes=frozenset(nodes),
        victims=frozenset(eviction.pod for eviction in evictions),
        cause=state.queue.wake_position(entity),
        domain_nodes=frozenset() if tree is None else frozenset(_domain_nodes(state, tree)),
        rules=pod_rules_apply(state, waiting),
        claims=state.has_claims(waiting),
    )


class _Found(msgspec.Struct, frozen=True):
    """The findings of an attempt.

    `bindings` are Pods with the names of their nodes, in order. `nominations` are the new nominated nodes by
    Pod; None means that the nominations do not change. `victims` must end before the Pods can start. `claims`
    are the events about volumes and devices. The Pods with the keys `assumed` must wait for their claims.
    """

    outcome: str
    fault: Fault | None = None
    lean: bool = False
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

    def taking(self, usage: NodeUsage) -> "_Found":
        """These findings, with the volumes and devices that are reserved in `usage`."""
        if usage.claims is None:
            return self
        return replace(self, claims=tuple(usage.claims.events()), assumed=usage.claims.waiting())


def _on_preferred_nodes(policy: Policy, entity: Entity, try_by: Callable[[Policy], _Found]) -> _Found:
    """The attempt by the first of the policy's preferences that has room, else by the policy itself.

    An entity that fits evicts no Pod for a preference.
    """
    found = try_by(policy)
    if not (found.bindings or found.victims) or not (preferences := policy.preferences(entity)):
        return found

    def new_victims(attempt: _Found) -> int:
        return 0 if attempt.bindings else sum(pod.deletion is None for pod in attempt.victims)

    def has_room(preference: Policy) -> bool:
        other = try_by(preference)
        must_be_cheap = found.bindings or not preference.is_worth_victims
        is_too_costly = must_be_cheap and new_victims(other) > new_victims(found)
        return bool(other.bindings or (other.victims and not is_too_costly))

    first = bisect_left(preferences, True, key=has_room)
    return try_by(preferences[first]) if first < len(preferences) else found


def _dated(event: ClaimPayload, now: int) -> ClaimPayload:
    """`event`, with the time of creation if it adds a claim."""
    if not isinstance(event, ResourceClaimAdded):
        return event
    claim = msgspec.json.decode(event.object)
    claim["metadata"]["creationTimestamp"] = rfc3339(now)
    return replace(event, object=msgspec.Raw(canonical_json(claim)))


def _nominations(
    state: State, entity: Entity, waiting: Sequence[Pod], found: _Found
) -> Iterator[PodNominated]:
    """The changes of nominated nodes, except for the Pods that were placed or skipped."""
    if found.nominations is not None:
        placed_or_skipped = {*(pod.key for pod, _ in found.bindings), *found.skipped}
        tried = (pod for pod in waiting if pod.key not in placed_or_skipped)
        yield from new_nominations(state, entity, tried, found.nominations)


def _evictions(state: State, entity: Entity, first: Pod, found: _Found, now: int) -> Iterator[PodEvicted]:
    """An eviction for each victim that is not being deleted already."""
    kind = entity.name.partition("/")[0].lower()
    scheduler = first.spec.scheduler
    for pod in found.victims:
        if pod.deletion is None and pod.node is not None:
            released = policy_of(state).is_released(pod, now)
            yield PodEvicted(
                at=now,
                grace=pod.spec.grace,
                group=pod.group,
                message=texts.release(scheduler) if released else texts.disruption(scheduler, kind),
                node=pod.node,
                pod=pod.key,
                preemptor=entity.name,
                released=released,
                uid=pod.uid,
            )


def _attempt(state: State, entity: Entity, now: int, found: _Found) -> GroupAttempted:
    attempt = GroupAttempted(
        at=now,
        entity=entity.name,
        fault=None if found.fault is None else found.fault.rule.value,
        groups=found.groups,
        lean=found.lean,
        number=entity.attempts + 1,
        outcome=found.outcome,
        preemption=found.preemption,
        scheduler=SCHEDULER,
        shapes=found.shapes,
        skipped=found.skipped,
        snapshot=state.position,
        victims=tuple(pod.key for pod in found.victims),
    )
    # An attempt that only repeats its findings refers to the earlier event, which keeps the log small.
    unchanged = entity.verdict is not LastOutcome.UNTRIED and entity.changed <= entity.snapshot
    if unchanged and findings_digest(attempt) == entity.findings:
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


def _try_pod(policy: Policy, entity: Entity, now: int) -> _Found:
    state, pod = policy.state, policy.state.pods[entity.key]
    usage = policy.room_for(entity, [pod], now)
    ((_, shape),) = shaped(state, [pod])
    # 1. The Pod takes its nominated node if it fits there, else the node with the best score.
    nominated = nominated_row(usage, pod, shape)
    if nominated is not None:
        usage.assume(nominated, shape)
    rows = place(usage, shape, 1) if nominated is None else [nominated]
    if rows:
        return _Found("scheduled", bindings=((pod, usage.names[rows[0]]),)).taking(usage)
    # 2. The Pod fits on no node: collect the reasons of the filters.
    diagnosis = diagnose(usage, shape)
    if diagnosis.failed:
        fault = Fault(Rule.FILTER, diagnosis.message)
        return _Found("error", fault=fault, shapes=(_shape_finding(shape, diagnosis, (pod.key,)),))
    if not diagnosis.total:
        return _Found("unschedulable", shapes=(_shape_finding(shape, diagnosis, (pod.key,)),))
    # 3. Look for a node on which preemption makes the Pod fit.
    preemption = preempt_for_pod(policy, entity, diagnosis, now)
    prefix = f"{texts.DEALLOCATED}, " if diagnosis.deallocations else ""
    finding = _shape_finding(shape, diagnosis, (pod.key,), f"{prefix}preemption: {preemption.text}")
    return _refused(entity, preemption, shapes=(finding,), claims=diagnosis.deallocations)


def _refused(
    entity: Entity,
    answer: PreemptionResult,
    *,
    groups: tuple[GroupFinding, ...] = (),
    shapes: tuple[ShapeFinding, ...],
    skipped: tuple[str, ...] = (),
    claims: tuple[DevicesDeallocated, ...],
) -> _Found:
    """The findings of a refused attempt, with what preemption found."""
    until = answer.pauses_until
    return _Found(
        "waitingOnPreemption" if answer.waits else "unschedulable",
        groups=groups,
        shapes=shapes,
        skipped=skipped,
        nominations=answer.nominations,
        preemption=PreemptionFinding(answer=answer.answer.value, message=answer.text),
        victims=answer.victims,
        claims=claims,
        pauses=() if until is None else (PreemptionPaused(entity=entity.name, until=until),),
    )


def _try_tree(policy: Policy, entity: Entity, tree: Tree, waiting: Sequence[Pod], now: int) -> _Found:
    """Try the pending members of `tree`. Members that are being deleted count only in step 1."""
    state = policy.state
    # 1. Check that the groups and Pods agree, for example on their scheduler name.
    fault = disagreement(state, tree, waiting)
    if fault is not None:
        failed = fail_tree(policy.to_try(tree, shaped(state, waiting)), fault)
        return _Found("error", fault=fault, groups=group_findings(state, failed, None))
    # 2. Prepare the tree, and a node usage in which capacity that is reserved for others counts as used.
    members = [pod for pod in waiting if pod.deletion is None]
    skipped = tuple(pod.key for pod in waiting if pod.deletion is not None)
    tried = shaped(state, members)
    root = policy.to_try(tree, tried)
    usage = policy.room_for(entity, members, now)
    lean = state.config.siblings == "lean"
    # 3. Place the groups, each all or nothing. Stand-ins for followers are placed, but never bound.
    outcome = run_tree(root, usage, lean=lean)
    if outcome.status is GroupStatus.ERROR:
        groups, shapes = group_findings(state, outcome, None), shape_findings(outcome)
        return _Found("error", fault=outcome.fault, groups=groups, shapes=shapes, skipped=skipped)
    if outcome.succeeded:
        return _Found(
            "scheduled",
            lean=outcome.lean,
            groups=group_findings(state, outcome, None),
            shapes=shape_findings(outcome),
            skipped=skipped,
            bindings=tuple(
                (placed.pod, placed.node) for placed in outcome.placed if placed.pod.key in state.pods
            ),
        ).taking(usage)
    # 4. The tree does not fit: find out whether it would fit after preemption.
    answer = preempt_for_group(policy, entity, tried, lambda cleared: _rerun(root, cleared, lean), now)
    if answer.fault is not None:
        failed = fail_tree(root, answer.fault)
        return _Found(
            "error", fault=answer.fault, groups=group_findings(state, failed, None), skipped=skipped
        )
    groups, shapes = group_findings(state, outcome, answer.text), shape_findings(outcome)
    claims = _deallocations(state, outcome)
    return _refused(entity, answer, groups=groups, shapes=shapes, skipped=skipped, claims=claims)


def _deallocations(state: State, refused: GroupOutcome) -> tuple[DevicesDeallocated, ...]:
    """The unused claims to deallocate. kube-scheduler 1.37 skips this for trees and topology constraints."""
    group = refused.branch.group
    if group.topology_key is not None:
        return ()
    unused = [each for misfit in refused.misfits for each in misfit.diagnosis.deallocations]
    if group.entries and not state.members_of(group.key).bound:
        unused += (DevicesDeallocated(claim=key) for key in state.devices.reserved_only_for(group.uid))
    return tuple(dict.fromkeys(unused))


def _rerun(root: GroupToTry, usage: NodeUsage, lean: bool) -> Rerun:
    """Try `root` again for preemption. `usage` is unchanged afterwards.

    The Pods of a PodGroup that then failed, by itself or with its parent, also count as placed:
    kube-scheduler 1.37.2 includes them when it checks which victims can be reprieved.
    """
    outcome = run_tree(root, usage, lean=lean)
    if not outcome.succeeded:
        return Rerun(succeeded=False, text=outcome.text, fault=outcome.fault)
    forget_assumed(outcome.placed, usage)
    placed = [
        (pod, shape, usage.columns.row[node])
        for group in outcome.each()
        if group.branch.is_leaf
        for pod, shape, node in group.placed
    ]
    return Rerun(succeeded=True, placed=placed, outcome=outcome)


def _domain_nodes(state: State, tree: Tree, *, constrained: bool = False) -> Iterator[str]:
    """The nodes of the bound members that decide the topology domain of a group in `tree`."""
    constrained = constrained or tree.group.topology_key is not None
    if constrained and tree.group.kind == POD_GROUP:
        yield from (str(state.pods[key].node) for key in state.members_of(tree.group.key).bound)
    for child in tree.children:
        yield from _domain_nodes(state, child, constrained=constrained)


# What an attempt found, as the fields of its event.


def group_findings(state: State, outcome: GroupOutcome, answer: str | None) -> tuple[GroupFinding, ...]:
    """One finding for each group of the tree, parents first; `answer` is the message of preemption."""
    return tuple(_group_findings(state, outcome, None, answer))


def _group_findings(
    state: State, outcome: GroupOutcome, parent: str | None, answer: str | None
) -> Iterator[GroupFinding]:
    group, refused = outcome.branch.group, outcome.status is GroupStatus.UNSCHEDULABLE
    leaf = outcome.branch.is_leaf
    own_refusal = leaf and refused and outcome.refused_with is None
    yield GroupFinding(
        created=state.members_of(group.key).created_count if leaf else len(outcome.branch.children),
        domain=outcome.domain,
        fitted=tuple(placed.pod.key for placed in outcome.placed) if own_refusal else (),
        group=group.subject,
        message=texts.with_preemption(outcome.text, answer) if refused and answer else outcome.text,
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
        yield from _group_findings(state, child, group.subject, answer)


def shape_findings(outcome: GroupOutcome) -> tuple[ShapeFinding, ...]:
    """For each PodGroup in turn, one finding for each shape and message, with all its members."""
    findings: list[ShapeFinding] = []
    for below in outcome.each():
        merged: dict[tuple[PodShape, str], Misfit] = {}
        for misfit in below.misfits:
            key = (misfit.shape.without_claims, misfit.diagnosis.message)
            if key in merged:
                merged[key].pods.extend(misfit.pods)
            else:
                merged[key] = Misfit(misfit.shape, misfit.diagnosis, list(misfit.pods))
        findings += (
            _shape_finding(misfit.shape, misfit.diagnosis, tuple(pod.key for pod in misfit.pods))
            for misfit in merged.values()
        )
    return tuple(findings)


def _shape_finding(
    shape: PodShape, diagnosis: Diagnosis, pods: tuple[str, ...], preemption: str | None = None
) -> ShapeFinding:
    """Why `pods`, which have one `shape`, fit on no node; `preemption` is added to the message."""
    message = diagnosis.message if preemption is None else f"{diagnosis.message} {preemption}"
    return ShapeFinding(
        message=message,
        nodes=diagnosis.nodes,
        pods=pods,
        requests=shape.stated_requests,
        resources=diagnosis.resources,
        total=diagnosis.total,
    )
