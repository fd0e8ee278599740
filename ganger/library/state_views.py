"""Read-only views of a State, for users. The State's own fields can change in any release."""

from typing import NamedTuple

from ganger.domain.errors import NotFound
from ganger.domain.kube.wording import nearest_name
from ganger.domain.objects import COMPOSITE, POD_GROUP, Group
from ganger.domain.state.state import State
from ganger.interpreting.describing.effects import GroupQuorum, read_quorum
from ganger.interpreting.describing.queue_listing import QueuedEntity, list_queue


class NodeUsage(NamedTuple):
    """A node and the requests of its Pods. Amounts are in base units: millicores, bytes and counts."""

    name: str
    labels: dict[str, str]
    allocatable: dict[str, int]
    requested: dict[str, int]


def nodes_of(state: State) -> tuple[NodeUsage, ...]:
    """Return the nodes, by name."""
    _require_state(state)
    return tuple(_usage_of(state, name) for name in state.nodes.names())


def _usage_of(state: State, name: str) -> NodeUsage:
    facts = state.nodes.facts(name)
    allocatable = {resource: int(amount) for resource, amount in facts.allocatable.items()}
    return NodeUsage(name, dict(facts.labels), allocatable, state.nodes.used(name))


def queue_of(state: State, now: int | None = None) -> tuple[QueuedEntity, ...]:
    """Return the waiting groups and single Pods, by queue state, in the order in which they are tried.

    `now` is in microseconds since 1970. By default, it is the time of the State's last event.
    """
    _require_state(state)
    return list_queue(state, state.at if now is None else now).waiters


def quorum_of(state: State, group: str) -> GroupQuorum:
    """Return the quorum of `group`, such as `PodGroup/default/train` or `default/train`. Raises NotFound."""
    _require_state(state)
    return read_quorum(state, _find_group(state, group))


def _require_state(value: object) -> None:
    if not isinstance(value, State):
        raise TypeError(f"expected a State, such as `cluster.state`, but got a {type(value).__name__}")


def _find_group(state: State, name: str) -> Group:
    for kind in (POD_GROUP, COMPOSITE):
        if (group := state.groups_of_kind(kind).get(name.removeprefix(f"{kind}/"))) is not None:
            return group
    subjects = {each.name: each.subject for each in (*state.composites.values(), *state.groups.values())}
    message = f'group "{name}" not found at position {state.position}'
    if nearest := nearest_name(name.rpartition("/")[2], subjects):
        raise NotFound(f'{message}; did you mean "{subjects[nearest]}"?')
    raise NotFound(f"{message}; name a PodGroup or CompositePodGroup as NAMESPACE/NAME")
