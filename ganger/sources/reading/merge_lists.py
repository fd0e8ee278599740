"""Several lists of one cluster: as one moment, or as what happened between them."""

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from ganger.domain.workloads.needed_kinds import kind_read_order
from ganger.sources.reading.files import BadSource, ObservationSource, TimedObservation
from ganger.sources.reading.same_cluster import check_same_cluster, parse_name_uid_and_node
from ganger.sources.saved.mapped_text import iter_releasing_mapped_pages


def merge_object_lists(lists: Sequence[ObservationSource]) -> list[TimedObservation]:
    """Return the objects of `lists`, each once, and groups before the Pods that name them.

    Of two copies the one with the higher resourceVersion counts, else the later one. Raises BadSource if
    there are no objects, or if they are of several clusters.
    """
    moments = [moment for source in lists for moment in source.moments]
    if not moments:
        raise BadSource(lists[0].if_empty)
    check_same_cluster(moments)
    newest: dict[tuple[str, str, str | int], TimedObservation] = {}
    for number, moment in enumerate(moments):
        identity = moment.seen.api_group, moment.seen.kind, moment.key or number
        other = newest.get(identity)
        if other is None or not 0 < moment.version < other.version:
            newest[identity] = moment
    return sorted(
        newest.values(), key=lambda moment: kind_read_order(moment.seen.api_group, moment.seen.kind)
    )


# Two lists of one cluster, as what happened between them.


class ListDiff(NamedTuple):
    """Two snapshots of a cluster as one stream: the first snapshot, then the changes up to the second.

    `before` and `after` are the snapshots' times in microseconds. The changes are dated after `before`, even
    if the second snapshot is older.
    """

    source: ObservationSource
    before: int
    after: int


def diff_object_lists(first: Sequence[ObservationSource], second: Sequence[ObservationSource]) -> ListDiff:
    """Turn two saved states of a cluster into the first one and the changes that lead to the second.

    Raises BadSource if they are of different clusters.
    """
    old, new = merge_object_lists(first), merge_object_lists(second)
    check_same_cluster((*old, *new))
    before, after = (max((moment.at for moment in moments), default=0) for moments in (old, new))
    later = max(after, before + 1)
    remaining = {_object_identity(moment) for moment in iter_releasing_mapped_pages(new)}
    gone = [
        moment
        for moment in iter_releasing_mapped_pages(reversed(old))
        if _object_identity(moment) not in remaining
    ]

    def timed_changes() -> Iterator[TimedObservation]:
        for moment in old:
            yield TimedObservation(before, moment.seen, moment.place)
        for moment in gone:
            yield TimedObservation(later, replace(moment.seen, change="DELETED"), moment.place)
        for moment in new:
            yield TimedObservation(later, moment.seen, moment.place)

    lacks = tuple(dict.fromkeys(lack for source in (*first, *second) for lack in source.lacks))
    return ListDiff(
        ObservationSource("watch", timed_changes(), lacks, minor=max(source.minor for source in second)),
        before,
        after,
    )


def _object_identity(moment: TimedObservation) -> tuple[str, str, str | None, str]:
    metadata = parse_name_uid_and_node(moment.seen.object).metadata
    return moment.seen.api_group, moment.seen.kind, metadata.namespace, metadata.name
