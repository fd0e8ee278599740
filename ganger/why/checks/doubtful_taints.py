"""A GPU's taint is no certain obstacle for Pods that do not exist yet: the API server may add the toleration.

So the scheduling stage is judged again on a copy whose nodes and NodePools lack that taint. What blocks the
job there is certain.
"""

from collections.abc import Callable, Collection, Sequence
from typing import Final

from msgspec.structs import replace

from ganger.domain.kube.kinds import NODE
from ganger.domain.kube.taints import Taint, format_taint
from ganger.domain.kube.wording import first_few
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.edits import ChangeObject, Manifest
from ganger.interpreting.findings.finding import Effect, Finding, Stage
from ganger.interpreting.findings.shortage import NodeShortage
from ganger.interpreting.workloads.controllers.node_pools import read_node_pools
from ganger.interpreting.workloads.creation.added_tolerations import (
    adds_toleration,
    has_resource_taints,
    untolerated_resource_taints,
)
from ganger.interpreting.workloads.read_kinds.node_pools import NODE_POOL
from ganger.why.case.case import Case
from ganger.why.checks.scheduling.unplaced_pods import unplaced_pods

ADDED_TOLERATIONS: Final = "ExtendedResourceToleration"
"""In `notJudged`: the job fits only if the API server runs this admission plugin."""


def may_lack_added_toleration(case: Case, findings: Sequence[Finding]) -> bool:
    if case.state.observed is None or case.has_passed_dry_run:
        return False
    return any(each.lacks_nodes for each in findings) and has_resource_taints(case.state)


def with_taints_in_doubt(
    case: Case, findings: list[Finding], findings_of: Callable[[Case], list[Finding]]
) -> list[Finding]:
    """Replace the findings that rest on a toleration which the Pods may yet get."""
    verdicts = _toleration_verdicts(case)
    taints = {taint for taint, is_added in verdicts.items() if is_added is not False}
    guesses = [each for each in _causes_for_new_pods(case, findings) if each.lacks_nodes]
    if not (taints and guesses) or (untainted := _without_taints(case, taints)) is None:
        return findings
    others = [each for each in findings if each not in guesses]
    known = {each.code for each in others}
    on_copy = [each for each in findings_of(untainted) if each.code not in known]
    left = _causes_for_new_pods(case, on_copy)
    may_be_blamed = any(_may_blame_taints(case, each, taints) for each in guesses)
    if not may_be_blamed and list(map(_facts_of, left)) == list(map(_facts_of, guesses)):
        return findings
    coming = [each for each in on_copy if each.code == Code.SCHEDULING_NODE_COMING and each not in left]
    unknown = [taint for taint in taints if verdicts[taint] is None]
    return [*others, *_with_doubt(left, unknown), *coming]


def _last_real_position(case: Case) -> int:
    """Return the position after which Pods exist only on a copy."""
    return case.state.position if case.forked_at is None else case.forked_at


def _toleration_verdicts(case: Case) -> dict[Taint, bool | None]:
    """Return for each resource taint that repels new Pods whether they get its toleration, or None."""
    real, present = (case.original or case).state, _last_real_position(case)
    new = {pod.spec.shape for each in unplaced_pods(case) for pod in each.pods if pod.arrival > present}
    return {
        taint: adds_toleration(real, taint.key, until=present)
        for shape in new
        for taint in untolerated_resource_taints(case.state, shape)
    }


def _causes_for_new_pods(case: Case, findings: Sequence[Finding]) -> list[Finding]:
    """Return the causes at the scheduling stage that are about Pods which do not exist yet."""
    causes = [each for each in findings if each.stage is Stage.SCHEDULING and each.needs_change]
    present = _last_real_position(case)
    if any(pod.arrival <= present for pod in case.job.pending):
        return [each for each in causes if each.status is Effect.WOULD_BLOCK]
    return causes


def _may_blame_taints(case: Case, cause: Finding, taints: Collection[Taint]) -> bool:
    """Whether `cause` may be about `taints`, even if its code and figures are the same without them."""
    if cause.code == Code.SCHEDULING_NO_SCALE_UP:
        return bool(_pools_with(case, taints))
    return cause.shortage is None and cause.code in (Code.SCHEDULING_TAINTS, Code.SCHEDULING_ROOM)


def _facts_of(cause: Finding) -> tuple[object, ...]:
    """Return what makes two causes the same. The taints of nodes that are too small make no difference."""
    if not isinstance(cause.shortage, NodeShortage):
        return cause.code, cause.members, cause.resource, cause.absent
    row = cause.shortage.rows[0]
    supply = row.largest_after_daemons if row.is_oversized else (row.needed, row.room, row.closed)
    return cause.code, cause.members, row.requests, supply


def _with_doubt(causes: Sequence[Finding], unknown: Collection[Taint]) -> list[Finding]:
    """Return the `causes` of the copy with the doubt about the `unknown` taints, or else the doubt alone."""
    # A shortage would be counted again later, on the nodes with their taints.
    certain = [replace(each, clauses=each.details, shortage=None) for each in causes]
    if not unknown:
        return certain
    doubt = _doubt_about(unknown)
    if not certain:
        return [replace(doubt, ends_with=(Code.QUEUE_NO_FLAVOR, Code.QUEUE_TOPOLOGY))]
    return [replace(each, clauses=(*each.clauses, doubt.summary)) for each in certain]


def _pools_with(case: Case, taints: Collection[Taint]) -> list[str]:
    pools = read_node_pools(case.state) or ()
    return [pool.name for pool in pools if any(each in taints for each in pool.taints)]


def _without_taints(case: Case, taints: Collection[Taint]) -> Case | None:
    lifted = {(each.key, each.effect) for each in taints}

    def untaint(node: Manifest) -> None:
        spec = node["spec"]
        spec["taints"] = [
            each for each in spec["taints"] if (each.get("key"), each.get("effect")) not in lifted
        ]

    def untaint_pool(pool: Manifest) -> None:
        untaint(pool["spec"]["template"])

    nodes = case.state.nodes
    names = (name for name in nodes.names() if any(each in taints for each in nodes.facts(name).taints))
    edits = [ChangeObject(NODE.name, name, untaint) for name in names]
    edits += (ChangeObject(NODE_POOL.name, name, untaint_pool) for name in _pools_with(case, taints))
    return case.after_edits(edits)


def _doubt_about(taints: Collection[Taint]) -> Finding:
    names = first_few(sorted(map(format_taint, taints)))
    return Finding(
        code=Code.SCHEDULING_ROOM,
        status=Effect.UNKNOWN,
        summary=(f"the likely obstacle is the taint {names}, unless the API server adds its toleration",),
        clauses=(("GKE adds it, and no Pod shows whether this cluster does",),),
        not_judged=(ADDED_TOLERATIONS,),
    )
