"""Pauses the preemption of a gang that has lost the capacity which its victims freed.

Otherwise it would evict the replacements of its victims, or the Pods of another scheduler, again and again.

The gang keeps its nominated nodes for three pauses. After a pause, the nodes that another scheduler has
refilled are its last choice.
"""

from typing import Final

from ganger.domain.events.decision_events import PreemptionAnswer
from ganger.domain.kube import messages as texts
from ganger.domain.kube.times import SECOND, rfc3339
from ganger.domain.objects import Pod
from ganger.domain.queue.queue import Entity
from ganger.domain.scheduling.policy import PreemptionResult
from ganger.domain.state.gpu.pauses import exponential_backoff, preemption_pause
from ganger.domain.state.gpu.policy_state import Pause
from ganger.domain.state.gpu.stuck_pods import is_being_deleted
from ganger.domain.state.state import State

_FIRST_PAUSE_US: Final = 60 * SECOND
_LONGEST_PAUSE_US: Final = 24 * 3600 * SECOND
_PAUSES_WITH_NOMINATIONS: Final = 3
"""A gang that has lost one node of many should not lose the others too. Later they would be idle too long."""


def apply_preemption_pause(
    state: State, entity: Entity, answer: PreemptionResult, now: int
) -> PreemptionResult:
    """Return the preemption result, or a "paused" result if the job would evict Pods again too soon."""
    pause = preemption_pause(state, entity)
    if pause is None or all(_is_ending_anyway(state, pod, pause) for pod in answer.victims):
        return answer
    if (until := pause_end(pause, now)) is None:
        return answer
    times = pause.times if now < pause.until_us else pause.times + 1
    return PreemptionResult(
        texts.preemption_paused_text(rfc3339(until)),
        PreemptionAnswer.PAUSED,
        nominations=None if times <= _PAUSES_WITH_NOMINATIONS else {},
        pauses_until=until if pause.victims else None,
    )


def pause_end(pause: Pause, now: int) -> int | None:
    """Return until when a job must pause if it wants to evict `now`; None if it may evict."""
    if now < pause.until_us:
        return pause.until_us
    if pause.victims:
        return now + min(exponential_backoff(_FIRST_PAUSE_US, pause.times), _LONGEST_PAUSE_US)
    return None


def _is_ending_anyway(state: State, victim: Pod, pause: Pause) -> bool:
    """Whether a victim is already being deleted, or was already evicted by this preemptor.

    Another preemptor's victim does not count: it is spared if that preemptor loses its nomination.
    """
    return is_being_deleted(state, victim) or (victim.deletion is not None and victim.key in pause.victims)
