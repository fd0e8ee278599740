"""Moves a change of a PodGroup that the Job controller has made to where the controller takes it from.

The controller writes minCount back, and makes a deleted PodGroup again as it was. Source: KEP-5547.
"""

from functools import partial

from msgspec.structs import replace

from ganger.domain.findings.commands import kubectl_set
from ganger.domain.findings.edits import ChangeObject, Manifest
from ganger.domain.findings.finding import Remedy
from ganger.domain.findings.phrase import Phrase, Ref
from ganger.domain.state.objects import POD_GROUP
from ganger.domain.workloads.jobs.own_gang import MIN_COUNT, decides_own_group
from ganger.domain.workloads.jobs.readers.batch import BatchJobReader
from ganger.why.case.case import Case
from ganger.why.case.job_size import LOWER_MINIMUM

_JOB = BatchJobReader.declared


def at_source(case: Case, change: Remedy) -> Remedy | None:
    """`change` of the minimum or the topology of a Job's PodGroup, where it lasts; None for any other."""
    if change.kind not in (LOWER_MINIMUM, "dropConstraint") or change.pods or not change.subjects:
        return None
    if (source := _source_of(case, change.subjects[0])) is None:
        return None
    ref, where = source
    edits, size = change.edits, int(change.after or 0)
    if any(part.ref == ref and part.facts for part in case.job.parts):
        rewrite = partial(_set_minimum, size) if change.kind == LOWER_MINIMUM else _drop_topology
        edits = (*edits, ChangeObject(_JOB.name, ref.key, rewrite))
    change = replace(change, subjects=(ref.subject,), edits=edits)
    if change.kind != LOWER_MINIMUM:
        words = (f"remove the topology constraint ({change.before}) from ", *where, ", and submit it again")
        return replace(change, phrase=words)
    change = replace(change, phrase=("lower minCount of ", *where, f" from {change.before} to {size}"))
    if ref.kind != _JOB.kind.name:
        return change
    command = kubectl_set(ref, ("spec", *MIN_COUNT), size, group=_JOB.kind.group)
    return replace(change, commands=(command,))


def _source_of(case: Case, subject: str) -> tuple[Ref, Phrase] | None:
    """The Job or the Workload from which the Job controller has made a group, and the words for it."""
    group = case.state.group_of(subject)
    if group is None or group.foreign or group.kind != POD_GROUP:
        return None
    manifest = case.trial().manifest_at(group.manifest)
    namespace, owners = manifest["metadata"]["namespace"], manifest["metadata"].get("ownerReferences") or ()
    owner: Manifest = next((each for each in owners if each.get("controller")), {})
    made_from = manifest["spec"].get("workloadRef")
    if not made_from or (owner.get("apiVersion"), owner.get("kind")) != ("batch/v1", _JOB.kind.name):
        return None
    job = Ref(_JOB.kind.name, namespace, owner["name"])
    read = next((part.manifest for part in case.job.parts if part.ref == job and part.facts), None)
    if read is not None and read["spec"]["template"]["spec"].get("schedulingGroup"):
        return None
    # Only the Workload that the controller has made itself is an owner.
    if any(each["kind"] == "Workload" for each in owners) or (read is not None and decides_own_group(read)):
        return job, (job,)
    workload = Ref("Workload", namespace, made_from["workloadName"])
    return workload, (f"the template {made_from['templateName']} in ", workload)


def _drop_topology(job: Manifest) -> None:
    job["spec"].get("scheduling", {}).pop("schedulingConstraints", None)


def _set_minimum(size: int, job: Manifest) -> None:
    holder = job["spec"]
    for name in MIN_COUNT[:-1]:
        holder = holder.setdefault(name, {})
    holder[MIN_COUNT[-1]] = size
