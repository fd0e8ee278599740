"""The limits of Volcano's queues. Source: Volcano 1.15, plugins `proportion` and `capacity`.

Both limit a queue to a ceiling: its `capability`, and what the guarantees of other queues leave of the
cluster. `proportion` also limits it to its share by `weight`. `capacity` has no such share, and checks the
ancestors, too. Which plugin runs is not in the objects.
"""

from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import Final

from ganger.interpreting.quota.gang_queues import (
    ByResource,
    GangQueue,
    GangQueues,
    QueuedGang,
    QuotaOverrun,
    sum_by_resource,
)

CAPABILITY: Final = "capability"
CLUSTER: Final = "cluster"
GUARANTEES: Final = "guarantees"
SHARE: Final = "share"
ROOT: Final = "root"
OVERCOMMIT: Final = "overcommit"
PENDING: Final = "Pending"
_OVERCOMMIT_PERCENT: Final = 120
"""The default of `overcommit-factor`."""


def uses_capacity_plugin(tree: GangQueues) -> bool:
    """Whether a queue has a field that only the plugin `capacity` reads."""
    return any(each.quota or each.parent not in (None, ROOT) for each in tree.queues.values())


def exceeded_volcano_limits(tree: GangQueues, gang: QueuedGang) -> list[QuotaOverrun]:
    """Return the Volcano queue limits that stop a gang from being enqueued or, once enqueued, placed.

    The cluster's total size is not checked here: see `exceeded_cluster_capacity`.
    """
    chain = tree.path_to_root(gang.queue)
    asked, held = (gang.minimum, _amounts_counted_at_enqueue) if gang.phase == PENDING else (gang.step, None)
    overruns: dict[tuple[str, str], QuotaOverrun] = {}
    for queue in chain if uses_capacity_plugin(tree) else chain[:1]:
        for rule, limits in (
            (CAPABILITY, queue.limit),
            (GUARANTEES, _capacity_after_guarantees(tree, queue)),
        ):
            for each in tree.find_exceeded_limits(queue, rule, limits, asked, held):
                known = overruns.setdefault((queue.name, each.resource), each)
                overruns[queue.name, each.resource] = min(known, each, key=lambda one: one.limit)
    return list(overruns.values())


def exceeded_capabilities(tree: GangQueues, gang: QueuedGang) -> list[QuotaOverrun]:
    """Return the queues' `capability` limits that a gang exceeds, ignoring other queues' guarantees."""
    return exceeded_volcano_limits(replace(tree, cluster=None), gang)


def exceeded_cluster_capacity(tree: GangQueues, gang: QueuedGang) -> Iterator[QuotaOverrun]:
    """Yield an overrun for each resource of which the gang and its queue need more than the cluster has.

    A queue's `realCapability` is at most the size of the cluster, and Volcano calls this a quota, too.
    """
    if gang.phase == PENDING and tree.cluster is not None:
        limits = {name: tree.cluster.get(name, 0) for name in gang.minimum}
        yield from tree.find_exceeded_limits(
            tree.queues[gang.queue], CLUSTER, limits, gang.minimum, _amounts_counted_at_enqueue
        )


def exceeded_limits_of_present_nodes(tree: GangQueues, gang: QueuedGang) -> list[QuotaOverrun]:
    """Return the limits that keep a gang Pending only because the cluster is too small or too full."""
    if gang.phase != PENDING or tree.cluster is None or gang.queue not in tree.queues:
        return []
    overruns = [*exceeded_cluster_capacity(tree, gang), *exceeded_overcommit_limits(tree, gang)]
    gangs = sorted(tree.gangs.values(), key=lambda each: (each.since, each.job, each.uid))
    for resource, asked in sorted(gang.minimum.items()):
        limit = tree.cluster.get(resource, 0) * _OVERCOMMIT_PERCENT // 100
        holders = tuple((each, each.allocated[resource]) for each in gangs if each.allocated.get(resource))
        used = sum(amount for _, amount in holders)
        if asked and used + asked > limit:
            overruns.append(QuotaOverrun(gang.queue, OVERCOMMIT, resource, limit, asked, used, holders))
    return overruns


def assume_enqueued(tree: GangQueues, gang: QueuedGang) -> tuple[GangQueues, QueuedGang]:
    """Return the queues and the gang as if Volcano had enqueued the gang and its Pods existed."""
    if gang.phase != PENDING:
        return tree, gang
    gang = gang._replace(phase="Inqueue", pending=gang.minimum, step=gang.minimum)
    return replace(tree, gangs={**tree.gangs, gang.uid: gang}), gang


def exceeded_weighted_shares(tree: GangQueues, gang: QueuedGang) -> Iterator[QuotaOverrun]:
    if gang.phase != PENDING and not uses_capacity_plugin(tree):
        limits = {name: proportion_shares(tree, name).get(gang.queue) for name in gang.step}
        known = {name: amount for name, amount in limits.items() if amount is not None}
        yield from tree.find_exceeded_limits(tree.queues[gang.queue], SHARE, known, gang.step)


