"""Sentences for Pods whose node is decided, but which wait for their volumes or devices."""

from collections.abc import Sequence

from ganger.domain.kube.times import rfc3339
from ganger.domain.kube.wording import so_many
from ganger.domain.state.objects import Group, Pod
from ganger.domain.state.pre_bind import not_ready, timeout_of
from ganger.domain.state.state import State


def assumed_below(state: State, group: Group) -> list[Pod]:
    """The members of `group`, and of the groups below it, which wait to be bound."""
    on_nodes = state.bound_below(group.kind, group.key) if state.assumed else ()
    return [pod for pod in on_nodes if pod.key in state.assumed]


def members_on_nodes(on_nodes: int, assumed: Sequence[Pod]) -> str:
    running = f"{so_many(on_nodes - len(assumed), 'member')} running"
    return f"{running}, {len(assumed)} decided but not bound" if assumed else running


def binding_note(state: State, pod: Pod) -> str:
    """What the assumed `pod` waits for, and how long. The text follows its name."""
    if pod.deletion is not None:
        return "will not be bound"
    found = not_ready(state, pod)
    if found is None:
        return "is ready to be bound"
    if found.waits_for is None:
        return f"cannot be bound: {found.error}"
    return f"waits for {found.waits_for}; the binding times out at {rfc3339(timeout_of(pod))}"
