"""Kueue's reason for a job whose Workload was not read. A user may be allowed only its Events."""

from hashlib import sha1

from msgspec.structs import replace

from ganger.domain.findings.finding import Finding, Remedy
from ganger.domain.state.state import State
from ganger.domain.workloads.jobs.per_state import once_per_state
from ganger.domain.workloads.read_kinds.events import KUBE_EVENT
from ganger.why.case.case import Case


def with_warning_of_workload(case: Case, waiting: Finding) -> Finding:
    """`waiting`, which says that the job waits for Kueue, with the newest Event of its Workload.

    Kueue names a Workload by its job, and a hash of that job's kind, API group, name and uid.
    """
    top = case.job.parts[0]
    if top.declared is None:
        return waiting
    kind = top.declared.kind
    identity = "\n".join((kind.name, kind.group, top.ref.name, top.uid)).encode()
    name = f"{kind.name.lower()}-{top.ref.name}-{sha1(identity, usedforsecurity=False).hexdigest()[:5]}"
    uid = _workload_uids(case.state).get(name)
    if uid is None or not (said := case.said(uid)):
        return waiting
    ask = Remedy(kind="readWarning", phrase=("show Kueue's message to the administrator of the queue",))
    clause = ("its Workload was not read, but Kueue gave a reason in an Event",)
    return replace(waiting, clauses=(waiting.clauses[0], clause), said=said[0], remedies=(ask,))


@once_per_state
def _workload_uids(state: State) -> dict[str, str]:
    """The uids of the Workloads that have an Event, by name."""
    about = (each.manifest["about"] for each in state.read_objects.get(KUBE_EVENT.name, {}).values())
    return {each["name"]: each["uid"] for each in about if each["kind"] == "Workload"}
