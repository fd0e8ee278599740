"""Findings for many jobs of one State. Jobs that ask for the same and find no room are checked only once.

A long queue has few sizes of job, and the analysis of a refusal reads all nodes. Two jobs are equal if all
their Pods exist and wait, and if neither the scheduler nor a check can tell them apart. Findings that name
the job or one of its objects are not passed on.
"""

import re
from collections.abc import Hashable

from msgspec.structs import replace

from ganger.domain.findings.finding import Effect, Finding, Stage
from ganger.domain.findings.phrase import Audience, joined
from ganger.domain.state.objects import Pod
from ganger.live.advising.unread_objects import is_list
from ganger.queries.why.case.case import Case
from ganger.queries.why.case.scheduling_unit import Standing
from ganger.queries.why.checks.runner import findings_of


class EqualJobs:
    """Remembers findings. All Cases must have the same State, time and SharedCopy."""

    def __init__(self) -> None:
        self._found: dict[Hashable, list[Finding]] = {}

    def findings_of(self, case: Case) -> list[Finding]:
        likeness, unit = _likeness(case), case.unit
        if likeness is None or unit is None:
            return findings_of(case)
        if likeness in self._found:
            return [replace(each, said=each.said and unit.reported.said) for each in self._found[likeness]]
        found = findings_of(case)
        if unit.standing is Standing.REFUSED and all(_is_general(case, each) for each in found):
            self._found[likeness] = found
        return found


def _likeness(case: Case) -> Hashable:
    """What is the same for equal jobs. None for a job with anything special."""
    job, state, unit = case.job, case.state, case.unit
    if unit is None or unit.entity is None or unit.is_logged or case.shared is None:
        return None
    group, refusal = unit.group, unit.reported.refusal
    if job.missing or len(unit.pods) != len(job.pods) or unit.entity.gate or state.has_claims(job.pods):
        return None
    if group is not None and (group.foreign or group.parent or group.deletion or job.groups != (group,)):
        return None
    if any(pod.nominated or pod.deletion or case.said(pod.uid) for pod in job.pods):
        return None
    for part in job.parts:
        if case.said(part.uid) or (part.facts and (part.facts.suspended or part.facts.has_ended)):
            return None
    has_terms = state.has_terms
    return (
        tuple(_pod_likeness(pod, has_terms=has_terms) for pod in unit.pods),
        group
        and (group.policy, group.min_count, group.priority, group.preemption_policy, group.topology_key),
        (job.wanted, job.needed, *((part.ref.kind, part.problem) for part in job.parts)),
        # Without a refusal, their age tells whether a scheduler is missing.
        (unit.reported.message, frozenset(unit.reported.messages), refusal.at < case.shared.newest_node_us)
        if refusal
        else frozenset(pod.created_us for pod in job.pods),
        not is_list(state) and state.queue.awake(unit.entity),
    )


def _pod_likeness(pod: Pod, *, has_terms: bool) -> Hashable:
    """Images only change scores. Labels count only where Pods have rules about each other."""
    spec = pod.spec
    peer = spec.peer if has_terms or spec.peer.terms or spec.shape.spread else None
    return replace(spec.shape, images=()), peer, spec.priority, spec.preemption_policy, spec.scheduler


def _is_general(case: Case, finding: Finding) -> bool:
    if finding.stage is not Stage.SCHEDULING or finding.status is not Effect.BLOCKS:
        return False
    job = case.job
    phrases = (finding.summary, *finding.clauses, joined((each,) for each in finding.objects))
    text = " ".join(map(Audience().text, phrases))
    names = {case.ref.name, *(each.name for each in job.pods), *(each.name for each in job.groups)}
    return not any(re.search(rf"(?<![\w.-]){re.escape(name)}(?![\w-])", text) for name in names)
