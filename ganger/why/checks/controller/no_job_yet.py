"""A CronJob has no Job."""

from collections.abc import Iterator

from ganger.domain.findings.codes import Code
from ganger.domain.findings.commands import kubectl
from ganger.domain.findings.finding import Effect, Finding, Remedy
from ganger.domain.findings.phrase import Phrase
from ganger.domain.workloads.jobs.readers.batch import BatchJobReader, CronJobReader
from ganger.why.case.case import Case
from ganger.why.case.cron_runs import cron_runs
from ganger.why.checks.check import Check
from ganger.why.checks.controller.parts import top_facts


class NoJobYetCheck(Check):
    codes = (Code.CONTROLLER_NO_JOB_YET,)

    def applies(self, case: Case) -> bool:
        parts = case.job.parts
        return len(parts) == 1 and parts[0].declared is CronJobReader.declared and case.forked_at is None

    def run(self, case: Case) -> Iterator[Finding]:
        top, facts = case.job.parts[0], top_facts(case)
        if top.manifest is None or facts is None or facts.suspended or not case.job.missing:
            return
        runs = case.once(cron_runs)
        if not (isinstance(runs, str) or runs.are_on_time):
            return  # the check `missed_runs` says why no Job comes
        last = (top.manifest.get("status") or {}).get("lastScheduleTime")
        clauses: list[Phrase] = [
            (f"it creates one by the schedule {top.manifest['spec'].get('schedule', '')!r}",)
        ]
        if last is not None:
            fate = "is gone" if case.has_read(BatchJobReader.declared) else "was not read"
            clauses.append((f"its Job of {last} {fate}, and has not succeeded",))
        name, namespace = top.ref.name, top.ref.namespace
        command = kubectl("create", "job", f"{name}-now", f"--from=cronjob/{name}", namespace=namespace)
        yield Finding(
            code=Code.CONTROLLER_NO_JOB_YET,
            status=Effect.WAITS,
            summary=("it has created no Job yet" if last is None else "it has no Job",),
            clauses=tuple(clauses),
            said=next(iter(case.said(top.uid)), None),
            remedies=(
                Remedy(kind="runNow", phrase=("create a Job from ", top.ref, " now"), commands=(command,)),
            ),
        )
