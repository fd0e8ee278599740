"""How events change the part of a State that belongs to the policy `gpu`."""

from collections.abc import Callable
from typing import Any, TypeAlias

from ganger.domain.log import events as ev
from ganger.domain.state.gpu.holds import drop_ended_holds, record_hold
from ganger.domain.state.gpu.vacancies import note_all_vacancies, reduce_noting_vacancies
from ganger.domain.state.state import State

Reducer: TypeAlias = Callable[[State, Any, int, int], None]
"""Called with State, payload, position and time."""


def reduce_under_policy(reduce: Reducer, state: State, payload: ev.Payload, position: int, at: int) -> None:
    """Call `reduce` for `payload`, and record what the event means to the policy."""
    reduce_noting_vacancies(reduce, state, payload, position, at)
    if state.gpu.holds:
        drop_ended_holds(state.gpu.holds, state.queue)


def nodes_held(state: State, held: ev.NodesHeld, _: int, at: int) -> None:
    record_hold(state.gpu.holds, state.queue, held, at)


def begin_anew(state: State, at: int) -> None:
    """Bring the part up to date after the policy or the scheduler names have changed."""
    part = state.gpu
    part.in_use = {}
    for pod in state.pods.values():
        if pod.node is not None and not pod.terminal:
            part.count(pod.node, pod, 1, state.gpus_of)
    note_all_vacancies(state, at)
    drop_ended_holds(part.holds, state.queue)
