"""Reads advice from a log."""

from collections.abc import Iterator
from heapq import merge

from ganger.domain.events import ALL_ADVICE, Advised
from ganger.domain.events.upcasters import EVENT_READER
from ganger.store.chain import StoredEvent
from ganger.store.log_reader import ATTEMPT
from ganger.worker.cluster_view import ClusterView

ADVISED = Advised.__name__


def decode_advice(stored: StoredEvent) -> Advised:
    """Decode the payload of a stored `Advised` event."""
    advice = EVENT_READER.decode_event(stored.type, stored.line).payload
    assert isinstance(advice, Advised)
    return advice


def last_advice(
    cluster: ClusterView, entity: str, *, after: int = 0, until: int | None = None
) -> Advised | None:
    """The newest advice for `entity` between two positions."""
    events = cluster.log.history(entity, after=after, until=until, newest_first=True)
    return next((decode_advice(stored) for stored in events if stored.type == ADVISED), None)


def newest_decisions(cluster: ClusterView, *, after: int = 0, until: int | None) -> Iterator[StoredEvent]:
    """Yield ganger's scheduling attempts, plus its advice in an observed cluster, newest first."""
    attempts = cluster.log.events_of_type(ATTEMPT, after=after, until=until, newest_first=True)
    if not cluster.is_observed:
        return attempts
    advice = cluster.log.history(ALL_ADVICE, after=after, until=until, newest_first=True)
    return merge(attempts, advice, key=lambda each: -each.position)
