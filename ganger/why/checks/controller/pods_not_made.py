"""A job lacks Pods: its controller has not made them, or no operator serves its kind."""

from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

from msgspec.structs import replace

from ganger.domain.kube.phrase import Phrase, Ref, join_first_few
from ganger.domain.kube.wording import by_count, count_noun, first_few, its_pods_clause
from ganger.domain.state.gpu.job_records import LONGEST_JOB_BACKOFF_US
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.commands import kubectl_on_object
from ganger.interpreting.findings.finding import Effect, Finding, Fix, Remedy, Stage
from ganger.interpreting.workloads.jobs.reader import JobPart, PodRole, is_active, role_index
from ganger.interpreting.workloads.jobs.readers.batch import BatchJobReader
from ganger.interpreting.workloads.read_kinds.kueue import KUEUE_WORKLOAD
from ganger.text.ages import format_duration
from ganger.why.case.case import Case
from ganger.why.case.kueue.stored import is_workload_admitted
from ganger.why.checks.check import Check
from ganger.why.checks.common.job_parts import (
    current_complaint_of_controller,
    has_generic_status,
    is_suspended_by_queue,
    kubectl_describe_remedy,
    last_readiness_failure,
    local_queue_name,
    newest_warning,
    parsed_top_level_job,
    unfinished_job_objects,
)
from ganger.why.checks.common.operators import (
    has_no_status,
    is_operator_down,
    is_untouched_by_controller,
    kubectl_logs_command,
    lacks_operator,
    owns_objects,
    with_operator_diagnosis,
)
from ganger.why.checks.common.program_logs import (
    KUEUE,
    check_program_runs_remedy,
    component_for_stage,
    heed_message_or_read_log,
    is_reason_forbidden,
    read_program_log_remedy,
    remedy_prefix_unless_stalled,
    time_without_progress_us,
)
from ganger.why.checks.controller.creation_delays import expected_delay

_MOST_ROLES: Final = 2

_LONGEST_BACKOFF: Final = format_duration(LONGEST_JOB_BACKOFF_US)
_BACKOFF_RULE: Final = f"job-controller waits up to {_LONGEST_BACKOFF} to replace"
_BACKOFF: Final[Phrase] = (f"{_BACKOFF_RULE} Pods that were stopped",)


class PodsNotCreatedCheck(Check):
    """The controller of a job has not made all Pods that it needs, and no other check knows why.

    - `controller.notResumed`: Kueue has not resumed the job. Its Workload is admitted, is missing, or was not
      read.
    - `controller.podsNotMade`: Pods are missing for no known cause. The status is `waits` while the
      controller waits for earlier Pods or replaces Pods, and for five minutes after the job's last progress.
      Then check the operator, or the driver for Spark's executors. See docs/reference/kinds.md#operators.
    """

    codes = (Code.CONTROLLER_PODS_NOT_MADE, Code.CONTROLLER_NOT_RESUMED, Code.CONTROLLER_WARNS)
    is_last_resort = True

    def applies(self, case: Case) -> bool:
        """Return True if the job lacks needed Pods, except on a copy, where no controller runs."""
        job = case.job
        return (
            case.forked_at is None and bool(job.missing) and sum(map(is_active, job.pods)) < (job.needed or 0)
        )

    def run(self, case: Case) -> Iterator[Finding]:
        job, top = case.job, case.job.parts[0]
        for part, facts in unfinished_job_objects(case):
            if facts.suspended and is_suspended_by_queue(case, part):
                yield _not_resumed_by_kueue_finding(case, part)
                return
        missing = sum(role.number for role in job.missing)
        creator = _creator_of_missing_pods(case)
        pods = its_pods_clause(missing, job.wanted or 0)
        has_roles = top.facts is not None and len(top.facts.roles) > 1
        not_made = (f"{creator.name} has not created {_count_by_role(job.missing) if has_roles else pods}",)
        if complaint := current_complaint_of_controller(case):
            reports, said = complaint
            heed = replace(
                kubectl_describe_remedy(top, "remove the cause that the warning names"), kind=Fix.READ_WARNING
            )
            yield Finding(
                code=Code.CONTROLLER_WARNS,
                status=Effect.BLOCKS,
                summary=reports,
                clauses=(not_made,),
                said=said,
                remedies=(heed_message_or_read_log(case, Stage.CONTROLLER, said, heed),),
            )
            return
        warning, _ = newest_warning(case) or (None, None)
        if leaving := [(Ref.parse(pod.subject),) for pod in job.pods if pod.deletion and not pod.terminal]:
            names = join_first_few(leaving)
            terminating = (f"{pods} {by_count(missing, 'is', 'are')} terminating",)
            waits = (f"{creator.name} may be waiting for ", *names, " to terminate")
            yield Finding(
                code=Code.CONTROLLER_PODS_NOT_MADE,
                status=Effect.WAITS,
                summary=terminating if len(leaving) >= missing else not_made,
                clauses=(waits,),
                said=warning,
                remedies=(Remedy(kind=Fix.WAIT, phrase=("wait until the kubelet has stopped ", *names)),),
            )
            return
        finding = Finding(
            code=Code.CONTROLLER_PODS_NOT_MADE, status=Effect.BLOCKS, summary=not_made, said=warning
        )
        yield _explain_missing_pods(case, finding, creator)


