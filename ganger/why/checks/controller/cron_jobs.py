"""A CronJob has no Job yet, or does not create the Jobs that its schedule asks for."""

from collections.abc import Iterator
from typing import Final

from msgspec.structs import replace

from ganger.domain.kube.phrase import Phrase, QuotedText, Ref
from ganger.domain.kube.times import rfc3339
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.commands import kubectl, kubectl_on_object, kubectl_set_field
from ganger.interpreting.findings.finding import Effect, Finding, Fix, Quoted, Remedy, Stage
from ganger.interpreting.workloads.jobs.reader import JobPart
from ganger.interpreting.workloads.jobs.readers.batch import BatchJobReader, CronJobReader
from ganger.trial.setbacks import is_termination_overdue
from ganger.why.case.case import Case
from ganger.why.case.cron_runs import cron_runs_or_error, is_cron_job
from ganger.why.checks.check import Check
from ganger.why.checks.common.job_parts import (
    kubectl_describe_remedy,
    metadata_of,
    parsed_top_level_job,
    set_field_remedy,
    unfinished_job_objects,
)
from ganger.why.checks.common.node_health import describe_stuck_pods, stuck_pod_remedies
from ganger.why.checks.common.operators import with_operator_diagnosis
from ganger.why.checks.common.program_logs import (
    check_program_runs_remedy,
    component_for_stage,
    heed_message_or_read_log,
)
lazy from ganger.why.case.cron_schedules import CronRuns

_DEADLINE: Final = "startingDeadlineSeconds"
_RUN_FAILURE_REASONS: Final = ("FailedCreate", "FailedDelete", "FailedGet")
_INVALID_SPEC_REASONS: Final = ("UnknownTimeZone", "UnparseableSchedule")
"""After these warnings the controller does not try again, so they can be older than the missed run."""


class MissedRunsCheck(Check):
    """A CronJob does not create the Jobs that its schedule asks for.

    The causes are tested in the order of Kubernetes' syncCronJob. The controller writes no warning
    for a deadline that is too short or for `Forbid`, so these causes are computed from the schedule.

    - `controller.missedRuns`: A CronJob has no Job for a run that was refused, or due over a minute ago. The
      cause is `startingDeadlineSeconds`, `concurrencyPolicy: Forbid`, a refusal of the Job, or a stopped
      kube-controller-manager. Without `timeZone`, ganger assumes UTC, and allows up to 14 hours if the last
      run does not match the schedule. No run counts as missed during a gap of a record.
    - `controller.neverDue`: The schedule of a CronJob matches no date, such as `0 0 31 2 *`.
    - `controller.scheduleUnknown`: ganger does not understand a CronJob's schedule or time zone.
    """

    codes = (
        Code.CONTROLLER_MISSED_RUNS,
        Code.CONTROLLER_NEVER_DUE,
        Code.CONTROLLER_SCHEDULE_UNKNOWN,
        Code.CONTROLLER_SUSPENDED,
    )

    def applies(self, case: Case) -> bool:
        return is_cron_job(case) and "deletionTimestamp" not in metadata_of(case.job.parts[0])

    def run(self, case: Case) -> Iterator[Finding]:
        top, runs = case.job.parts[0], case.cached(cron_runs_or_error)
        assert top.facts is not None
        is_busy = bool(case.job.bound) or any(part is not top for part, _ in unfinished_job_objects(case))
        if top.facts.suspended and not is_busy:
            return  # the check `suspended` reports that
        if isinstance(runs, str):
            if not is_busy:
                yield _unreadable_schedule_finding(case, top, runs)
        elif runs.coming is None:
            if not is_busy:
                yield _schedule_never_fires_finding(top)
        elif runs.missed is not None and case.forked_at is None:  # no controller runs on a copy
            yield _diagnose_missed_run(case, top, runs, runs.missed)
        elif runs.deadline == 0 and not is_busy:
            yield _zero_deadline_finding(top)


