"""The order of remedies, and which of them the default answer shows. No other module decides that.

First comes what a colleague would suggest first: remove a deadlock or a leftover, correct a mistake, wait,
release a gang that stays below its minimum, or change the one value that decides. The other remedies follow
by their harm: bring back what exists, give up a part of the job's wishes, add quota, take back lent quota,
add nodes, change the job. Untested advice comes after them, unless it cures the main cause and is no guess.
Last are the remedies that lift a policy, and the others that stop Pods.
"""

from collections.abc import Sequence
from math import fsum
from typing import Final

from msgspec.structs import replace

from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.edits import PutObject, RecreateObjects
from ganger.interpreting.findings.finding import Finding, Remedy, Stage
from ganger.interpreting.findings.remedy_kinds import FEWER_MEMBERS_KINDS, Fix, Harm

_DELETING_KINDS: Final = (Fix.DELETE, Fix.DELETE_MEMBERS)
_KINDS_BESIDE_A_WAIT: Final = (Fix.WAIT_FOR_JOBS, Fix.RELEASE_SHORT_GANGS, Fix.RECLAIM_QUOTA)
"""A gang is released only after the job has waited in vain, and no job has to wait for its own quota."""
_SHRINKING_KINDS: Final = (*FEWER_MEMBERS_KINDS, Fix.LOWER_REQUEST)


def harm_of(remedy: Remedy) -> Harm:
    """Return how disruptive a remedy is, not counting the Pods that it stops."""
    harm = max(remedy.kind.harm, Harm.WRONG_HARDWARE) if remedy.misplaces else remedy.kind.harm
    if remedy.undoes_change and harm < Harm.WRONG_HARDWARE:
        return min(harm, Harm.NOTHING)
    if harm not in (Harm.AS_MEANT, Harm.GIVES_UP) and any(
        isinstance(e, RecreateObjects) for e in remedy.edits
    ):
        return max(harm, Harm.RECREATES)
    is_new_kind = remedy.kind == Fix.ADD_NODES and any(isinstance(e, PutObject) for e in remedy.edits[:1])
    return max(harm, Harm.OTHER_NODES) if is_new_kind else harm


def ranked_remedies(findings: Sequence[Finding], *, needs_repair: bool = False) -> list[Remedy]:
    """Return the remedies of all findings, best first, and mark those hidden by default (`is_detail`).

    The sort is stable. Unless the job `needs_repair`, a smaller job only fits what happens to be free now.

    Hidden are a change that is not enough, unless it corrects a mistake; a change that misplaces the job; and
    stopping work although the job could wait, or although a rival could take the room. New nodes are hidden
    if a waiting job could use idle nodes, and so is a remedy that goes further than needed.

    A repair that asks for less stays visible if only its test shows that the new Pods would be refused.
    """
    every = [each for finding in findings for each in finding.remedies]
    can_wait = any(each.kind == Fix.WAIT_FOR_JOBS for each in every)
    has_idle_nodes = can_wait and any(each.proved and harm_of(each) is Harm.GIVES_UP for each in every)
    is_mistake = any(each.kind.harm is Harm.AS_MEANT and (each.proved or each.then_waits) for each in every)
    may_get_new_nodes = any(each.code == Code.SCHEDULING_NODE_COMING for each in findings)
    ranked = []
    for finding in findings:
        for each in finding.remedies:
            harm = _harm_as_repair(finding, each) if needs_repair else harm_of(each)
            if each.drops_absent_label and may_get_new_nodes:
                harm = Harm.WRONG_HARDWARE  # the job may be meant for a pool that is scaled to zero
            shrinks = FEWER_MEMBERS_KINDS if needs_repair else _SHRINKING_KINDS
            gives_up = harm is Harm.GIVES_UP or (needs_repair and each.kind is Fix.DROP_GROUPS)
            gives_up |= each.undoes_change
            is_detail = each.leaves_job_blocked and each.kind.harm is not Harm.AS_MEANT
            if needs_repair and gives_up and _reveals_refusal(each, findings):
                is_detail = False
            is_detail |= each.misplaces and not each.drops_absent_label
            is_detail |= _stops_work_but_rivals_gain(each)
            is_detail |= finding.is_about_capacity and not gives_up and each.kind.includes(*shrinks)
            is_detail |= is_mistake and (harm is Harm.OTHER_NODES or each.kind is Fix.USE_OTHER_NODES)
            is_detail |= can_wait and _stops_running_work(each) and each.kind not in _KINDS_BESIDE_A_WAIT
            is_detail |= _goes_further_than_needed(each, every)
            is_detail |= has_idle_nodes and each.kind.includes(Fix.ADD_NODES)
            remedy = replace(each, is_detail=is_detail)
            is_guess = _is_guess_about_autoscaler(finding, each, every)
            key = _remedy_sort_key(remedy, harm, is_of_cause=finding is findings[0], is_guess=is_guess)
            ranked.append((key, remedy))
    remedies = [each for _, each in sorted(ranked, key=lambda each: each[0])]
    of_main_cause = [each for _, each in ranked[: len(findings[0].remedies)]] if findings else []
    return _with_way_forward(remedies, of_main_cause)


