"""The "now" of a question: the time until which an answer counts, unless the user names another time.

It is the time of the cluster's clock, but a record knows nothing of the time after its recorder stopped.
And a simulation runs in a time of its own: once it is over, its jobs have not waited until today. If such a
log goes on after all, the clock counts again, also for the time between.

Typed ages such as `2h` count from `clock_time`. Writers and the metrics use the clock itself.
"""

from typing import Final

from ganger.domain.events import CLUSTER, NotWatched
from ganger.domain.events.upcasters import EVENT_READER
from ganger.domain.kube.times import SECOND, rfc3339
from ganger.store.log_reader import LogReader
from ganger.store.skipped_damage import skipping_damage
from ganger.worker.clocks import SystemClock
from ganger.worker.cluster_view import ClusterView

OVERDUE_US: Final = 30 * SECOND
"""The time without a commit after which a recorder counts as down: three heartbeats."""

_SIMULATION_REST_US: Final = 86_400 * SECOND
"""A simulation that has had no event for so long is taken to be over."""


def present_time(cluster: ClusterView, since: int | None = None) -> int:
    """Return the "now" of a question, in microseconds. Read it once for a request, and pass it on.

    A period `since` a time after all that is known ends at the clock's time.
    """
    if cluster.state.observed is None:
        present = simulation_end_time(cluster) or cluster.clock.now()
    else:
        present = recorder_stop_time(cluster) or clock_time(cluster)
    return cluster.clock.now() if since is not None and since > present else present


def clock_time(cluster: ClusterView) -> int:
    """Return the time of the cluster's clock (µs). The clock of an imported record stands at its end."""
    # The clock of a file already stands at its end.
    if isinstance(cluster.clock, SystemClock) and is_imported_record(cluster):
        return cluster.log.head().at
    return cluster.clock.now()


def simulation_end_time(cluster: ClusterView) -> int | None:
    """Return the time of the last event of a simulation that is over; None for any other log."""
    rests_since = cluster.clock.now() - _SIMULATION_REST_US
    if cluster.state.observed is not None or cluster.state.at >= rests_since:
        return None
    head = cluster.log.head()  # another process may have gone on with it
    return head.at if head.position and head.at < rests_since else None


def is_imported_record(cluster: ClusterView) -> bool:
    return cluster.state.observed is not None and cluster.log.last_recorder_commit_time() is None


def recorder_stop_time(cluster: ClusterView) -> int | None:
    """Return when the cluster's recorder stopped; None if it runs, or if the cluster never had a recorder."""
    heartbeat = cluster.log.last_recorder_commit_time()
    if heartbeat is None:
        return None
    head = cluster.log.head()
    last_write = max(head.at, heartbeat)
    is_overdue = last_write + OVERDUE_US <= cluster.clock.now()
    if is_overdue or _has_logged_stop(cluster.log, head.position):
        return last_write
    return None


def stopped_recorder_notes(cluster: ClusterView, until: int) -> list[str]:
    """Return a sentence if the recorder had stopped by the end of a period."""
    stopped = recorder_stop_time(cluster)
    if stopped is None or until < stopped:
        return []
    return [f"Nothing has been recorded since {rfc3339(stopped)}."]


def _has_logged_stop(log: LogReader, last_position: int) -> bool:
    """Return True if the last event is that of a recorder's shutdown."""
    with skipping_damage():
        last = list(log.history(CLUSTER, after=last_position - 1, until=last_position))
    if not last:
        return False
    fact = EVENT_READER.decode_event(last[0].type, last[0].line).payload
    return isinstance(fact, NotWatched) and fact.cause == "stopped" and fact.until is None
