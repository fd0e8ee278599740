"""Says up to where the periods of a log are final, however the log goes on.

Final are a period's `position`, `since` and `activity`, the code and the outlook of its cause, and the ending
of a job. Its `until`, rejections, blockers, victims and doubt grow while it lasts.
"""

from typing import Final

from ganger.audit.periods.sweep import BURST_US
from ganger.history.history import MAX_PAUSE_US
from ganger.history.times.moments import Moment
from ganger.store.log import EventLog

LOOK_AHEAD_US: Final = BURST_US + MAX_PAUSE_US
"""For so long, later events can change the beginning of a period: its burst, and the start of its Pods."""


def final_moment(log: EventLog, now: int) -> Moment:
    """Return the moment up to which periods are final, if the log has all events before the time `now`.

    A period is final if neither its position nor its time is after that moment. Time alone can begin one,
    which then has the position of the last event before it. So further periods can follow at that position.
    """
    settled = now - LOOK_AHEAD_US - 1
    return Moment(log.position_at(settled), settled)
