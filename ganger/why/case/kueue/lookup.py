"""Finds the QueuedWorkload of a job. The model is imported only for a cluster with queues."""

from ganger.interpreting.workloads.read_kinds.kueue import CLUSTER_QUEUE
from ganger.why.case.case import Case
lazy from ganger.why.case.kueue.queued_workload import QueuedWorkload, build_queued_workload


def queued_workload(case: Case) -> QueuedWorkload | None:
    """Return the job's Kueue Workload; None if it has none, has ended, or no ClusterQueue was read."""
    if CLUSTER_QUEUE.name not in case.state.read_objects:
        return None
    return case.cached(build_queued_workload)
