"""Gives a job that has not started its next steps, or advice on the program or lock that it waits for."""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from msgspec.structs import replace

from ganger.domain.kube.phrase import Ref, join_first_few
from ganger.interpreting.findings.codes import Code, Trait
from ganger.interpreting.findings.finding import Effect, Finding, Fix, Remedy, Stage
from ganger.interpreting.workloads.jobs.reader import JobReader
from ganger.text.ages import format_duration
from ganger.why.case.case import Case
from ganger.why.checks.common.first_failure import first_failure, is_member_still_down
from ganger.why.checks.common.program_logs import read_stage_logs_remedy, time_without_progress_us
from ganger.why.checks.forbidden_commands import without_forbidden_commands
from ganger.why.checks.reported_cause import with_reported_cause
from ganger.why.checks.started import has_started
from ganger.why.outlook.stalled_in_the_way import why_job_never_ends
lazy from ganger.why.checks.common.stop_cures import cure_for
lazy from ganger.why.next_steps.by_code import STEPS, next_step_for, step_for_unknown_cause
lazy from ganger.why.next_steps.pod_slots import advice_for_max_pods
lazy from ganger.why.next_steps.volume_claims import advice_for_volume_claims


def with_next_steps(case: Case, findings: Sequence[Finding]) -> list[Finding]:
    """Add untested advice to the findings; the first blocking cause gets some if no remedy suffices."""
    if not (case.level and findings) or has_started(case, findings):
        return list(findings)
    findings = _with_cure_of_first_failure(case, findings)
    return without_forbidden_commands(case.state, _with_advice_for_first_cause(case, findings))


def _with_cure_of_first_failure(case: Case, findings: Sequence[Finding]) -> Sequence[Finding]:
    """Put the cure of a failed member first, if the job only waits for its next try."""
    main, *others = findings
    if main.status is not Effect.WAITS or not main.has(Trait.AWAITS_NEXT_TRY):
        return findings
    stop = case.cached(first_failure)
    if stop is None or not is_member_still_down(case, stop):
        return findings
    return [replace(main, remedies=(cure_for(case, stop), *main.remedies)), *others]


def _with_advice_for_first_cause(case: Case, findings: Sequence[Finding]) -> list[Finding]:
    extended = [_with_specific_steps(case, each) for each in findings]
    causes = [each for each in extended if (each.is_blocking or each.needs_change) and not each.repeats]
    cures = (
        one for each in extended for one in each.remedies if one.kind not in (Fix.DROP_GROUPS, Fix.DROP_ROLES)
    )
    if not all(one.leaves_job_blocked for one in cures):
        return extended
    if (main := extended[0]).status is Effect.UNKNOWN:
        # That cause has its own step.
        is_reported = with_reported_cause(case, extended)[0].status is not Effect.UNKNOWN
        return (
            extended
            if is_reported
            else [_append_steps(case, main, [step_for_unknown_cause(case, main)]), *extended[1:]]
        )
    for cause in causes:
        # A remedy after which only another cause remains has lifted its own cause.
        others = {each.code for each in causes} - {cause.code}
        is_lifted = any(each.remaining_code in others for each in cause.remedies)
        if not cause.remedies or (cause.code in STEPS and not is_lifted):
            return [
                _append_steps(case, each, [next_step_for(case, each)]) if each is cause else each
                for each in extended
            ]
    return extended


def _with_specific_steps(case: Case, finding: Finding) -> Finding:
    """Add the advice on Pod slots or claims. That for a missing StorageClass replaces vaguer advice.

    The advice on claims names only one claim. If several StorageClasses are missing, it is not added.
    """
    steps = _pod_slot_or_volume_steps(case, finding)
    if steps and finding.absent and all(each.kind == "StorageClass" for each in finding.absent):
        if len(finding.absent) > 1:
            return finding
        kept = tuple(each for each in finding.remedies if each.kind != Fix.CREATE_OBJECT or each.edits)
        finding = replace(finding, remedies=kept)
    return _append_steps(case, finding, steps)


def _pod_slot_or_volume_steps(case: Case, finding: Finding) -> Sequence[Remedy]:
    """Return advice on the maxPods limit or on volume claims, which is shown even beside other remedies."""
    if finding.stage is not Stage.SCHEDULING or not finding.needs_change:
        return ()
    lacks_room = finding.code in (Code.SCHEDULING_RESOURCES, Code.SCHEDULING_ROOM, Code.SCHEDULING_TOPOLOGY)
    if lacks_room and (steps := advice_for_max_pods(case, finding)):
        return steps
    if finding.code in (Code.SCHEDULING_VOLUMES, Code.SCHEDULING_ROOM) and case.state.volumes.claims:
        restored = {name for each in finding.remedies if each.undoes_change for name in each.subjects}
        return advice_for_volume_claims(case, restored)
    return ()


def _append_steps(case: Case, finding: Finding, steps: Sequence[Remedy]) -> Finding:
    if case.state.observed is None:  # the commands are for a real cluster
        steps = [replace(each, commands=()) for each in steps]
    return replace(finding, remedies=(*finding.remedies, *steps))


def with_waiting_advice(case: Case, findings: Sequence[Finding]) -> list[Finding]:
    """Return `findings`; if none has a remedy, add advice on an awaited lock or an overdue controller."""
    if case.level and findings and not any(each.remedies for each in findings):
        findings = [replace(findings[0], remedies=tuple(_waiting_advice(case, findings[0]))), *findings[1:]]
    return list(findings)


def _waiting_advice(case: Case, main: Finding) -> Iterator[Remedy]:
    """Yield advice for a job without a remedy: who owns its lock, or that a controller is overdue."""
    if main.status is not Effect.WAITS or not main.has(Trait.AWAITS_PROGRAM):
        return
    if owners := _jobs_owning_awaited_lock(case, main):
        stalled = {ref: found for (ref,) in owners if (found := why_job_never_ends(case, ref))}
        if going := [each for each in owners if each[0] not in stalled]:
            yield Remedy(
                kind=Fix.WAIT, phrase=("wait until the lock is released by ", *join_first_few(going))
            )
        for each in stalled.values():
            if each.inquiry is not None:
                yield replace(
                    each.inquiry, phrase=("get the job that holds the lock fixed, because ", *each.clause)
                )
    elif waited := time_without_progress_us(case, main.said):
        refusal = (
            " (a webhook or policy may be rejecting its update of the Pods)"
            if main.stage is Stage.QUEUE
            else ""
        )
        yield read_stage_logs_remedy(
            case, main, after=f", because ganger has seen no progress for {format_duration(waited)}{refusal}"
        )


def _jobs_owning_awaited_lock(case: Case, finding: Finding) -> list[tuple[Ref]]:
    """Return the other active jobs of this kind that own a lock named in the controller's message."""
    top = case.job.parts[0] if case.job.parts else None
    if top is None or top.reader is None or finding.said is None:
        return []
    reader, words = top.reader, set(finding.said.message.split())
    return [
        (Ref.parse(f"{top.ref.kind}/{key}"),)
        for key, other in sorted(case.state.read_objects.get(reader.declared.name, {}).items())
        if key != top.ref.key and words.intersection(_active_lock_names(reader, other.manifest))
    ]


def _active_lock_names(reader: JobReader, manifest: Mapping[str, Any]) -> tuple[str, ...]:
    try:
        facts = reader.parse_job(manifest)
    except ValueError:
        return ()  # the answer about that job says what is invalid
    return () if facts.has_ended else facts.locks
