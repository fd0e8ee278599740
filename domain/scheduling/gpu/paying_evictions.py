"""An eviction must pay: a gang that has lost the capacity which its victims freed pauses its preemption.

Otherwise it would evict the replacements of its victims, or the Pods of another scheduler, again and again.
"""

from typing import Final

from ganger.domain.kube import messages as texts
from ganger.domain.kube.times import SECOND, rfc3339
from ganger.domain.log.preemption_answers import PreemptionAnswer
from ganger.domain.scheduling.preemption import PreemptionResult
from ganger.domain.state.gpu.pauses import doubled, preemption_pause
from ganger.domain.state.queue import Entity
from ganger.domain.state.state import State

_FIRST_PAUSE_US: Final = 60 * SECOND
_LONGEST_PAUSE_US: Final = 24 * 3600 * SECOND
_PAUSES_WITH_NOMINATIONS: Final = 3
"""A gang that has lost one node of many should not lose the others too. Later they would be idle too long."""


def unless_paused(state: State, entity: Entity, answer: PreemptionResult, now: int) -> PreemptionResult:
    """`answer`, or a pause in its place if it would evict Pods for `entity` too soon again."""
    pause = preemption_pause(state, entity)
    if pause is None or all(pod.deletion is not None for pod in answer.victims):
        return answer
    if now < pause.until_us:
        times, until = pause.times, pause.until_us
    elif pause.victims:
        times, until = pause.times + 1, now + min(doubled(_FIRST_PAUSE_US, pause.times), _LONGEST_PAUSE_US)
    else:
        return answer
    return PreemptionResult(
        texts.preemption_paused(rfc3339(until)),
        PreemptionAnswer.PAUSED,
        nominations=None if times <= _PAUSES_WITH_NOMINATIONS else {},
        pauses_until=until if pause.victims else None,
    )
