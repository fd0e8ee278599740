"""Finds the QueuedWorkload of a job. The model is imported only for a cluster with queues."""

from ganger.interpreting.workloads.read_kinds.kueue import ADMISSION_CHECK, CLUSTER_QUEUE
from ganger.why.case.case import Case
lazy from ganger.why.case.kueue.queued_workload import QueuedWorkload, build_queued_workload


def queued_workload(case: Case) -> QueuedWorkload | None:
    """Return the job's Kueue Workload; None if it has none, has ended, or no ClusterQueue was read."""
    if CLUSTER_QUEUE.name not in case.state.read_objects:
        return None
    return case.cached(build_queued_workload)


def awaits_check_of(case: Case, controller: str) -> bool:
    """Return whether the job's quota comes with an AdmissionCheck of `controller` that is not Ready yet."""
    checks = case.objects(ADMISSION_CHECK)
    names = {
        each["metadata"]["name"] for each in checks if each.get("spec") == {"controllerName": controller}
    }
    if not names or (queued := queued_workload(case)) is None:
        return False
    if queued.has_reservation:
        return any(queued.workload.checks.get(name, "Ready") != "Ready" for name in names)
    return not names.isdisjoint(queued.admission.checks)
