"""The common model of Volcano's and KAI's queues: a tree, in which the Pods on nodes use the quota."""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from fractions import Fraction
from functools import cached_property
from typing import Final, NamedTuple

ByResource = Mapping[str, int]

_NOTHING: Final[ByResource] = frozendict()


class GangQueue(NamedTuple):
    """A Volcano or KAI Queue. A resource missing from `limit` or `quota` is unlimited.

    `reported` is the usage from its status, set only if some Pods were not read. `pool` and the later fields
    apply only to KAI. `preempt_after` and `reclaim_after` are minimum runtimes, in microseconds.
    """

    name: str
    parent: str | None = None
    limit: ByResource = _NOTHING
    quota: ByResource = _NOTHING
    guarantee: ByResource = _NOTHING
    weight: int = 1
    state: str = "Open"
    reported: ByResource = _NOTHING
    pool: str = ""
    weights: Mapping[str, Fraction] = frozendict()
    priority: int = 100
    created: str = ""
    preempt_after: int | None = None
    reclaim_after: int | None = None


class QueuedGang(NamedTuple):
    """A Volcano or KAI PodGroup in a queue, with its used and pending resources.

    `job` names its owner, or else itself. `allocated` sums the requests of its bound Pods, `pending` of the
    others, and `gated` of those with scheduling gates. `step` is the part of `pending` that must start
    together, and `needed` has the keys of these Pods. `minimum` is Volcano's `minResources`. `since` is when
    its first Pod began to run, or else its creation, in microseconds.

    `bound` lists its bound Pods; the first `surplus` of them are beyond its minimum. For KAI, `pool` is its
    node pool, `started` its last start, and `delayed_until` the earliest time to evict for it. `is_abandoned`
    means that it has neither Pods nor an owner, `is_uncounted` that these amounts miss some of its GPUs.
    """

    uid: str
    job: str
    queue: str
    since: int = 0
    priority: int = 0
    allocated: ByResource = _NOTHING
    pending: ByResource = _NOTHING
    step: ByResource = _NOTHING
    minimum: ByResource = _NOTHING
    phase: str = ""
    preemptible: bool = True
    gated: ByResource = _NOTHING
    pool: str = ""
    is_abandoned: bool = False
    needed: tuple[str, ...] = ()
    bound: tuple[tuple[str, ByResource], ...] = ()
    surplus: int = 0
    started: int = 0
    delayed_until: int = 0
    is_uncounted: bool = False

    @property
    def is_waiting(self) -> bool:
        """Whether it still needs quota. Volcano creates no Pods for a PodGroup that is Pending."""
        return bool(self.step) or self.phase == "Pending"


GangUsages = tuple[tuple[QueuedGang, int], ...]


class QuotaOverrun(NamedTuple):
    """A queue limit that a request would exceed, with the gangs that currently use the resource."""

    queue: str
    rule: str
    resource: str
    limit: int
    asked: int
    used: int
    holders: GangUsages


type UsageGetter = Callable[[QueuedGang], ByResource]


class QueueTotals(NamedTuple):
    allocated: ByResource
    pending: ByResource


