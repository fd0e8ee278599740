"""Which entity preempted an object, from the log."""

from msgspec import UNSET

from ganger.domain.describing.figures import Eviction
from ganger.domain.kube.times import rfc3339_micro
from ganger.why.explaining.question import Question


def eviction_part(question: Question, *, whole: bool = True) -> Eviction | None:
    """Which entity preempted the object of the question; None if none did.

    For a group that runs on after an eviction (`whole` is False), this is about the Pod that was evicted
    last.
    """
    evicted = question.eviction
    if evicted is None:
        return None
    return Eviction(
        by=evicted.event.preemptor,
        attempt_position=evicted.attempt.position,
        position=evicted.position,
        time=rfc3339_micro(evicted.event.at),
        message=evicted.event.message,
        pod="" if whole or evicted.event.released else evicted.event.pod,
        released=evicted.event.released or UNSET,
    )
