"""The queue of a cluster, ganger's own or an observed one."""

from ganger.domain.describing.queue_listing import QueueListing, list_queue
from ganger.domain.state.state import State
from ganger.worker.cluster import Cluster


def queue_of(cluster: Cluster, state: State, now: int, *, wide: bool = False) -> QueueListing:
    """The queue of `state` at `now` (microseconds). If it is `wide`, also who has what each entity lacks."""
    if not state.others_decide:
        listing = list_queue(state, now)
    else:
        from ganger.why.waiting.observed_queue import (
            observed_queue,  # it loads all that explains a refusal
        )

        listing = observed_queue(cluster, state, now)
    if not wide:
        return listing
    from ganger.why.explaining.waiting.queue_contention import with_contention

    return with_contention(state, listing)
