"""The limits of KAI's queues. Source: KAI 0.17, plugin `proportion`, `capacity_policy`."""

from typing import Final

from ganger.domain.quota.gang_queues import ByResource, GangQueues, Overrun, QueuedGang

GPU: Final = "gpu"
"""KAI counts the GPUs of all vendors together, and parts of them. Its amounts are thousandths."""

LIMIT: Final = "limit"
QUOTA: Final = "quota"
NOT_PREEMPTIBLE_FROM: Final = 100


def is_preemptible(preemptibility: str, priority: int) -> bool:
    if preemptibility in ("preemptible", "non-preemptible"):
        return preemptibility == "preemptible"
    return priority < NOT_PREEMPTIBLE_FROM


def kai_overruns(tree: GangQueues, gang: QueuedGang) -> list[Overrun]:
    """The limits that stop `gang`, then the quotas: only a preemptible gang may exceed those."""
    chain = tree.chain(gang.queue)
    found = [each for queue in chain for each in tree.overruns(queue, LIMIT, queue.limit, gang.step)]
    for queue in () if gang.preemptible else chain:
        found += tree.overruns(queue, QUOTA, queue.quota, gang.step, _not_preemptible)
    return found


def _not_preemptible(gang: QueuedGang) -> ByResource:
    return {} if gang.preemptible else gang.allocated
