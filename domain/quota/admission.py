"""What Kueue would do with one Workload now, and why."""

from msgspec import structs

from ganger.domain.quota.answers import Admission, FlavorGrade, Grade, QueueStop, ResourceGrade
from ganger.domain.quota.bids import QuotaBid, bid_of
from ganger.domain.quota.cycles import QuotaCycles
from ganger.domain.quota.draft import FitsTopology, QuotaDraft
from ganger.domain.quota.objects import KueueWorkload, QuotaObjects
from ganger.domain.quota.preemption import debtors
from ganger.domain.quota.protection import protected
from ganger.domain.quota.settle import turns_of, waiting_by_root
from ganger.domain.quota.stops import eviction_due, queue_of
from ganger.domain.quota.tree import QuotaTree
from ganger.domain.quota.victims import QuotaNeed


def admit(
    objects: QuotaObjects,
    workload: KueueWorkload,
    fits_topology: FitsTopology | None = None,
    *,
    tree: QuotaTree | None = None,
) -> Admission:
    """Kueue's next decision on `workload`, which takes the place of the one with its key in `objects`.

    Other waiting Workloads of the tree have their turns, too. `fits_topology` judges the nodes of flavors
    with a topology; without it the model cannot tell for those. `tree`, the tree of `objects`, saves summing
    the usage again, and is not changed.
    """
    held = workload.reservation
    if held and not (workload.finished or workload.evicted or eviction_due(objects, workload)):
        return Admission(
            outcome="admitted",
            cluster_queue=held.cluster_queue,
            flavors=held.flavors,
            counts=held.counts,
            usage=held.usage,
            checks=tuple(name for name, state in sorted(workload.checks.items()) if state != "Ready"),
        )
    tree = tree or QuotaTree(objects)
    draft = QuotaDraft(tree, fits_topology)
    if stored := objects.workloads.get(workload.key):
        draft.release(stored)
    workload = structs.replace(workload, reservation=None)
    queue, stops = queue_of(objects, workload), draft.stops(workload)
    if stops or queue is None:
        return _stopped(queue.name if queue else None, stops)

    alone = bid_of(draft, workload, queue)
    strict = queue.queueing_strategy == "StrictFIFO"
    if not alone.succeeds and not strict:
        return _refused(draft, alone)
    others = waiting_by_root(draft).get(tree.path(queue.node)[-1], [])
    cycles = QuotaCycles(draft, [workload, *(one for one in others if one.key != workload.key)])
    if not alone.succeeds:
        return structs.replace(_refused(draft, alone), ahead=_ahead(cycles, alone))
    if cycles.head(queue) is workload:
        cycles.leave_out(_later_queues(tree, alone))
    return _among_others(cycles, alone)


def _later_queues(tree: QuotaTree, bid: QuotaBid) -> set[str]:
    """The queues whose turns need not be played: they borrow, and so come after a head that does not."""
    need = bid.need._replace(short=tuple(bid.need.request))
    own_cohorts = tree.path(need.queue.node)[1:-1] if tree.objects.fair_sharing else ()
    if bid.choice.level or any(tree.overdrawn(cohort, need.request) for cohort in own_cohorts):
        return set()
    return {debtor.branch[0].name for debtor in debtors(tree, need)}


def _stopped(queue: str | None, stops: tuple[QueueStop, ...]) -> Admission:
    """One stop that is certain is enough to know that it waits."""
    unknown = all(stop.cannot_tell for stop in stops)
    return Admission(outcome="unknown" if unknown else "waits", cluster_queue=queue, stops=stops)


def _ahead(cycles: QuotaCycles, bid: QuotaBid) -> str | None:
    head = cycles.head(bid.need.queue)
    return head.key if head and head.key != bid.need.workload.key else None


def _among_others(cycles: QuotaCycles, alone: QuotaBid) -> Admission:
    """Run cycles until a Workload that would succeed alone has its way, or cannot have it any more."""
    need, key = alone.need, alone.need.workload.key
    earlier: dict[str, None] = {}
    rivals: tuple[str, ...] = ()
    for turn in turns_of(cycles):
        bid = turn.bid
        if bid.need.workload.key != key:
            if turn.granted and not bid.need.request.keys().isdisjoint(need.request):
                earlier[bid.need.workload.key] = None
        elif turn.granted:
            # A victim that only the model has admitted is preempted from nothing.
            real = [
                (one, why) for one, why in bid.victims if cycles.draft.objects.workloads[one.key].reservation
            ]
            return bid._replace(victims=real).granted()
        elif bid.succeeds:
            rivals = turn.rivals
        else:
            return _waits(alone, blocked_by=tuple(earlier))
    if key in cycles.unknown:
        return _stopped(need.queue.name, cycles.unknown[key])
    if ahead := _ahead(cycles, alone):
        return structs.replace(_waits(alone), ahead=ahead)
    return _waits(alone, blocked_by=rivals)


def _waits(bid: QuotaBid, blocked_by: tuple[str, ...] = ()) -> Admission:
    return Admission(
        outcome="waits",
        cluster_queue=bid.need.queue.name,
        level=bid.choice.level,
        blocked_by=blocked_by,
        uncovered=bid.choice.uncovered,
        no_topology=bid.no_topology,
        grades=tuple(bid.choice.grades),
    )


def _refused(draft: QuotaDraft, bid: QuotaBid) -> Admission:
    """The answer for a bid that fails, with the rules that protect the holders."""

    def of_resource(one: ResourceGrade) -> ResourceGrade:
        if one.grade > Grade.NO_VICTIMS or one.request > one.most:
            return one
        need = QuotaNeed(bid.need.workload, bid.need.queue, {one.pair: one.request}, (one.pair,))
        return structs.replace(one, protected=protected(draft, need))

    def of_flavor(one: FlavorGrade) -> FlavorGrade:
        return structs.replace(one, resources=tuple(map(of_resource, one.resources)))

    return structs.replace(
        _waits(bid),
        grades=tuple(map(of_flavor, bid.choice.grades)),
        protected=protected(draft, bid.need) if bid.grade is Grade.NO_VICTIMS else (),
    )