@dataclass(frozen=True)
class GangQueues:
    """The queues of one system by name, and its gangs by uid.

    `cluster` is what all nodes have; None if some were not read. `problems` has why a Queue cannot be read.
    """

    queues: Mapping[str, GangQueue]
    gangs: Mapping[str, QueuedGang]
    cluster: ByResource | None = None
    problems: Mapping[str, str] = field(default_factory=dict)

    def path_to_root(self, name: str) -> list[GangQueue]:
        """Return a queue and its ancestors, stopping early at a missing parent or a cycle."""
        path: dict[str, GangQueue] = {}
        above: str | None = name
        while above is not None and above in self.queues and above not in path:
            path[above] = self.queues[above]
            above = path[above].parent
        return list(path.values())

    def with_reported_usage_adjusted(self, before: GangQueues) -> GangQueues:
        """Return a copy whose queue status usage reflects the simulated changes since `before`.

        The usage is computed here because no scheduler updates the status of a Queue in a simulation.
        """
        queues = dict(self.queues)
        for name, queue in self.queues.items():
            if queue.reported:
                now, then = (
                    sum_by_resource(gang.allocated for gang in each.gangs_under(name))
                    for each in (self, before)
                )
                use = {key: was - then.get(key, 0) + now.get(key, 0) for key, was in queue.reported.items()}
                queues[name] = queue._replace(reported=use)
        return replace(self, queues=queues)

    def children(self, name: str) -> list[str]:
        return sorted(each.name for each in self.queues.values() if each.parent == name)

    def gangs_in(self, name: str) -> list[QueuedGang]:
        return [each for each in self.gangs_under(name) if each.queue == name]

    def gangs_under(self, name: str) -> Sequence[QueuedGang]:
        """The gangs of a queue and of all below it, the oldest first."""
        return self._gangs_by_ancestor.get(name, ())

    def gangs_ahead_of(self, gang: QueuedGang, name: str) -> list[QueuedGang]:
        """The other gangs below the queue `name` that may get free quota before `gang` does.

        In one queue, the higher priority comes first, and then the older gang. Between queues the order
        follows their shares, so any gang of another queue may come first.
        """
        place = (-gang.priority, gang.since)
        others = (each for each in self.gangs_under(name) if each.uid != gang.uid)
        return [each for each in others if each.queue != gang.queue or (-each.priority, each.since) <= place]

    @cached_property
    def _gangs_by_ancestor(self) -> dict[str, list[QueuedGang]]:
        chains = {name: self.path_to_root(name) for name in self.queues}
        found: dict[str, list[QueuedGang]] = {}
        for gang in sorted(self.gangs.values(), key=lambda each: (each.since, each.job, each.uid)):
            for queue in chains.get(gang.queue, ()):
                found.setdefault(queue.name, []).append(gang)
        return found

    def find_exceeded_limits(
        self,
        queue: GangQueue,
        rule: str,
        limits: ByResource,
        requests: ByResource,
        held: UsageGetter | None = None,
    ) -> Iterator[QuotaOverrun]:
        """Yield an overrun for each resource whose current usage plus request exceeds the queue's limit.

        The optional function `held` returns the part of a gang's usage that counts.
        """
        for resource in sorted(name for name in requests if requests[name] and name in limits):
            holders, in_all = self._gangs_using_resource(queue.name, resource, held)
            used = max(in_all, 0 if held else queue.reported.get(resource, 0))
            if used + requests[resource] > limits[resource]:
                yield QuotaOverrun(
                    queue.name, rule, resource, limits[resource], requests[resource], used, holders
                )

    def _gangs_using_resource(
        self, name: str, resource: str, held: UsageGetter | None
    ) -> tuple[GangUsages, int]:
        """Return the gangs in or below a queue that use a resource, and their total usage. Cached."""
        if (key := (name, resource, held)) not in self._gang_usage_cache:
            amounts = ((gang, held(gang) if held else gang.allocated) for gang in self.gangs_under(name))
            holders = tuple((gang, each[resource]) for gang, each in amounts if each.get(resource))
            self._gang_usage_cache[key] = holders, sum(amount for _, amount in holders)
        return self._gang_usage_cache[key]

    @cached_property
    def _gang_usage_cache(self) -> dict[tuple[str, str, UsageGetter | None], tuple[GangUsages, int]]:
        return {}

    @cached_property
    def totals_by_queue(self) -> dict[str, QueueTotals]:
        """The allocated and pending amounts of the gangs directly in each queue that has any."""
        return {
            name: QueueTotals(
                sum_by_resource(each.allocated for each in own), sum_by_resource(each.pending for each in own)
            )
            for name in sorted(self.queues)
            if (own := self.gangs_in(name))
        }


def sum_by_resource(amounts: Iterable[ByResource]) -> dict[str, int]:
    total: dict[str, int] = {}
    for each in amounts:
        for resource, amount in each.items():
            total[resource] = total.get(resource, 0) + amount
    return total
