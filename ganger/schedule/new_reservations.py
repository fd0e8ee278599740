"""Finds the reservations that have begun, and writes the notes of their Events NodesHeld and RoomKept.

Some reservations have no event in the log. So each turn looks at all reservations, which is cheap while
nothing changes. The notes name no node and no other job.
"""

from collections.abc import Iterator, Sequence

from ganger.domain.describing.kube_events import What
from ganger.domain.kube.times import rfc3339
from ganger.domain.scheduling.gpu.reservation import Purpose, Reservation
from ganger.domain.scheduling.gpu.reservations import reservations
from ganger.domain.state.gpu.services import replicas_of
from ganger.domain.state.objects import Pod
from ganger.domain.state.state import State

_HELD, _KEPT = What("NodesHeld", "Normal", "Scheduling"), What("RoomKept", "Normal", "Scheduling")


class NewReservations:
    """A reservation is not new if it moves, nor if it comes back for the same wait."""

    def __init__(self) -> None:
        self._last: Sequence[Reservation] = ()
        self._since_us: dict[tuple[str, Purpose], int] = {}

    def notes(self, state: State, now: int) -> Iterator[tuple[Pod, What, str]]:
        """The Events for the reservations that have begun since the last call."""
        found = reservations(state, now)
        if found is self._last:
            return
        lasting, before = {(each.entity, each.purpose) for each in self._last}, self._since_us
        self._last = found
        self._since_us = {name: since for name, since in before.items() if name[0] in state.queue.entities}
        for each in found:
            name = each.entity, each.purpose
            self._since_us[name] = each.since_us
            if name not in lasting and before.get(name) != each.since_us:
                what, note = _event_for(state, each)
                yield from ((pod, what, note) for pod in _pods_of(state, each.entity))


def _event_for(state: State, reservation: Reservation) -> tuple[What, str]:
    count = len(reservation.nodes)
    nodes = "1 node" if count == 1 else f"{count} nodes"
    if reservation.purpose is Purpose.LONG_WAIT:
        return _HELD, (
            f"Reserving {nodes} for this job, which has waited since {rfc3339(reservation.since_us)}. "
            "Other jobs of its priority or less cannot take the capacity that it needs there, "
            "unless their deadline comes before that capacity is expected to be free."
        )
    is_lost = reservation.purpose is Purpose.LOST_MEMBER
    whom = "the gang to replace what it has lost" if is_lost else "the Pods that follow their leader"
    if reservation.entity in state.gpu.lost_replicas:
        kind, _, name = reservation.entity.split("/")
        whom = f"the next Pod of {kind} {name}"
    until = "" if reservation.until_us is None else f", until {rfc3339(reservation.until_us)}"
    return _KEPT, f"Reserving capacity on {nodes} for {whom}{until}."


def _pods_of(state: State, name: str) -> list[Pod]:
    if (
        name in state.gpu.lost_replicas
    ):  # one Pod is enough: a rollout would repeat the Event for each replica
        bound, pending = replicas_of(state, name)
        return [state.pods[key] for key in sorted(pending or bound)[:1]]
    kind, _, key = name.partition("/")
    entity = state.queue.entities.get(name)
    pods = [
        *(() if entity is None else state.pending_of(entity)),
        *(() if kind == "Pod" else state.bound_below(kind, key)),
    ]
    return [pod for pod in pods if pod.deletion is None and pod.spec.scheduler in state.schedules]
