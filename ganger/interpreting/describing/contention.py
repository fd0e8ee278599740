"""Contention: which Pods have the nodes that a waiting entity could use, and what it lacks there."""

from collections.abc import Callable, Iterable, Iterator
from typing import NamedTuple

from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.resources import CPU, MEMORY
from ganger.domain.nodes.eligibility import fits_if_empty
from ganger.domain.objects import Group, Pod
from ganger.domain.queue.queue import Entity
from ganger.domain.state.asks import refused_request_of
from ganger.domain.state.state import State
lazy from ganger.interpreting.describing.tried_pods import first_unfit_pod


class Contention(NamedTuple):
    """The scarce resource that a waiting Pod or gang competes for, and the nodes where it does.

    `resource` is the one that most limits how many of its Pods fit. `nodes` could each run one of its Pods if
    they were empty. `since` is the start of its wait, in microseconds.
    """

    entity: str
    since: int
    resource: str
    nodes: frozenset[str]
    priority: int

    def is_overtaken_by(self, created: int, priority: int) -> bool:
        return overtakes(created, priority, since=self.since, own_priority=self.priority)


def overtakes(created: int, priority: int, *, since: int, own_priority: int) -> bool:
    """Return True if a Pod or Workload that has started came after one that waits, without a higher priority.

    Its job has overtaken only if that job as a whole arrived later, which `LaterArrivals` decides.
    """
    return created > since and priority <= own_priority


class Occupants(NamedTuple):
    """A gang or single Pod that occupies nodes which a waiting job could use.

    `subject` is its name, and `manifest` the log position of one Pod's manifest. `amount` is its use of the
    contested resource, in base units. `created` and `started` are the earliest among its Pods, in
    microseconds. `members` has the key of each Pod by its uid.
    """

    subject: str
    manifest: int
    priority: int
    pods: int
    nodes: frozenset[str]
    amount: int
    created: int
    started: int
    members: dict[str, str]


def wait_start_time(state: State, record: Pod | Group) -> int | None:
    """Return when a Pod or group began to wait, in microseconds; None if it is not waiting.

    The wait starts at creation. Scheduling gates, missing members, failed attempts and recreated Pods do not
    reset it. A member has the start time of its whole gang. For a gang that has run before, the wait starts
    at the creation of its oldest pending Pod.
    """
    if isinstance(record, Pod):
        entity = state.entity_of(record)
    else:
        entity = state.entity_of_group(record.kind, record.key)
    if entity is not None:
        return entity_wait_start_time(state, entity)
    if isinstance(record, Pod) or _group_has_ever_run(state, record) or _has_pods(state, record):
        return None
    return record.created_us


def entity_wait_start_time(state: State, entity: Entity) -> int:
    """Return when an entry of the queue began to wait, by the rules of `wait_start_time`."""
    first = min(pod.created_us for pod in state.pending_pods_of(entity))
    if entity.admitted_us is not None:  # its Workload is older than the Pods that were made after an eviction
        first = min(first, entity.timestamp)
    root = None if entity.is_pod else state.group_of(entity.name)
    return first if root is None or _group_has_ever_run(state, root) else min(first, root.created_us)


def _group_has_ever_run(state: State, group: Group) -> bool:
    """Whether Pods of `group` are on nodes, or its condition shows that they have been."""
    started = group.condition is not None and group.condition.status == "True"
    return started or any(
        state.members_of(leaf).bound for leaf in state.leaf_group_keys(group.kind, group.key)
    )


def _has_pods(state: State, group: Group) -> bool:
    """Return whether the group has any Pods, including finished ones."""
    leaves = set(state.leaf_group_keys(group.kind, group.key))
    return any(pod.group in leaves for pod in state.pods.values())


