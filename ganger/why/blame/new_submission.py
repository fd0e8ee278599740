"""Submits a job anew, as its user wrote it.

A change can leave marks on a job that outlast its undoing: the selector and the priority that Kueue wrote,
the defaults that the API server gave its Pods, and the Events about them. A new submission has none of these.
"""

from collections.abc import Mapping, Sequence
from functools import partial, reduce
from operator import getitem
from typing import Any, Final

from ganger.domain.objects import Group, Pod
from ganger.interpreting.findings.edits import ChangeObject, Edit, Manifest, RecreateObjects, SubmitAgain
from ganger.interpreting.workloads.jobs.reader import PodRole
from ganger.why.blame.last_run import case_of_whole_job, present_run, records_of_user
from ganger.why.case.case import Case
from ganger.why.case.kueue.stored import stored_workload_manifest

_SET_BY_KUEUE: Final = ("nodeSelector", "tolerations")


def case_submitted_anew(case: Case) -> Case | None:
    """Return the whole job's Case on a copy; None if the job has no object that could be submitted."""
    edits = new_submission_edits(case)
    return case_of_whole_job(case).after_edits(edits) if edits else None


def new_submission_edits(case: Case, undoing: Sequence[Edit] = ()) -> tuple[Edit, ...]:
    """Return the edits that submit the job anew, with those of `undoing` in their place among them."""
    case = case_of_whole_job(case)
    return *_edits_of_job(case), *undoing, *_edits_of_priorities(case)


def _edits_of_priorities(case: Case) -> tuple[Edit, ...]:
    """Create the user's own groups and Pods again. Their priorities then come from the classes."""
    bare_pods = () if case.job.parts else case.job.pending
    groups = [each for each in records_of_user(case) if isinstance(each, Group) and not each.foreign]
    records: list[Pod | Group] = [*bare_pods, *groups]
    manifests = case.manifests_at([each.manifest for each in records]).values()
    if not any(each["spec"].get("priorityClassName") in case.state.priority_classes for each in manifests):
        return ()
    pods = tuple(pod.key for pod in bare_pods)
    return (RecreateObjects(pods, tuple((each.kind, each.key) for each in groups), _forget_priority),)


def _forget_priority(manifest: Manifest) -> None:
    manifest["spec"].pop("priority", None)
    manifest["spec"].pop("preemptionPolicy", None)


def _edits_of_job(case: Case) -> tuple[Edit, ...]:
    """Return no edit for bare Pods, and for a service that runs."""
    run = present_run(case)
    if run is None or run.reader is None or run.facts is None or (run.reader.rolls_out and case.job.bound):
        return ()
    submission = SubmitAgain(run.reader.declared.name, run.ref.key)
    workload = stored_workload_manifest(case)
    if workload is None or run.facts.suspended:
        return (submission,)
    restore = partial(_restore_templates, run.facts.roles, workload)
    return submission, ChangeObject(submission.kind, submission.key, restore)


def _restore_templates(roles: Sequence[PodRole], workload: Mapping[str, Any], job: Manifest) -> None:
    """Take out what Kueue has added for the job's flavors. The Workload has the templates without that."""
    templates = {each.get("name"): each.get("template") for each in workload["spec"].get("podSets", ())}
    for role in roles:
        written = templates.get(role.name.lower())
        if not (written and role.path and role.template):
            continue
        root: Any = job
        spec = reduce(getitem, role.path, root).get("spec", {})
        for field in _SET_BY_KUEUE:
            spec.pop(field, None)
            if value := written.get("spec", {}).get(field):
                spec[field] = value
