"""A job that Kueue has set aside after an eviction: it is in a backoff, or Kueue has deactivated it.

That hides what kept the job from running, so blame and remedies judge the job at Kueue's next try.
"""

from ganger.domain.state.stored_manifests import parse_time_or
from ganger.interpreting.findings.edits import ChangeObject, Manifest
from ganger.interpreting.workloads.read_kinds.kueue import KUEUE_WORKLOAD
from ganger.interpreting.workloads.reporters.disruptions import may_precede_admission
from ganger.why.case.case import Case
from ganger.why.case.kueue.lookup import queued_workload
from ganger.why.case.kueue.stored import condition_of, has_finished, stored_workload_manifest


def deactivation_time(case: Case) -> int | None:
    """Return when Kueue deactivated the job, in microseconds; None if it is active, or a user did that."""
    workload = stored_workload_manifest(case)
    if workload is None or workload.get("spec", {}).get("active", True):
        return None
    evicted = condition_of(workload, "Evicted")
    if not evicted.get("reason", "").startswith("DeactivatedDueTo"):
        return None
    return parse_time_or(evicted.get("lastTransitionTime"), case.now)


def was_rejected_by_check(case: Case) -> bool:
    """Whether an AdmissionCheck has rejected the job. No copy shows what it would say at the next try."""
    if rejecting_check(case) is not None:
        return True
    if deactivation_time(case) is None:
        return False
    return may_precede_admission(condition_of(stored_workload_manifest(case) or {}, "Evicted")["reason"])


def rejecting_check(case: Case) -> Manifest | None:
    """Return the Workload's entry of a check that says Rejected. Kueue resets it at the eviction."""
    workload = stored_workload_manifest(case)
    if workload is None or has_finished(workload):
        return None
    checks = (workload.get("status") or {}).get("admissionChecks") or ()
    return next((each for each in checks if each.get("state") == "Rejected"), None)


def is_set_aside(case: Case) -> bool:
    if (queued := queued_workload(case)) is None:
        return False
    causes = {stop.cause for stop in queued.admission.stops}
    if "deactivated" in causes:
        return deactivation_time(case) is not None and not was_rejected_by_check(case)
    return "backoff" in causes


def case_at_next_try(case: Case) -> Case:
    """Return the job on a copy on which it is in its queue again; `case` unless it is set aside."""
    return case.cached(_requeue) if is_set_aside(case) else case


def _requeue(case: Case) -> Case:
    queued = queued_workload(case)
    assert queued is not None
    edit = ChangeObject(KUEUE_WORKLOAD.name, queued.workload.key, _forget_evictions)
    return case.after_edits([edit]) or case


def _forget_evictions(workload: Manifest) -> None:
    workload["spec"]["active"] = True
    workload.pop("status", None)