def _count_by_role(roles: Sequence[PodRole]) -> str:
    counts = [count_noun(role.number, f"{role.name} Pod") for role in roles]
    return " and ".join(counts) if len(counts) <= _MOST_ROLES else first_few(counts, _MOST_ROLES)


class _Creator(NamedTuple):
    """The program that creates a job's missing Pods. `pod` is set if that is one of the job's own Pods."""

    name: str
    pod: Ref | None = None


def _creator_of_missing_pods(case: Case) -> _Creator:
    for _, facts in unfinished_job_objects(case):
        if facts.order is None or not facts.order.creator:
            continue
        for pod in case.job.bound:
            index = role_index(facts.roles, pod)
            if index is not None and facts.roles[index].name == facts.order.creator:
                return _Creator(f"the {facts.order.creator}", Ref.parse(pod.subject))
    reader = case.job.parts[0].reader
    assert reader is not None
    return _Creator(reader.controller)


def _explain_missing_pods(case: Case, finding: Finding, creator: _Creator) -> Finding:
    """Add to `finding` the delay that is expected, or else what is known about the creator of the Pods."""
    delay = expected_delay(case)
    if creator.pod is not None:
        return _with_own_creator(finding, creator.pod, delay)
    if delay is not None:
        waiting = replace(finding, status=Effect.WAITS, summary=(delay,), clauses=finding.facts)
        if (probe := last_readiness_failure(case)) is None:
            return waiting
        return replace(waiting, clauses=(probe[0], *waiting.clauses), said=probe[1])
    controller = component_for_stage(case, Stage.CONTROLLER)
    clauses = tuple(_controller_progress_clauses(case))
    if not _is_starting(case):
        check = check_program_runs_remedy(case, controller)
        finding = with_operator_diagnosis(case, replace(finding, clauses=clauses, remedies=(check,)))
        return finding if finding.clauses else _without_known_cause(case, finding)
    if _is_in_backoff_after_stop(case):
        check = check_program_runs_remedy(case, controller, f"after {_LONGEST_BACKOFF}, ")
        return replace(finding, status=Effect.WAITS, clauses=(*clauses, _BACKOFF), remedies=(check,))
    starting = ("it made progress in the last 5 minutes, so it is probably just starting",)
    check = check_program_runs_remedy(case, controller, remedy_prefix_unless_stalled(case))
    finding = replace(finding, status=Effect.WAITS, clauses=(*clauses, starting), remedies=(check,))
    return with_operator_diagnosis(case, finding) if is_untouched_by_controller(case) else finding