def _with_way_forward(ranked: list[Remedy], of_main_cause: Sequence[Remedy]) -> list[Remedy]:
    """Show the hidden remedies that are a way forward, if no visible remedy is one.

    A way forward is tested, or is meant for the main cause. With two missing objects, for example, creating
    the first is not enough. A remedy that stops work for the benefit of a rival always stays hidden.
    """

    def is_way_forward(remedy: Remedy) -> bool:
        is_tested = remedy.proved or remedy.then_waits
        return (is_tested or remedy in of_main_cause) and not _stops_work_but_rivals_gain(remedy)

    if any(is_way_forward(each) for each in ranked if not each.is_detail):
        return ranked
    revealed = (replace(each, is_detail=False) if is_way_forward(each) else each for each in ranked)
    return sorted(revealed, key=lambda each: each.is_detail)


def _is_guess_about_autoscaler(finding: Finding, remedy: Remedy, every: Sequence[Remedy]) -> bool:
    """Return True if `remedy` is for a node group that the job may not need.

    The job's nodes may be in no group, or a test shows that it is enough to undo a change.
    """
    if remedy.kind != Fix.SCALE_UP:
        return False
    return finding.allows_manual_nodes or any(each.undoes_change and each.proved for each in every)


def _reveals_refusal(remedy: Remedy, findings: Sequence[Finding]) -> bool:
    """Return True if the Pods could not be created after `remedy`, for a cause that no finding names."""
    code = remedy.remaining_code or ""
    return code.startswith(f"{Stage.CREATION}.") and all(each.code != code for each in findings)


def _goes_further_than_needed(remedy: Remedy, every: Sequence[Remedy]) -> bool:
    """Return True if a wider topology level, a milder policy of reclaiming or an exact label does as well."""
    if remedy.drops_topology:
        milder = [each for each in every if each.kind is Fix.WIDEN_TOPOLOGY]
        milder = [each for each in milder if set(each.evicts) <= set(remedy.evicts)]
    elif remedy.kind is Fix.RECLAIM_QUOTA:  # the mildest policy is proposed first
        milder = [each for each in every[: every.index(remedy)] if each.kind is Fix.RECLAIM_QUOTA]
    elif remedy.kind is Fix.LABEL_NODES and not remedy.edits:  # it names no value for the label
        milder = [each for each in every if each.kind is Fix.LABEL_NODES and each.edits]
        milder = [each for each in milder if not each.misplaces]
    else:
        return False
    return any(each.proved or (each.then_waits and not remedy.proved) for each in milder)


def _harm_as_repair(finding: Finding, remedy: Remedy) -> Harm:
    """Return the harm for a job that cannot start: it may have forgotten a toleration, or give up a half."""
    needs_tainted_nodes = finding.code == Code.SCHEDULING_TAINTS or finding.never
    if remedy.kind == Fix.TOLERATE and needs_tainted_nodes and harm_of(remedy) is Harm.RECREATES:
        return Harm.AS_MEANT
    if _is_bearable_reduction(finding, remedy) and not remedy.undoes_change:
        return Harm.GIVES_UP
    return harm_of(remedy)


def _is_bearable_reduction(finding: Finding, remedy: Remedy) -> bool:
    """Return True if the job keeps half of its Pods, or half of a request that no node can meet.

    With less cpu a job only gets slower, so that has no limit.
    """
    if remedy.kind == Fix.LOWER_MINIMUM and remedy.before and remedy.after:
        return 2 * int(remedy.after) >= int(remedy.before)
    request = remedy.lowered
    needs_larger_nodes = finding.never or any(harm_of(each) is Harm.OTHER_NODES for each in finding.remedies)
    if request is None or not needs_larger_nodes:
        return False
    return request.resource == "cpu" or 2 * request.after >= request.before


def _stops_work_but_rivals_gain(remedy: Remedy) -> bool:
    """Return True if `remedy` stops running Pods, but another waiting job can take the freed nodes."""
    return bool(remedy.rivals) and _stops_running_work(remedy) and remedy.kind != Fix.WAIT_FOR_JOBS


def _stops_running_work(remedy: Remedy) -> bool:
    return (
        bool(remedy.evicts or remedy.loses or remedy.kind.includes(*_DELETING_KINDS))
        and not remedy.stops_no_work
    )


def _remedy_sort_key(remedy: Remedy, harm: Harm, *, is_of_cause: bool, is_guess: bool) -> tuple[int, ...]:
    # The service goes on as it did before it grew, and the borrowers get quota again when it is free.
    if remedy.kind in (Fix.SCALE_BACK, Fix.RECLAIM_QUOTA):
        remedy = replace(remedy, evicts=(), loses=())
    stops, is_tested = _stops_running_work(remedy), remedy.proved or remedy.then_waits
    cures_cause = is_of_cause and not is_guess and harm <= Harm.MORE_NODES and harm is not Harm.GIVES_UP
    leads = (
        remedy.stops_no_work,
        harm is Harm.AS_MEANT and not stops,
        remedy.kind == Fix.WAIT_FOR_JOBS,
        remedy.kind == Fix.RELEASE_SHORT_GANGS,
        remedy.is_exact_repair and not is_guess,
        True,
    )
    return (
        remedy.is_detail,
        remedy.leaves_job_blocked and harm is not Harm.AS_MEANT,
        leads.index(True),
        stops,
        stops and remedy.kind.includes(*_DELETING_KINDS),
        harm >= Harm.WRONG_HARDWARE,
        not (is_tested or cures_cause),
        round(1000 * fsum(each.exact_gpus for each in remedy.loses)),
        sum(each.pods for each in remedy.loses),
        sum(each.run_seconds for each in remedy.loses),
        harm,
        not is_tested,
        remedy.needs_faulty_node,
        not remedy.undoes_change,
        remedy.kind.harm,
    )
