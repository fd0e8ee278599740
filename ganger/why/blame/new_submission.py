"""Submits a job anew, as its user wrote it.

A change can leave marks on a job that outlast its undoing: the selector and the priority that Kueue wrote,
the defaults that the API server gave its Pods, and the Events about them. A new submission has none of these.
"""

from collections.abc import Mapping, Sequence
from functools import partial, reduce
from operator import getitem
from typing import Any, Final

from ganger.domain.findings.edits import ChangeObject, Edit, Manifest, SubmitAgain
from ganger.domain.workloads.jobs.reader import PodRole
from ganger.why.blame.last_run import case_of_whole_job, present_run
from ganger.why.case.case import Case
from ganger.why.case.kueue.stored import stored_workload_manifest

_SET_BY_KUEUE: Final = ("nodeSelector", "tolerations")


def case_submitted_anew(case: Case) -> Case | None:
    """Return the whole job's Case on a copy; None if the job has no object that could be submitted."""
    edits = new_submission_edits(case)
    return case_of_whole_job(case).after_edits(edits) if edits else None


def new_submission_edits(case: Case) -> tuple[Edit, ...]:
    """Return the edits that submit the job anew; none for bare Pods, and for a service that runs."""
    case = case_of_whole_job(case)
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
