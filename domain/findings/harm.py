"""The order of remedies, and which of them the default answer shows. No other module decides that.

First comes what a colleague would suggest first: remove a deadlock or a leftover, correct a misspelt value,
stop later jobs from overtaking, wait, change the one value that decides, or make a job smaller that is too
large. The other remedies follow by their harm: those that leave the job as it is, those that change it, those
that lift a policy, and those that stop Pods. In each of these classes, tested remedies come first.
"""

from collections.abc import Sequence
from math import fsum
from typing import Final

from msgspec.structs import replace

from ganger.domain.findings.edits import PutObject, RecreateObjects
from ganger.domain.findings.finding import Finding, Remedy
from ganger.domain.findings.remedy_kinds import Fix, Harm

_DELETING_KINDS: Final = frozenset(("delete", "deleteMembers"))
SHRINKING_KINDS: Final = frozenset(("lowerMinimum", "lowerRequest"))
"""The kinds of remedy that make a job smaller."""


def harm_of(remedy: Remedy) -> Harm:
    """Return how disruptive a remedy is, not counting the Pods that it stops."""
    harm = remedy.kind.harm
    if harm is not Harm.AS_MEANT and any(isinstance(each, RecreateObjects) for each in remedy.edits):
        return max(harm, Harm.RECREATES)
    is_new_kind = remedy.kind == "addNodes" and any(isinstance(each, PutObject) for each in remedy.edits[:1])
    return Harm.OTHER_NODES if is_new_kind or remedy.doubles_domain else harm


def ranked_remedies(findings: Sequence[Finding], fitting: frozenset[str] = frozenset()) -> list[Remedy]:
    """Return the remedies of all findings, best first, and mark those hidden by default (`is_detail`).

    The sort is stable. `fitting` names the `SHRINKING_KINDS` that are real fixes, because the job exceeds the
    largest node, the cluster or its whole quota. Other shrinking only fits the job into what is free right
    now.
    """
    remedies = []
    can_wait = any(each.kind == Fix.WAIT_FOR_JOBS for finding in findings for each in finding.remedies)
    for finding in findings:
        needless = SHRINKING_KINDS - fitting if finding.is_about_capacity else frozenset()
        for each in finding.remedies:
            is_detail = (
                each.leaves_job_blocked
                or _stops_work_but_rivals_gain(each)
                or _is_any_remedy_kind(each, needless)
            )
            is_detail |= can_wait and _stops_running_work(each) and _is_any_remedy_kind(each, _DELETING_KINDS)
            remedies.append(replace(each, is_detail=is_detail))
    remedies.sort(key=lambda each: _remedy_sort_key(each, fitting))
    if not all(each.is_detail for each in remedies):
        return remedies
    # With nothing better, the answer shows what is not enough, or else a smaller job.
    shown = [each for each in remedies if not _stops_work_but_rivals_gain(each)]
    return [
        *(replace(each, is_detail=False) for each in shown),
        *filter(_stops_work_but_rivals_gain, remedies),
    ]


def _is_any_remedy_kind(remedy: Remedy, kinds: frozenset[str]) -> bool:
    return not kinds.isdisjoint(remedy.kind.split("+"))


def _stops_work_but_rivals_gain(remedy: Remedy) -> bool:
    """Return True if `remedy` stops running Pods, but another waiting job can take the freed nodes."""
    return bool(remedy.rivals) and _stops_running_work(remedy) and remedy.kind != Fix.WAIT_FOR_JOBS


def _stops_running_work(remedy: Remedy) -> bool:
    return (
        bool(remedy.evicts or remedy.loses or _is_any_remedy_kind(remedy, _DELETING_KINDS))
        and not remedy.stops_no_work
    )


def _remedy_sort_key(remedy: Remedy, fitting: frozenset[str]) -> tuple[int, ...]:
    harm, stops = harm_of(remedy), _stops_running_work(remedy)
    leads = (
        remedy.stops_no_work,
        harm is Harm.AS_MEANT and not stops,
        remedy.stops_overtaking,
        remedy.kind == Fix.WAIT_FOR_JOBS,
        remedy.is_exact_repair,
        _is_any_remedy_kind(remedy, fitting) and not stops,
        True,
    )
    return (
        remedy.is_detail,
        remedy.leaves_job_blocked,
        leads.index(True),
        stops,
        stops and _is_any_remedy_kind(remedy, _DELETING_KINDS),
        harm is Harm.LIFTS_POLICY,
        harm >= Harm.OTHER_PLACE or remedy.kind == Fix.USE_POLICY_GPU,
        not (remedy.proved or remedy.then_waits),
        round(1000 * fsum(each.cards for each in remedy.loses)),
        sum(each.pods for each in remedy.loses),
        sum(each.run_seconds for each in remedy.loses),
        harm,
    )