def _with_own_creator(finding: Finding, pod: Ref, delay: str | None) -> Finding:
    """Point to the job's own Pod that creates the others. The operator has done its part."""
    phrase = ("if that lasts, " if delay else "", "read the log of ", pod, " to see why it creates no Pods")
    read_log = Remedy(kind=Fix.READ_LOGS, phrase=phrase, commands=(kubectl_logs_command(pod),))
    why: Phrase = (delay,) if delay else (pod, " has been running for more than 5 minutes")
    status = Effect.WAITS if delay else Effect.BLOCKS
    return replace(finding, status=status, clauses=(*finding.clauses, why), remedies=(read_log,))


def _is_starting(case: Case) -> bool:
    """Return True if the job has just made progress, and nothing shows that its operator is out of order."""
    is_operator_absent = is_untouched_by_controller(case) and lacks_operator(case)
    return not (time_without_progress_us(case) or is_operator_absent or is_operator_down(case))


def _without_known_cause(case: Case, finding: Finding) -> Finding:
    """A started Job may be in backoff for preempted Pods. Once these are gone, no object shows that."""
    clauses = (*finding.clauses, ("ganger found no cause in the objects that it read",))
    if not _has_started_batch_job(case):
        return replace(finding, clauses=clauses)
    backoff = (*clauses, (f"if Pods were preempted or deleted, {_BACKOFF_RULE} them",))
    if _is_in_backoff_after_stop(case):
        backoff = (*finding.clauses, _BACKOFF)
    later = (replace(each, phrase=(f"after {_LONGEST_BACKOFF}, ", *each.phrase)) for each in finding.remedies)
    return replace(finding, clauses=backoff, remedies=tuple(later), is_unmodelled=True)


def _has_started_batch_job(case: Case) -> bool:
    jobs = (part.manifest or {} for part in case.job.parts if isinstance(part.reader, BatchJobReader))
    return any((each.get("status") or {}).get("startTime") for each in jobs)


def _is_in_backoff_after_stop(case: Case) -> bool:
    stops = case.stops.stops if _has_started_batch_job(case) else ()
    return any(case.now - stop.at <= LONGEST_JOB_BACKOFF_US for stop in stops)


def _controller_progress_clauses(case: Case) -> list[Phrase]:
    """Return a clause if the controller never handled the job, or has not created its group object yet."""
    top = case.job.parts[0]
    if is_untouched_by_controller(case):
        return [(top.ref, " has no status, so no controller seems to have handled it")]
    group = top.reader.makes_first if top.reader else ""
    if group and not case.job.groups and not case.job.pods:
        return [(f"its controller needs a {group} to create Pods, and it has none or that was not read",)]
    return []


def _not_resumed_by_kueue_finding(case: Case, part: JobPart) -> Finding:
    queue = local_queue_name(part, case.job.parts[0])
    waits: Phrase = ("it is suspended until Kueue admits it", f" through LocalQueue {queue}" if queue else "")
    summary: Phrase
    clauses = [waits]
    remedies: tuple[Remedy, ...] = ()
    if is_workload_admitted(case):
        which = "it" if part is case.job.parts[0] else part.ref
        summary, clauses = ("Kueue has admitted it, but has not resumed ", which), []
        rejection = ", because a webhook may be rejecting its update of the job"
        remedies = (read_program_log_remedy(case, KUEUE, remedy_prefix_unless_stalled(case), rejection),)
    elif case.job.groups:
        summary, clauses = waits, []
    elif is_reason_forbidden(case, Stage.QUEUE):
        summary, clauses = waits, [("Kueue gives its reason in a Workload, and none was read for this job",)]
    elif case.has_read_kind(KUEUE_WORKLOAD):
        summary = ("Kueue has created no Workload for it",)
        remedies = (check_program_runs_remedy(case, KUEUE, remedy_prefix_unless_stalled(case)),)
        places = {key.partition("/")[0] for key in case.state.read_objects.get(KUEUE_WORKLOAD.name, ())}
        if places and case.ref.namespace not in places and time_without_progress_us(case):
            summary = (*summary, f", and may not manage namespace {case.ref.namespace}")
            clauses.append(("only other namespaces have Workloads",))
            compare = (
                f"compare the labels of Namespace {case.ref.namespace} with managedJobsNamespaceSelector"
            )
            look = kubectl_on_object("get", Ref("Namespace", "", case.ref.namespace), "--show-labels")
            remedies = (
                Remedy(
                    kind=Fix.CHECK_CONTROLLER,
                    phrase=(f"{compare} in Kueue's Configuration",),
                    commands=(look,),
                ),
            )
    else:
        save = "kubectl get workloads.kueue.x-k8s.io -A -o yaml"
        summary = waits
        clauses = [
            ("Kueue has created no Workload for it, or its Workload was not read",),
            (f"save the Workloads with `{save}`",),
        ]
    return Finding(
        code=Code.CONTROLLER_NOT_RESUMED,
        status=Effect.WAITS,
        summary=summary,
        clauses=tuple(clauses),
        remedies=remedies,
    )


