"""Delete other Pods and groups that run."""

from collections import Counter
from collections.abc import Container, Iterable, Iterator, Sequence
from itertools import islice

import msgspec

from ganger.domain.counterfactuals.changes import CandidateChange, TriedChange
from ganger.domain.counterfactuals.search_context import SearchContext
from ganger.domain.counterfactuals.trials import Prover
from ganger.domain.explaining.explanation import title
from ganger.domain.findings.edits import DeleteObject, Edit
from ganger.domain.kube.readable_amounts import readable, scarce_first
from ganger.domain.kube.resources import PODS
from ganger.domain.kube.wording import named, so_many
from ganger.domain.state.objects import Pod

_MOST = 64
"""No more of them are tried."""

_SHOWN_RESOURCES = 3


class _Unit(msgspec.Struct, frozen=True):
    """Pods that are deleted together: their subject, all Pods, those on nodes, and the resources that these
    hold. `claimed` describes their devices and volumes, if the waiting Pods may need those."""

    subject: str
    priority: int
    pods: tuple[Pod, ...]
    running: int
    held: dict[str, int]
    claimed: list[str]


def remove_others(context: SearchContext, prover: Prover) -> Iterator[TriedChange]:
    """Delete as few others as are enough; lower priorities and fewer Pods come first.

    If the claims of some are in the way, those come before all others.
    """
    units = sorted(_units(context), key=lambda unit: (unit.priority, unit.running, unit.subject))
    if holders := [unit for unit in units if unit.claimed]:
        rest = [unit for unit in units if not unit.claimed]
        if not prover.starts_with(_remove(context, _first(context, rest)).edits):
            units = [*sorted(holders, key=lambda unit: not _is_on_useful_node(context, unit)), *rest]
    proved = prover.fewest(_first(context, units), lambda chosen: _remove(context, chosen))
    if proved is not None:
        yield proved


def _first(context: SearchContext, units: Iterable[_Unit]) -> list[_Unit]:
    return list(islice((unit for unit in units if not context.is_sibling(unit.pods[0])), _MOST))


def _is_on_useful_node(context: SearchContext, unit: _Unit) -> bool:
    nodes = (pod.node for pod in unit.pods if pod.node is not None and pod.node in context.state.nodes)
    return any(map(context.claims.could_be_served_on, nodes))


def delete_owners(context: SearchContext, pods: Iterable[Pod]) -> CandidateChange:
    """The change that deletes `pods`, each with the whole group that it is in."""
    owners = {context.state.entity_name(pod) for pod in pods}
    return _remove(context, [unit for unit in _units(context) if unit.subject in owners])


def _units(context: SearchContext) -> Iterator[_Unit]:
    state = context.state
    members: dict[str, list[Pod]] = {}
    for pod in state.pods.values():
        if not pod.terminal and not context.is_own(pod):
            members.setdefault(state.entity_name(pod), []).append(pod)
    offered = state.nodes.totals()
    for subject, pods in members.items():
        running = [pod for pod in pods if pod.node is not None]
        if running:
            yield _Unit(
                subject,
                max(pod.spec.priority for pod in running),
                tuple(pods),
                len(running),
                _held(context, running, offered),
                context.claims.held_by(running),
            )


def _held(context: SearchContext, running: Sequence[Pod], offered: Container[str]) -> dict[str, int]:
    """The held amounts of the resources that the waiting Pods request; if there are none, of `offered`."""
    total: Counter[str] = Counter()
    for pod in running:
        for resource, amount in pod.spec.shape.requests:
            total[resource] += int(amount)
    asked = {resource for shape in context.shapes for resource, _ in shape.requests}
    shown = offered if asked.isdisjoint(total) else asked
    return {name: total[name] for name in sorted(total) if name in shown}


def _remove(context: SearchContext, units: Sequence[_Unit]) -> CandidateChange:
    edits: list[Edit] = []
    for unit in units:
        edits += [DeleteObject("Pod", pod.key) for pod in unit.pods]
        edits += [DeleteObject(group.kind, group.key) for group in reversed(context.groups_as(unit.subject))]
    described = [title(unit.subject) + _frees(unit) for unit in units]
    return CandidateChange(
        kind="delete",
        text=f"delete {named(described)}",
        edits=tuple(edits),
        subjects=tuple(unit.subject for unit in units),
        frees=tuple(map(_frees, units)),
    )


def _frees(unit: _Unit) -> str:
    """What follows the name of `unit`: ` with its 2 Pods (priority 0, 8 cpu)`."""
    pods = "" if unit.subject.startswith("Pod/") else f" with its {so_many(len(unit.pods), 'Pod')}"
    shown = sorted(unit.held, key=scarce_first)[:_SHOWN_RESOURCES]
    held = unit.claimed + [f"{readable(name, unit.held[name])} {name}" for name in shown]
    if not held:
        held = [f"{unit.running} {PODS}"]
    return f"{pods} (priority {unit.priority}, {', '.join(held)})"
