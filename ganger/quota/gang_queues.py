"""The Queues of Volcano and KAI for `ganger quota`."""

from collections.abc import Callable, Iterator

from msgspec.structs import replace

from ganger.domain.kube.phrase import Audience
from ganger.domain.kube.readable_amounts import gpus_first_key
from ganger.domain.kube.resources import CPU, to_quantity
from ganger.domain.kube.times import rfc3339
from ganger.domain.state.state import State
from ganger.interpreting.quota.gang_queues import (
    ByResource,
    GangQueue,
    GangQueues,
    QueuedGang,
    sum_by_resource,
)
from ganger.interpreting.quota.kai import GPU
from ganger.interpreting.quota.volcano import max_resources_of_queue, uses_capacity_plugin
from ganger.interpreting.workloads.jobs.owner_lookup import ManifestsAt
from ganger.interpreting.workloads.queues.gang_queues import GangQueueReader
from ganger.interpreting.workloads.queues.kai import KAI_QUEUES, NO_PAST_USE
from ganger.interpreting.workloads.queues.kai_shares import fair_shares_in
from ganger.interpreting.workloads.queues.volcano import CAPACITY_ASSUMPTION, VOLCANO_QUEUES
from ganger.quota.listing import (
    QueuesOfSystem,
    QuotaFigures,
    QuotaJob,
    QuotaQueue,
    quota_amount,
    quota_figures,
)


def volcano_queues(state: State, manifests_at: ManifestsAt) -> QueuesOfSystem:
    """List Volcano's Queues: quota is `spec.deserved`, the limit follows from capability and guarantees."""
    listed = _list_queues(VOLCANO_QUEUES, state, manifests_at, max_resources_of_queue)
    if listed.queues and uses_capacity_plugin(VOLCANO_QUEUES.read(state, manifests_at)):
        return listed._replace(notes=(*listed.notes, f"{CAPACITY_ASSUMPTION}."))
    return listed


def kai_queues(state: State, manifests_at: ManifestsAt) -> QueuesOfSystem:
    listed = _list_queues(KAI_QUEUES, state, manifests_at, lambda _, queue: queue.limit)
    if not listed.queues:
        return listed
    shares = fair_shares_in(state, manifests_at)
    doubts = map(Audience().render, shares.doubts)
    notes = [f"ganger cannot tell the fair share, because {each}." for each in doubts]
    if shares.of and any(each.waiters for each in listed.queues):  # past use matters only if Queues compete
        notes.append(f"{NO_PAST_USE}.")
    queues = tuple(_with_fair_share(each, shares.of.get(each.name, {})) for each in listed.queues)
    return QueuesOfSystem(queues, (*listed.notes, *notes))


def _with_fair_share(queue: QuotaQueue, share: ByResource) -> QuotaQueue:
    text = {name: to_quantity(_resource_for_formatting(name), amount) for name, amount in share.items()}
    figures = (replace(each, fair_share=text.get(each.resource)) for each in queue.figures)
    return replace(queue, figures=tuple(figures))


def _list_queues(
    reader: GangQueueReader,
    state: State,
    manifests_at: ManifestsAt,
    limit_of: Callable[[GangQueues, GangQueue], ByResource],
) -> QueuesOfSystem:
    if not any(state.read_objects.get(kind.name) for kind in (reader.queue_kind, reader.group_kind)):
        return QueuesOfSystem()
    tree, system = reader.read(state, manifests_at), reader.system
    queues = tuple(
        _build_quota_queue(system, tree, each, limit_of(tree, each)) for each in tree.queues.values()
    )
    notes = [f"Queue {name} of {system} cannot be read: {why}" for name, why in tree.problems.items()]
    if {each.queue for each in tree.gangs.values()} - {*tree.queues, *tree.problems}:
        notes.append(f"Some PodGroups of {system} name a Queue that does not exist or was not read.")
    return QueuesOfSystem(queues, tuple(notes))


def _build_quota_queue(system: str, tree: GangQueues, queue: GangQueue, limit: ByResource) -> QuotaQueue:
    gangs, chain = tree.gangs_in(queue.name), tree.path_to_root(queue.name)
    parent = queue.parent if queue.parent in tree.queues and chain[-1].parent not in tree.queues else None
    notes = [f"It admits no new jobs, because its state is {queue.state}."] if queue.state != "Open" else []
    if queue.parent != parent:
        notes.append(f"Its parent {queue.parent} is missing, or its ancestors form a cycle.")
    return QuotaQueue(
        system=system,
        kind="Queue",
        name=queue.name,
        parent=parent,
        parent_kind=parent and "Queue",
        figures=tuple(_quota_figures_by_resource(tree, queue, limit)),
        holders=tuple(_build_quota_job(each, each.allocated) for each in gangs if each.allocated),
        waiters=tuple(
            _build_quota_job(each, _waiting_amounts(each)) for each in gangs if _waiting_amounts(each)
        ),
        namespaces=tuple(sorted({each.job.split("/")[1] for each in gangs})),
        notes=tuple(notes),
    )


def _quota_figures_by_resource(
    tree: GangQueues, queue: GangQueue, limit: ByResource
) -> Iterator[QuotaFigures]:
    """Yield a Queue's quota, limit and use per resource. Volcano and KAI do not record lent quota."""
    gangs = tree.gangs_under(queue.name)
    allocated, waiting = (
        sum_by_resource(each.allocated for each in gangs),
        sum_by_resource(map(_waiting_amounts, gangs)),
    )
    for name in sorted({*queue.quota, *limit, *allocated, *waiting}, key=gpus_first_key):
        quota, used = queue.quota.get(name), max(allocated.get(name, 0), queue.reported.get(name, 0))
        figures = quota_figures(
            _resource_for_formatting(name),
            quota=quota,
            limit=limit.get(name),
            used=used,
            borrowed=0 if quota is None else max(used - quota, 0),
            waiting=waiting.get(name, 0),
        )
        yield replace(figures, resource=name)


def _waiting_amounts(gang: QueuedGang) -> ByResource:
    return gang.pending or (
        gang.minimum if gang.phase in ("Pending", "Inqueue") and not gang.allocated else {}
    )


def _build_quota_job(gang: QueuedGang, amounts: ByResource) -> QuotaJob:
    names = sorted(amounts, key=gpus_first_key)
    return QuotaJob(
        job=gang.job,
        amounts=tuple(
            replace(quota_amount(_resource_for_formatting(each), amounts[each]), resource=each)
            for each in names
        ),
        since=rfc3339(gang.since),
        priority=gang.priority,
    )


def _resource_for_formatting(resource: str) -> str:
    """Return cpu for KAI's GPU resource, since both are formatted from thousandths; else `resource`."""
    return CPU if resource == GPU else resource
