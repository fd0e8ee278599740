"""The Workloads that wait in the same ClusterQueue, and get free quota before this Workload does."""

from collections.abc import Iterator

from ganger.domain.findings.phrase import Phrase
from ganger.domain.kube.readable_amounts import readable, scarce_first
from ganger.domain.kube.wording import number_of, so_many
from ganger.domain.quota.objects import ClusterQueue, total_request
from ganger.domain.quota.order import place_of
from ganger.domain.quota.stops import queue_of, workload_stops
from ganger.queries.why.case.kueue.queued_workload import QueuedWorkload


def jobs_ahead(queued: QueuedWorkload, queue: ClusterQueue, at_least: int = 1) -> Iterator[Phrase]:
    """Which jobs come first, if they are `at_least` so many, and what they need of the scarcest resource."""
    if queue.admission_mode != "NoAdmissionFairSharing":
        return  # the order then depends on past usage, which no object has
    graded = [each for grade in queued.admission.grades for each in grade.resources]
    if not graded:
        return
    scarcest = min(graded, key=lambda each: (each.request <= each.free, scarce_first(each.pair.resource)))
    objects, resource, own_place = queued.objects, scarcest.pair.resource, place_of(queued.workload)
    most = max(each.most for each in graded if each.pair.resource == resource)
    is_strict = queue.queueing_strategy == "StrictFIFO"
    own = {queued.workload.key, *(each.key for each in queued.siblings)}
    waiting = (each for each in objects.workloads.values() if not (each.reservation or each.finished))
    needs: dict[str, int] = {}
    for each in sorted((each for each in waiting if place_of(each) < own_place), key=place_of):
        request = total_request(each.pod_sets, resource)
        is_in_line = queue_of(objects, each) is queue and not any(workload_stops(objects, each))
        if is_in_line and (is_strict or 0 < request <= most) and each.key not in own:
            needs[each.key] = request
    if len(needs) >= at_least:
        count, amount = len(needs), readable(resource, sum(needs.values()))
        ahead = (
            f"{so_many(count, 'job')} ahead of it in the queue {number_of(count, 'needs', 'need')} {amount}"
        )
        yield f"{ahead} {resource}: ", *queued.few_jobs(list(needs))
