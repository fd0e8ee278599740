"""The settings from which a refused Pod has a port, a request or a selector that its user never wrote."""

from collections.abc import Collection, Iterator, Mapping
from typing import Any

from ganger.domain.kube.phrase import Phrase
from ganger.explaining.analysis import Analysis
from ganger.interpreting.describing.figures.causes import CauseKind
from ganger.interpreting.findings.shortage import NodeShortage
from ganger.interpreting.findings.shortage_resources import is_host_port
from ganger.interpreting.workloads.read_kinds.objects import manifests_of_kind
from ganger.interpreting.workloads.read_kinds.policies import LIMIT_RANGE, RUNTIME_CLASS
from ganger.why.case.case import Case


def describe_origins_of_needs(case: Case, analysis: Analysis, shortage: NodeShortage | None) -> list[Phrase]:
    """Return a clause for each setting behind what the refusal or the shortage is about."""
    if not case.level or (cause := analysis.cause) is None:
        return []
    rows = shortage.rows if shortage else ()
    lacking = [name for row in rows for name in row.requests] or [cause.resource or ""]
    clauses = []
    lacks_port = cause.kind is CauseKind.PORTS or any(map(is_host_port, lacking))
    if lacks_port and any(spec.get("hostNetwork") for spec in _waiting_specs(case)):
        clauses.append("it uses hostNetwork, which makes each containerPort a host port")
    has_selector = cause.kind is CauseKind.AFFINITY or any(row.selector for row in rows)
    clauses += _runtime_class_clauses(case, lacking, has_selector=has_selector)
    clauses += _limit_range_clauses(case, lacking)
    return [(each,) for each in dict.fromkeys(clauses)]


def _waiting_specs(case: Case) -> Iterator[Mapping[str, Any]]:
    """Yield the spec of each kind of Pod that is pending or yet to be created."""
    positions = {pod.spec.shape: pod.manifest for pod in case.job.pending}
    yield from (each["spec"] for each in case.manifests_at(list(positions.values())).values())
    yield from ((role.template or {}).get("spec") or {} for role in case.job.missing)


def _runtime_class_clauses(case: Case, lacking: Collection[str], *, has_selector: bool) -> Iterator[str]:
    for runtime in case.objects(RUNTIME_CLASS):
        overhead = (runtime.get("overhead") or {}).get("podFixed") or {}
        selector = (runtime.get("scheduling") or {}).get("nodeSelector") or {}
        added = [f"{amount} {name} of overhead" for name, amount in overhead.items() if name in lacking]
        if selector and has_selector:
            added.append(f"the selector {', '.join(map('='.join, selector.items()))}")
        name = runtime["metadata"]["name"]
        if added and any(spec.get("runtimeClassName") == name for spec in _waiting_specs(case)):
            yield f"its runtimeClassName {name} adds {' and '.join(added)}"


def _limit_range_clauses(case: Case, lacking: Collection[str]) -> Iterator[str]:
    """Yield a clause for each `lacking` resource that a LimitRange sets, and no template of the job does."""
    roles = [role for part in case.job.parts[:1] if part.facts for role in part.facts.roles]
    specs = [(role.template or {}).get("spec") or {} for role in roles]
    containers = [each for spec in specs for each in spec.get("containers") or ()]
    amounts = [each.get("resources") or {} for each in (*specs, *containers)]
    written = {name for each in amounts for part in ("requests", "limits") for name in each.get(part) or ()}
    for limits in manifests_of_kind(case.state, LIMIT_RANGE, case.ref.namespace) if containers else ():
        items = (limits.get("spec") or {}).get("limits") or ()
        defaults = {name for each in items for name in each.get("defaultRequest") or ()}
        source = f"LimitRange {limits['metadata']['name']}"
        for name in sorted(defaults.intersection(lacking) - written):
            yield f"it sets no request for {name}, so it gets the default of {source}"
