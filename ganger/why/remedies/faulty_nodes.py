"""Remedies that would put a job on a node with a bad condition."""

from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from ganger.domain.kube.kinds import NODE
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.wording import by_count, first_few
from ganger.explaining.bad_conditions import bad_conditions_by_node
from ganger.interpreting.findings.finding import Finding, Fix, Remedy
from ganger.why.case.case import Case

_REPAIRS: Final = (Fix.REPAIR_DEVICES, Fix.REPAIR_NODE, Fix.UNTAINT)


def with_repairs_first(case: Case, findings: Sequence[Finding]) -> list[Finding]:
    """Mark each remedy that needs a faulty node. It then begins with the repair, and has no command."""
    return [
        replace(finding, remedies=tuple(_with_repair_first(case, each) for each in finding.remedies))
        for finding in findings
    ]


def _with_repair_first(case: Case, remedy: Remedy) -> Remedy:
    if not remedy.edits:
        return remedy
    parts = [each for each in remedy.parts or (remedy,) if each.kind is not Fix.ADD_NODES]
    faulty = bad_conditions_by_node(case.state, case.manifests_at, _nodes_of(parts))
    if not faulty:
        return remedy
    remedy = replace(remedy, needs_faulty_node=True)
    repaired = _nodes_of([each for each in parts if each.kind in _REPAIRS])
    nodes = [node for node in faulty if node not in repaired]
    if not nodes:
        return remedy
    conditions = first_few(dict.fromkeys(each for node in nodes for each in faulty[node]))
    which = f"{by_count(len(nodes), 'node', 'nodes')} {first_few(nodes)}"
    repair = f"repair {which}, which {by_count(len(nodes), 'has', 'have')} {conditions}, and then "
    return replace(remedy, phrase=(repair, *remedy.phrase), commands=())


def _nodes_of(remedies: Sequence[Remedy]) -> list[str]:
    subjects = (subject for each in remedies for subject in each.subjects)
    return [Ref.parse(each).name for each in subjects if each.startswith(f"{NODE.name}/")]
