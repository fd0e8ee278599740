"""Timeouts: what the policy `gpu` concludes from the time alone, and logs without an attempt.

Whoever decides appends `timeout_events` first. So the history shows them, and the other rules need no timer
for them.
"""

from ganger.domain.events import PodNominated, PodStuck
from ganger.domain.state.gpu.idle_nominations import expired_nomination_events, next_nomination_expiry
from ganger.domain.state.gpu.stuck_pods import new_stuck_events, next_stuck_time
from ganger.domain.state.state import State


def timeout_events(state: State, now: int) -> list[PodStuck | PodNominated]:
    """Return the events for the Pods that are newly stuck, and for the nominations that have expired."""
    return [*new_stuck_events(state, now), *expired_nomination_events(state, now)]


def next_timeout(state: State) -> int | None:
    """Return when `timeout_events` will next have an event; None: never. The time can be in the past."""
    times = next_stuck_time(state), next_nomination_expiry(state)
    return min((at for at in times if at is not None), default=None)
