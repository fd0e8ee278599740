"""A job wants no Pods: it is suspended, or scaled to zero."""

from collections.abc import Iterator

from msgspec.structs import replace

from ganger.domain.kube.phrase import Phrase, join_first_few
from ganger.domain.kube.wording import by_count
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.finding import Effect, Finding, Fix, Topic
from ganger.interpreting.workloads.jobs.manifests import format_path
from ganger.interpreting.workloads.jobs.reader import FieldPath, JobPart
from ganger.why.case.case import Case
from ganger.why.case.kueue.stored import is_workload_admitted
from ganger.why.checks.check import Check
from ganger.why.checks.common.job_parts import (
    has_generic_status,
    is_suspended_by_queue,
    parsed_top_level_job,
    set_field_remedy,
    unfinished_job_objects,
)
from ganger.why.checks.common.program_logs import time_without_progress_us


class SuspendedCheck(Check):
    """A job, or a part of it, is suspended, and no queue will resume it.

    - `controller.suspended`: The job is suspended and Kueue does not manage it, a Deployment was paused
      before it had Pods, or a Volcano Job is `Aborted`.
    - `controller.childSuspended`: Only a part of the job is suspended, such as a Job of a JobSet, or the
      submitter of a RayJob that Kueue admitted more than 5 minutes ago.
    """

    codes = (Code.CONTROLLER_SUSPENDED, "controller.childSuspended")

    def run(self, case: Case) -> Iterator[Finding]:
        going = list(unfinished_job_objects(case))
        suspended = [(part, facts.suspended) for part, facts in going if facts.suspended]
        others: list[tuple[JobPart, FieldPath]] = []
        if suspended and (top := suspended[0][0]) is case.job.parts[0]:
            assert top.reader is not None
            if top.reader.can_be_queued or not (going[1:] or case.job.bound):
                others, suspended = suspended[1:], suspended[:1]  # its controller suspends and resumes those
            else:
                del suspended[0]  # it only makes no more children
        if not suspended:
            return
        part, path = suspended[0]
        is_queued = is_suspended_by_queue(case, part)
        if is_queued and not _is_child_left_suspended(case, part):
            return
        is_top = part is case.job.parts[0]
        names: Phrase = join_first_few((each.ref,) for each, _ in suspended)
        resumes = [set_field_remedy(Fix.RESUME, (), each, at, old=True, new=False) for each, at in suspended]
        follow = [set_field_remedy(Fix.RESUME, (), each, at, old=True, new=False) for each, at in others]
        remedy = set_field_remedy(Fix.RESUME, ("resume ", *names), part, path, old=True, new=False)
        assert part.reader is not None
        can_be_queued = part.reader.can_be_queued
        can_test = case.job.wanted is not None or not has_generic_status(part)  # else its Pods are not known
        no_queue: list[Phrase] = [("ganger knows of no queue that would resume it",)] if can_be_queued else []
        if is_queued:
            no_queue = [("Kueue has admitted ", case.job.parts[0].ref, ", and resumes only that object")]
        who: Phrase = ("it is",) if is_top else (*names, by_count(len(suspended), " is", " are"))
        yield Finding(
            code=Code.CONTROLLER_SUSPENDED if is_top else "controller.childSuspended",
            status=Effect.BLOCKS,
            summary=(*who, f" suspended ({format_path(path)} is true)"),
            clauses=tuple(no_queue),
            remedies=(
                replace(
                    remedy,
                    edits=tuple(edit for each in (*resumes, *follow) for edit in each.edits if can_test),
                    commands=tuple(command for each in resumes for command in each.commands),
                ),
            ),
        )


def _is_child_left_suspended(case: Case, part: JobPart) -> bool:
    """Return True if Kueue admitted the parent job long ago, and the child has no Workload of its own."""
    top = case.job.parts[0]
    is_whole = part is not top and len(case.job.groups) == 1 and is_suspended_by_queue(case, top)
    return is_whole and is_workload_admitted(case) and bool(time_without_progress_us(case))


class ScaledToZeroCheck(Check):
    """The job wants no Pods.

    A Job with `parallelism: 0` is blocked, since it has work left. `replicas: 0` counts as started.
    """

    codes = (Code.CONTROLLER_SCALED_TO_ZERO,)

    def run(self, case: Case) -> Iterator[Finding]:
        facts = parsed_top_level_job(case)
        if facts is None or not facts.zero or facts.has_ended or case.job.wanted:
            return
        top, field = case.job.parts[0], format_path(facts.zero)
        yield Finding(
            code=Code.CONTROLLER_SCALED_TO_ZERO,
            status=Effect.BLOCKS if facts.zero[-1] == "parallelism" else Effect.CLEARED,
            topic=Topic.NOTE,
            summary=(f"it is scaled to zero ({field} is 0)",),
            remedies=(
                set_field_remedy(
                    Fix.SCALE, (f"set {field} of ", top.ref, " to 1"), top, facts.zero, old=0, new=1
                ),
            ),
        )