def _diagnose_missed_run(case: Case, top: JobPart, runs: CronRuns, due: int) -> Finding:
    assert top.manifest is not None
    assert top.facts is not None
    missed = f"it has missed its {'runs since' if runs.misses_more else 'run of'} {rfc3339(due)}"
    if path := top.facts.suspended:
        resume = set_field_remedy(Fix.RESUME, ("resume ", top.ref), top, path, old=True, new=False)
        finding = _missed_runs_finding(
            ("it is suspended (spec.suspend is true)",), missed, replace(resume, edits=())
        )
        return replace(finding, code=Code.CONTROLLER_SUSPENDED)
    if runs.deadline == 0:
        return _zero_deadline_finding(top, missed)
    if runs.active and top.manifest["spec"].get("concurrencyPolicy") == "Forbid":
        finding = _forbid_concurrency_finding(top, missed, Ref("Job", top.ref.namespace, runs.active[0]))
        state = case.state
        if stuck := [pod for pod in case.job.bound if is_termination_overdue(state, pod, case.now)]:
            hangs = ("that Job is still terminating: ", *describe_stuck_pods(state, stuck))
            remedies = (*stuck_pod_remedies(state, stuck), finding.remedies[-1])
            return replace(
                finding,
                status=Effect.BLOCKS,
                clauses=(hangs, *finding.clauses),
                remedies=remedies,
                results_from=(),
            )
        # Later stages explain why its Pods wait, and the Pods of overlapping runs would wait, too.
        return replace(finding, remedies=()) if case.job.pending else finding
    for said in case.kube_events_about(top.uid):
        if said.reason in _INVALID_SPEC_REASONS or (said.reason in _RUN_FAILURE_REASONS and said.last >= due):
            return _controller_warning_finding(case, top, missed, said)
    return _unexplained_miss_finding(case, top, runs, missed)


def _missed_runs_finding(cause: Phrase, detail: str, *remedies: Remedy) -> Finding:
    return Finding(
        code=Code.CONTROLLER_MISSED_RUNS,
        status=Effect.BLOCKS,
        summary=cause,
        clauses=((detail,),) if detail else (),
        remedies=remedies,
    )


def _zero_deadline_finding(top: JobPart, missed: str = "") -> Finding:
    return _missed_runs_finding(
        (f"{_DEADLINE} is 0, so every run is too late to start",), missed, _remove_deadline_remedy(top)
    )


def _remove_deadline_remedy(top: JobPart) -> Remedy:
    return Remedy(
        kind=Fix.CHANGE_SCHEDULE,
        phrase=(f"remove {_DEADLINE} from ", top.ref, ", so that a missed run starts at once"),
        subjects=(top.ref.subject,),
        commands=(kubectl_set_field(top.ref, ("spec", _DEADLINE), None, group="batch"),),
    )


def _forbid_concurrency_finding(top: JobPart, missed: str, job: Ref) -> Finding:
    finding = _missed_runs_finding(
        ("its concurrencyPolicy is Forbid, and ", job, " has not finished"),
        missed,
        Remedy(
            kind=Fix.CHECK_JOB,
            phrase=("find out why ", job, " is taking so long (the runs continue when it finishes)"),
            commands=(kubectl_on_object("describe", job, group="batch"),),
        ),
        Remedy(
            kind=Fix.CHANGE_TEMPLATE,
            phrase=("if runs may overlap, set concurrencyPolicy: Allow in ", top.ref),
        ),
    )
    later = tuple(stage for stage in Stage if stage is not Stage.CONTROLLER)
    return replace(finding, status=Effect.WAITS, results_from=later)


def _controller_warning_finding(case: Case, top: JobPart, missed: str, said: Quoted) -> Finding:
    heed = replace(
        kubectl_describe_remedy(top, "remove the cause that the warning names"), kind=Fix.READ_WARNING
    )
    remedy = heed_message_or_read_log(case, Stage.CONTROLLER, said, heed)
    found = _missed_runs_finding(
        (f"{said.by} reported ", QuotedText(said.reason), ", and cannot create a Job"), missed, remedy
    )
    return replace(found, said=said, results_from=(Stage.CREATION,))


