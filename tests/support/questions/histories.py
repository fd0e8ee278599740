"""The history of an object in words, as `ganger history` gets it."""

from ganger.domain.kube.kinds import Kind
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.times import rfc3339_micro
from ganger.history.history import HistoryEntry
from ganger.questions.history_question import HistoryQuestion, read_entry_page
from ganger.worker.cluster import Cluster


def object_history(
    cluster: Cluster,
    kind: Kind,
    key: str,
    *,
    after: int = 0,
    limit: int | None = None,
    since: int | None = None,
    until: int | None = None,
) -> list[HistoryEntry]:
    """`since` and `until` are times in microseconds. Raises NotFound for an object that never existed."""
    first, last = (None if time is None else rfc3339_micro(time) for time in (since, until))
    question = HistoryQuestion(since=first, until=last, after=after, limit=limit)
    return list(read_entry_page(cluster, Ref.parse(f"{kind.name}/{key}"), question).items)
