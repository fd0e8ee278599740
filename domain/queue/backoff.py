"""Backoff: the pause after a refused attempt.

Source: kube-scheduler 1.37, scheduling queue.
"""

from math import isqrt

from ganger.domain.kube.times import SECOND


def backoff_us(count: int, pods: int, *, initial: int, longest: int) -> int:
    """Return the backoff of an entity with `pods` queued Pods after `count` failures in a row.

    Doubles from `initial` up to `longest` × sqrt(pods), in whole microseconds.
    """
    cap = longest
    if pods > 1:
        cap = isqrt(longest * longest * pods)  # in integers, so that every machine gets the same result
    if count > cap.bit_length():
        return cap  # `count` has no limit, and further doublings would only build a huge number
    return min(initial << (count - 1), cap)


def backoff_end_time(timestamp: int, backoff: int) -> int:
    """Return the first whole second after the backoff ends, since the queue is checked once a second."""
    return ((timestamp + backoff) // SECOND + 1) * SECOND