def _unexplained_miss_finding(case: Case, top: JobPart, runs: CronRuns, missed: str) -> Finding:
    assert top.manifest is not None
    spec = top.manifest["spec"]
    zone = "" if "TZ=" in spec["schedule"] else f" in {spec.get('timeZone') or 'UTC'}"
    cause = (f"no Job was created when its schedule {spec['schedule']!r}{zone} was due",)
    clauses: list[Phrase] = [(missed,)]
    if zone and not spec.get("timeZone"):
        clauses.append(("it has no timeZone, so ganger assumes that kube-controller-manager uses UTC",))
    finding = _missed_runs_finding(
        cause, missed, check_program_runs_remedy(case, component_for_stage(case, Stage.CONTROLLER))
    )
    if runs.deadline is not None:
        clauses.insert(
            1, (f"{_DEADLINE} is {runs.deadline}, so the controller skips a run that is later than that",)
        )
        may_recover = not runs.misses_more or spec.get("concurrencyPolicy") == "Forbid"
        status = Effect.WAITS if may_recover else Effect.BLOCKS
        finding = replace(finding, status=status, remedies=(*finding.remedies, _remove_deadline_remedy(top)))
    elif "concurrencyPolicy" not in spec:  # an API server always sets it, but older records dropped it
        clauses.append((f"its concurrencyPolicy and {_DEADLINE} were not read",))
        finding = replace(finding, is_unmodelled=True)
    return with_operator_diagnosis(case, replace(finding, clauses=tuple(clauses)))


def _schedule_never_fires_finding(top: JobPart) -> Finding:
    assert top.manifest is not None
    cause = (f"its schedule {top.manifest['spec']['schedule']!r} matches no date",)
    change = Remedy(kind=Fix.CHANGE_SCHEDULE, phrase=("correct the schedule of ", top.ref))
    return replace(
        _missed_runs_finding(cause, "no run will ever be due", change), code=Code.CONTROLLER_NEVER_DUE
    )


def _unreadable_schedule_finding(case: Case, top: JobPart, problem: str) -> Finding:
    if said := next(
        (each for each in case.kube_events_about(top.uid) if each.reason in _INVALID_SPEC_REASONS), None
    ):
        return _controller_warning_finding(case, top, "it will miss every run", said)
    look = kubectl_describe_remedy(top, "compare the time of its last run with its schedule")
    found = _missed_runs_finding(
        ("ganger does not understand its schedule, and cannot tell whether it misses runs",), problem, look
    )
    return replace(
        found, code=Code.CONTROLLER_SCHEDULE_UNKNOWN, status=Effect.UNKNOWN, not_judged=("schedule",)
    )


class CronJobHasNoJobCheck(Check):
    """A CronJob has no active run. `ganger/why/next_runs/between_runs.py` adds the finding on its next run.

    - `controller.noJobYet`: A CronJob has no Job, no run is overdue, and its last run is not known to have
      succeeded.
    - `controller.betweenRuns`: A CronJob has no active run, and ganger has submitted its next run on a
      copy of the cluster. If that run cannot start, its cause leads the answer instead, unless the last run
      has failed, runs were missed, or the CronJob is suspended.
    """

    codes = (Code.CONTROLLER_NO_JOB_YET, Code.CONTROLLER_BETWEEN_RUNS)

    def applies(self, case: Case) -> bool:
        parts = case.job.parts
        return len(parts) == 1 and parts[0].declared is CronJobReader.declared and case.forked_at is None

    def run(self, case: Case) -> Iterator[Finding]:
        top, facts = case.job.parts[0], parsed_top_level_job(case)
        if top.manifest is None or facts is None or facts.suspended or not case.job.missing:
            return
        runs = case.cached(cron_runs_or_error)
        if not (isinstance(runs, str) or runs.are_on_time):
            return  # MissedRunsCheck explains why no Job comes
        last = (top.manifest.get("status") or {}).get("lastScheduleTime")
        schedule = top.manifest["spec"].get("schedule", "")
        clauses: list[Phrase] = []
        if last is None:
            clauses.append(("it has created no Job yet",))
        else:
            fate = "is gone" if case.has_read_kind(BatchJobReader.declared) else "was not read"
            clauses.append((f"its Job of {last} {fate}, and has not succeeded",))
        name = top.ref.name
        command = kubectl("create", "job", f"{name}-now", f"--from=cronjob/{name}", targets=[top.ref])
        yield Finding(
            code=Code.CONTROLLER_NO_JOB_YET,
            status=Effect.WAITS,
            summary=(f"its schedule {schedule!r} is not due yet",),
            clauses=tuple(clauses),
            said=next(iter(case.kube_events_about(top.uid)), None),
            remedies=(
                Remedy(kind=Fix.RUN_NOW, phrase=("create a Job from ", top.ref, " now"), commands=(command,)),
            ),
        )
