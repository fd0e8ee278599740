"""The edits that undo rollouts: the present Pods get the fields and the nodes of the old Pods."""

from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Sequence
from functools import partial

from ganger.domain.state.state import State
from ganger.interpreting.describing.field_changes import undo_field
from ganger.interpreting.findings.changes import Action, Change, FieldChange
from ganger.interpreting.findings.edits import Manifest, RestorePod


def rollouts_among(changes: Iterable[Change]) -> list[Change]:
    """Return the rollouts, the newest first."""
    rollouts = (change for change in changes if change.action is Action.ROLLED_OUT)
    return sorted(rollouts, key=lambda change: -change.position)


def restoring_edits(
    state: State, changes: Iterable[Change], removed: Collection[str] = ()
) -> list[RestorePod]:
    """Return an edit for each Pod of the rollouts among `changes`, except the `removed` Pods."""
    fields: defaultdict[str, list[FieldChange]] = defaultdict(list)
    old_nodes: dict[str, str] = {}
    for rollout in rollouts_among(changes):
        old_nodes.update(rollout.old_nodes)
        for key in rollout.pods:
            if key in state.pods and key not in removed:
                fields[key] += rollout.fields
    moves = _possible_moves(state, {key: node for key, node in old_nodes.items() if key in fields})
    return [RestorePod(key, partial(_undo_fields, own), moves.get(key)) for key, own in fields.items()]


def _possible_moves(state: State, old_nodes: dict[str, str]) -> dict[str, str]:
    """Keep the moves to nodes that are open and still have the capacity. A Pod with claims stays."""
    moves = {}
    free = {
        node: Counter(state.nodes.free(node))
        for node in old_nodes.values()
        if node in state.node_records and not state.nodes.facts(node).unschedulable
    }
    for key, node in old_nodes.items():
        pod = state.pods[key]
        requests = {name: int(amount) for name, amount in pod.spec.shape.requests}
        fits = node in free and all(amount <= free[node][name] for name, amount in requests.items())
        if fits and not state.has_claims([pod]):
            free[node].subtract(requests)
            moves[key] = node
    return moves


def _undo_fields(fields: Sequence[FieldChange], pod: Manifest) -> None:
    for field in fields:
        undo_field(pod, field)