class NoOperatorCheck(PodsNotCreatedCheck):
    """Finds a job that has no status and no working operator, even if another cause also blocks it."""

    is_last_resort = False

    def applies(self, case: Case) -> bool:
        facts = parsed_top_level_job(case)
        if (
            facts is None
            or facts.suspended
            or not (super().applies(case) and is_untouched_by_controller(case))
        ):
            return False
        return not case.kube_events_about(case.job.parts[0].uid) and lacks_operator(case)

    def run(self, case: Case) -> Iterator[Finding]:
        """Yield the findings, ranked below proven causes, since the operator is only guessed by name."""
        return (replace(each, results_from=(Stage.QUEUE, Stage.CREATION)) for each in super().run(case))


class GenericJobWithoutPodsCheck(Check):
    """Finds a job with no Pods, or only succeeded ones, whose desired number of Pods is unknown.

    - `controller.noStatus`: A job of an unknown kind has no status and no Pods. Check its operator.
    - `controller.noPods`: A job of an unknown kind has no Pods, or only succeeded Pods. ganger cannot tell
      whether the job wants more Pods.
    """

    codes = (Code.CONTROLLER_NO_STATUS, Code.CONTROLLER_NO_PODS)
    is_last_resort = True

    def applies(self, case: Case) -> bool:
        """Return True for a job without a dedicated parser and without live Pods; False in a what-if."""
        job = case.job
        is_empty = (
            bool(job.parts) and job.wanted is None and all(pod.phase == "Succeeded" for pod in job.pods)
        )
        return case.forked_at is None and is_empty and has_generic_status(job.parts[0])

    def run(self, case: Case) -> Iterator[Finding]:
        top = case.job.parts[0]
        if top.reader is None or top.manifest is None or top.facts is None or top.facts.has_ended:
            return
        has_made = bool(case.job.pods) or len(case.job.parts) > 1
        if has_no_status(top) and not has_made and not top.facts.suspended:
            controller, place = top.reader.controller, top.ref.namespace
            finding = Finding(
                code=Code.CONTROLLER_NO_STATUS,
                status=Effect.BLOCKS,
                summary=("its controller has created other objects for it, but no Pod",)
                if owns_objects(case)
                else ("no controller has given it a status or a Pod",),
                remedies=(
                    kubectl_describe_remedy(
                        top, f"check that {controller} is running and watches namespace {place}"
                    ),
                ),
            )
            yield with_operator_diagnosis(case, finding)
            return
        pods = "all its Pods have finished" if case.job.pods else "it has no Pod"
        finding = Finding(
            code=Code.CONTROLLER_NO_PODS,
            status=Effect.UNKNOWN,
            summary=("it is suspended until its queue admits it",)
            if top.facts.suspended
            else (f"{pods}, and ganger cannot tell from its status whether it needs a new one",),
            said=None if top.facts.operator_status is None else top.facts.operator_status.said,
            not_judged=(top.ref.kind,),
            remedies=(kubectl_describe_remedy(top, "read its status"),),
        )
        yield with_operator_diagnosis(case, finding) if is_operator_down(case) else finding
