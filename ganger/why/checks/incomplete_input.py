"""Replaces the findings that take an object for absent, although it may only be missing from the input."""

from collections.abc import Sequence
from typing import Final

from ganger.domain.kube.kinds import CLAIM_KINDS, NODE, POD
from ganger.interpreting.findings.codes import Code, Trait
from ganger.interpreting.findings.finding import Effect, Finding, Remedy, Stage, Topic
from ganger.interpreting.findings.remedy_kinds import Fix
from ganger.interpreting.workloads.jobs.readers.batch import BatchJobReader
from ganger.interpreting.workloads.read_scope import (
    DUMP_COMMAND,
    describe_unreadable,
    has_unreadable,
    may_be_excerpt,
    scope_of,
    unreadable_kinds_affecting,
)
from ganger.why.case.case import Case
from ganger.why.checks.common.operators import is_untouched_by_controller
from ganger.why.checks.started import has_started

_GROUPS: Final = ("PodGroup", "CompositePodGroup", "Workload")
_CLAIMS: Final = tuple(kind.name for kind in CLAIM_KINDS)
_REFUTING_KINDS: Final = {
    Code.CONTROLLER_NOT_RESUMED: ("Workload",),
    Code.CONTROLLER_PODS_NOT_MADE: _GROUPS,
    Code.CREATION_PRIORITY_CLASS_MISSING: ("PriorityClass",),
    Code.CREATION_SERVICE_ACCOUNT_MISSING: ("ServiceAccount",),
    Code.SCHEDULING_FITS: ("Pod", *_GROUPS, *_CLAIMS),
    Code.SCHEDULING_MINIMUM: _GROUPS,
    Code.SCHEDULING_MISSING_CLAIM: _CLAIMS,
    Code.SCHEDULING_MISSING_GROUP: _GROUPS,
    Code.SCHEDULING_RESOURCE_ABSENT: ("Node",),
    Code.SCHEDULING_RESOURCE_CLAIMS: _CLAIMS,
    Code.SCHEDULING_RESOURCE_MISSPELT: ("Node",),
    Code.SCHEDULING_VOLUMES: ("Node", *_CLAIMS),
    Code.STARTUP_NODE_GONE: ("Node",),
}
"""The kinds of which one more object can refute a finding. For other kinds, the checks ask `is_kind_read`."""


def without_unproven_absences(case: Case, findings: Sequence[Finding]) -> list[Finding]:
    """Return `findings`, with a doubt in place of each that an unreadable or omitted object can refute."""
    if has_started(case, findings):
        return list(findings)
    kinds = unreadable_kinds_affecting(case.state, case.ref.namespace)
    checked = [_doubt_if_refutable(each, kinds) for each in _with_doubt_about_pods(case, findings)]
    return [each for index, each in enumerate(checked) if each not in checked[:index]]


def _with_doubt_about_pods(case: Case, findings: Sequence[Finding]) -> Sequence[Finding]:
    namespace = case.ref.namespace
    refutable = [each for each in findings if _rests_on_missing_pods(each)]
    if not refutable:
        return findings
    if has_unreadable(case.state, POD.name, namespace):
        reason = "some Pods could not be read"
    elif _has_only_part_of_job(case, refutable):
        reason = "the file may contain only part of the job"
    else:
        return findings
    doubt = Finding(
        code=Code.CONTROLLER_PODS_NOT_READ,
        status=Effect.UNKNOWN,
        topic=Topic.PODS_NOT_READ,
        summary=(f"ganger cannot tell whether all its Pods exist, because {reason}",),
        clauses=((f"`{DUMP_COMMAND.text}` saves everything that ganger needs",),),
        not_judged=(POD.name,),
    )
    return [*(each for each in findings if each not in refutable), doubt]


def _rests_on_missing_pods(finding: Finding) -> bool:
    is_unreported_refusal = finding.stage is Stage.CREATION and finding.is_blocking and not finding.said
    return is_unreported_refusal or finding.has(Trait.RESTS_ON_ABSENT_PODS)


def _has_only_part_of_job(case: Case, findings: Sequence[Finding]) -> bool:
    """Return True if Pods are missing for no reported cause, in a file that seems to omit Pods."""
    state, job = case.state, case.job
    has_all_pods = job.wanted is not None and not job.missing
    if has_all_pods or (job.parts and is_untouched_by_controller(case)):
        return False
    if any(each.stage is Stage.CREATION or each.code == Code.CONTROLLER_WARNS for each in findings):
        return False
    batch_jobs = [part.facts for part in job.parts if part.facts and isinstance(part.reader, BatchJobReader)]
    if batch_jobs and case.ref.namespace in scope_of(state).pods_omitted_in:
        return True
    if not may_be_excerpt(state):
        return False
    if not state.node_records:
        return any(each.status is Effect.BLOCKS for each in findings)
    blames_controller = any(
        each.code == Code.CONTROLLER_PODS_NOT_MADE and each.status is Effect.BLOCKS for each in findings
    )
    do_jobs_count_all = job.wanted == sum(role.number for each in batch_jobs for role in each.roles)
    return blames_controller and not do_jobs_count_all and len(state.pods) == len(job.pods)


def _doubt_if_refutable(finding: Finding, unreadable: Sequence[str]) -> Finding:
    is_scheduling = finding.stage is Stage.SCHEDULING
    refuting = set(_REFUTING_KINDS.get(finding.code, ()))
    if finding.lacks_nodes:
        refuting.add(NODE.name)
    kinds = [kind for kind in unreadable if kind in refuting]
    if not kinds:
        return finding
    return Finding(
        code=Code.SCHEDULING_NOT_JUDGED if is_scheduling else Code.CONTROLLER_NOT_UNDERSTOOD,
        status=Effect.UNKNOWN,
        summary=(f"ganger cannot tell what stops it, because {describe_unreadable(kinds)}",),
        said=finding.said,
        not_judged=tuple(kinds),
        remedies=(
            Remedy(kind=Fix.NEXT_STEP, phrase=("ask again with intact objects",), commands=(DUMP_COMMAND,)),
        ),
    )