def exceeded_overcommit_limits(tree: GangQueues, gang: QueuedGang) -> Iterator[QuotaOverrun]:
    """Yield the `overcommit` plugin's limits that a gang exceeds only because of enqueued, unplaced gangs."""
    inside = (each for each in tree.gangs.values() if each.allocated or each.phase != PENDING)
    gangs = sorted(inside, key=lambda each: (each.since, each.job, each.uid))
    for resource, asked in sorted(gang.minimum.items()) if gang.phase == PENDING else ():
        limit = (tree.cluster or {}).get(resource, 0) * _OVERCOMMIT_PERCENT // 100
        on_nodes = sum(each.allocated.get(resource, 0) for each in gangs)
        holders = tuple(
            (each, amount)
            for each in gangs
            if (
                amount := _amounts_counted_at_enqueue(each).get(resource, 0) - each.allocated.get(resource, 0)
            )
            > 0
        )
        used = on_nodes + sum(amount for _, amount in holders)
        if asked and on_nodes + asked <= limit < used + asked:
            yield QuotaOverrun(gang.queue, OVERCOMMIT, resource, limit, asked, used, holders)


def queues_over_share(tree: GangQueues, gang: QueuedGang, resource: str) -> Iterator[tuple[str, int, int]]:
    """Yield (name, usage, share) for each queue that uses more than its share of `resource`.

    Yields nothing if `gang` would take its own queue above its share.
    """
    share = proportion_shares(
        tree, resource, {gang.queue: gang.minimum[resource] - gang.pending.get(resource, 0)}
    )
    if uses_capacity_plugin(tree):
        share = {name: each.quota[resource] for name, each in tree.queues.items() if resource in each.quota}
    used = {
        name: tree.totals_by_queue[name].allocated.get(resource, 0) if name in tree.totals_by_queue else 0
        for name in share
    }
    if used.get(gang.queue, 0) + gang.minimum[resource] <= share.get(gang.queue, 0):
        yield from ((name, used[name], share[name]) for name in sorted(share) if used[name] > share[name])


def max_resources_of_queue(tree: GangQueues, queue: GangQueue) -> dict[str, int]:
    """Return a queue's maximum of each resource that its `capability` or others' guarantees limit."""
    left = _capacity_after_guarantees(tree, queue)
    return {**left, **{name: min(most, left.get(name, most)) for name, most in queue.limit.items()}}


def proportion_shares(
    tree: GangQueues, resource: str, more: Mapping[str, int] | None = None
) -> dict[str, int]:
    """Return each queue's share of `resource` by the plugin `proportion`; empty if the total is unknown.

    Only queues with gangs get a share. In rounds, the remainder is divided by weight among the queues that
    can use more. `more` adds to each queue's requests.
    """
    if tree.cluster is None or resource not in tree.cluster:
        return {}
    queues = [tree.queues[name] for name in tree.totals_by_queue]
    most = {}
    for queue in queues:
        wanted = sum(each.get(resource, 0) for each in tree.totals_by_queue[queue.name]) + (more or {}).get(
            queue.name, 0
        )
        most[queue.name] = min(wanted, max_resources_of_queue(tree, queue).get(resource, wanted))
    deserved = dict.fromkeys(most, 0)  # in thousandths, so that rounding loses no whole unit
    while queues and (remaining := tree.cluster[resource] * 1000 - sum(deserved.values())) > 0:
        weights = sum(each.weight for each in queues)
        for queue in queues:
            part = min(deserved[queue.name] - (-remaining * queue.weight // weights), most[queue.name] * 1000)
            deserved[queue.name] = max(part, queue.guarantee.get(resource, 0) * 1000)
        queues = [each for each in queues if deserved[each.name] < most[each.name] * 1000]
    return {name: amount // 1000 for name, amount in deserved.items()}


def _capacity_after_guarantees(tree: GangQueues, queue: GangQueue) -> dict[str, int]:
    """Return the cluster's size, or the parent's ceiling, less the guarantees of the queue's siblings."""
    chain = tree.path_to_root(queue.name)
    if tree.cluster is None or queue.name == ROOT or chain[-1].parent in tree.queues:
        return {}
    above = max_resources_of_queue(tree, chain[1]) if chain[1:] and chain[1].name != ROOT else {}
    siblings = (each for each in tree.queues.values() if (each.parent or ROOT) == (queue.parent or ROOT))
    promised = sum_by_resource(each.guarantee for each in siblings if each.name != ROOT)
    return {
        name: max(above.get(name, tree.cluster.get(name, 0)) - amount, 0) + queue.guarantee.get(name, 0)
        for name, amount in promised.items()
        if amount > queue.guarantee.get(name, 0)
    }


def _amounts_counted_at_enqueue(gang: QueuedGang) -> ByResource:
    """Return the resources that Volcano charges to the queue for `gang` when it enqueues other gangs.

    An enqueued gang is charged its minimum, less its Pods with scheduling gates. No gang is charged more.
    """
    has = {name: min(amount, gang.minimum.get(name, 0)) for name, amount in gang.allocated.items()}
    if gang.phase == "Inqueue" or (gang.phase == "Running" and gang.allocated and not gang.step):
        return {
            name: max(least - gang.gated.get(name, 0), has.get(name, 0))
            for name, least in gang.minimum.items()
        }
    return has
