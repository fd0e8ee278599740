"""Finds the Ticket of a job. The model is imported only for a cluster with queues."""

from typing import TYPE_CHECKING

from ganger.live.read_kinds.kueue import CLUSTER_QUEUE
from ganger.queries.stages.case import Case

if TYPE_CHECKING:
    from ganger.queries.stages.queue.kueue.ticket import Ticket


def ticket_of(case: Case) -> "Ticket | None":
    """None if the job is not Kueue's, if it has ended, or if no ClusterQueue was read."""
    if CLUSTER_QUEUE.name not in case.state.read_objects:
        return None
    from ganger.queries.stages.queue.kueue.ticket import new_ticket

    return case.once(new_ticket)