def find_contested_resource(
    state: State, entity: Entity, *, also_if_untried: bool = False
) -> Contention | None:
    """Return the scarcest resource that a waiting Pod or gang requests, and the nodes that it could use.

    Returns None if it is gated or requests nothing. Also None if ganger schedules it and has not rejected it
    yet, unless `also_if_untried` is set.
    """
    if entity.gate is not None or not (entity.rejected or state.is_observe_only or also_if_untried):
        return None
    shapes = refused_request_of(state, entity).shapes
    disabled = state.profile_for(state.pending_pods_of(entity)).disabled_filters
    nodes = [state.nodes.facts(name) for name in _nodes_that_satisfy_claims(state, entity)]
    usable = {
        node.name: node for node in nodes if any(fits_if_empty(node, shape, disabled) for shape in shapes)
    }
    used = {name: state.nodes.used(name) for name in usable}
    largest: dict[str, int] = {}
    for shape in shapes:
        for resource, amount in shape.requests:
            largest[resource] = max(largest.get(resource, 0), int(amount))

    def scarcity_key(resource: str) -> tuple[int, bool, str]:
        """Return a sort key: how many Pods the free amount suffices for, with devices first on a tie."""
        asked = largest[resource]
        free = (
            int(node.allocatable.get(resource, 0)) - used[name].get(resource, 0)
            for name, node in usable.items()
        )
        return sum(max(each, 0) // asked for each in free), resource in (CPU, MEMORY), resource

    if not largest:
        return None
    return Contention(
        entity.name,
        entity_wait_start_time(state, entity),
        min(largest, key=scarcity_key),
        frozenset(usable),
        entity.priority,
    )


def _nodes_that_satisfy_claims(state: State, entity: Entity) -> Iterable[str]:
    """Return the nodes that can provide the first unschedulable Pod's volumes and devices; by default all."""
    if not state.has_claims(list(state.pending_pods_of(entity))):
        return state.nodes.names()
    turn = first_unfit_pod(state, entity, state.at)
    if turn is None or turn.usage.claims is None:
        return state.nodes.names()
    served = [name for row, name in enumerate(turn.usage.names) if turn.usage.claims.fits(turn.pod.key, row)]
    # The turn may be in one topology domain. If claims are no obstacle there, the other domains count, too.
    return served if len(served) < len(turn.usage) else state.nodes.names()


def users_of_contested_resource(state: State, contention: Contention) -> list[Occupants]:
    """Return the gangs and Pods that use the resource which a waiting job lacks, the largest user first."""
    found = _occupants_by_gang(state, contention, lambda pod: not pod.terminal)
    return sorted(found, key=lambda each: (-each.amount, each.started, each.subject))


def younger_jobs_started_first(state: State, contention: Contention) -> list[Occupants]:
    """Return the gangs and Pods that may have overtaken a waiting job: see `overtakes`.

    Only users of the contested resource count, including finished Pods that still exist. The most recently
    started comes first.
    """
    found = _occupants_by_gang(
        state, contention, lambda pod: contention.is_overtaken_by(pod.created_us, pod.spec.priority)
    )
    return sorted(found, key=lambda each: (-each.started, each.subject))


def _occupants_by_gang(
    state: State, contention: Contention, counts: Callable[[Pod], bool]
) -> Iterator[Occupants]:
    """Yield each gang's or single Pod's use of the contested resource. `counts` filters the Pods."""
    amounts: dict[PodShape, int] = {}
    gangs: dict[str, list[Pod]] = {}
    only = {node: frozenset([node]) for node in contention.nodes}
    for pod in state.pods.values():
        if pod.node not in only or not counts(pod):
            continue
        spec = pod.spec
        amount = amounts.get(spec.shape)
        if amount is None:
            amount = amounts[spec.shape] = spec.shape.requested(contention.resource)
        if amount and pod.group is None:
            yield Occupants(
                pod.subject,
                pod.manifest,
                spec.priority,
                1,
                only[pod.node],
                amount,
                pod.created_us,
                pod_start_time(pod),
                {pod.uid: pod.key},
            )
        elif amount:
            gangs.setdefault(state.entity_name(pod), []).append(pod)
    for subject, pods in gangs.items():
        if subject != contention.entity:
            yield Occupants(
                subject=subject,
                manifest=pods[0].manifest,
                priority=max(pod.spec.priority for pod in pods),
                pods=len(pods),
                nodes=frozenset(str(pod.node) for pod in pods),
                amount=sum(amounts[pod.spec.shape] for pod in pods),
                created=min(pod.created_us for pod in pods),
                started=min(map(pod_start_time, pods)),
                members={pod.uid: pod.key for pod in pods},
            )


def pod_start_time(pod: Pod) -> int:
    """Return when a Pod got its node, in microseconds.

    This is the earlier of its start time and the time of its PodScheduled condition, since a Pod may have
    been bound before ganger first saw it.
    """
    since = pod.started_us
    if pod.condition is not None and (since is None or pod.condition.since < since):
        since = pod.condition.since
    return max(pod.created_us, since or 0)
