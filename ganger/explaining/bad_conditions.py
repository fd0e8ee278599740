"""The conditions by which nodes report a problem. Scheduling ignores them, so no trial sees them."""

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Final

from ganger.domain.kube.taints import is_safe_to_tolerate
from ganger.domain.state.state import State
from ganger.interpreting.describing.node_conditions import is_bad_status
from ganger.interpreting.workloads.jobs.owner_lookup import ManifestsAt

_COMPARED_NODES: Final = 20


def bad_conditions_by_node(
    state: State, manifests_at: ManifestsAt, nodes: Iterable[str]
) -> dict[str, tuple[str, ...]]:
    """Return texts such as `GpuUnhealthy=True (Xid79)` for those of `nodes` that have bad conditions.

    A condition that most of the working nodes have, such as `SysctlChanged` on GKE, only informs.
    """
    reported = list(_reported_problems(state, manifests_at, nodes))
    if not reported:
        return {}
    working = _sample_of_working_nodes(state)
    counts = Counter(each["type"] for _, each in _reported_problems(state, manifests_at, working))
    by_node: dict[str, tuple[str, ...]] = {}
    for node, condition in reported:
        if 2 * counts[condition["type"]] <= len(working):
            by_node[node] = (*by_node.get(node, ()), _format_condition(condition))
    return by_node


def _reported_problems(
    state: State, manifests_at: ManifestsAt, nodes: Iterable[str]
) -> Iterator[tuple[str, Mapping[str, Any]]]:
    positions = {node: state.node_records[node].manifest for node in nodes if node in state.node_records}
    manifests = manifests_at(list(positions.values())) if positions else {}
    for node, position in positions.items():
        for condition in (manifests[position].get("status") or {}).get("conditions") or ():
            if condition.get("type") and is_bad_status(condition["type"], condition.get("status")):
                yield node, condition


def _sample_of_working_nodes(state: State) -> list[str]:
    nodes = map(state.nodes.facts, state.nodes.names())
    names = [
        each.name for each in nodes if not each.unschedulable and all(map(is_safe_to_tolerate, each.taints))
    ]
    return names[:: max(len(names) // _COMPARED_NODES, 1)]


def _format_condition(condition: Mapping[str, Any]) -> str:
    reason = f" ({condition['reason']})" if condition.get("reason") else ""
    return f"{condition['type']}={condition['status']}{reason}"
