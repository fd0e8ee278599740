"""Says up to where the periods of a log are final, however the log goes on.

Final are a period's `position`, `since` and `activity`, the code and the outlook of its cause, and the ending
of a job. Its `until`, rejections, blockers, victims and doubt grow while it lasts. If a job goes on after its
ending, that ending stays, as an idle period with the same position, time and `state`.
"""

from typing import Final

from ganger.audit.periods.recorded_lists import RecordedLists
from ganger.audit.periods.sweep import BURST_US
from ganger.history.history import MAX_PAUSE_US
from ganger.history.times.moments import Moment
from ganger.interpreting.workloads.lives.standings import HINDSIGHT_US
from ganger.store.log_reader import LogReader

LOOK_AHEAD_US: Final = 2 * BURST_US + max(MAX_PAUSE_US, HINDSIGHT_US)
"""For so long, later events can change the beginning of a period: its bursts, and a start or an ending."""


def final_moment(log: LogReader, now: int) -> Moment:
    """Return the moment up to which periods are final at the time `now`, which must have passed.

    A period is final if neither its position nor its time is after that moment. Time alone can begin one,
    which then has the position of the last event before it. So further periods can follow at that position.
    While a recorder reads a cluster for the first time, nothing of that read is final.
    """
    # An event gets its time while the log is locked. So only an open write can add one before `now`.
    if log.has_store and log.store.has_open_write(log.stream):
        now = min(now, log.head().at)
    settled = now - LOOK_AHEAD_US - 1
    if (reads_since := RecordedLists(log).start_at(now)) is not None:
        settled = min(settled, reads_since - 1)
    return Moment(log.position_at(settled), settled)
