"""Several lists as one moment of a cluster."""

from collections.abc import Sequence

from ganger.domain.workloads.needed_kinds import turn_of
from ganger.sources.reading.files import BadSource, Moment, Source
from ganger.sources.reading.same_cluster import check_same_cluster


def one_moment(lists: Sequence[Source]) -> list[Moment]:
    """The objects of `lists`, each once, and groups before the Pods that name them.

    Of two copies the one with the higher resourceVersion counts, else the later one. Raises BadSource if
    there are no objects, or if they are of several clusters.
    """
    moments = [moment for source in lists for moment in source.moments]
    if not moments:
        raise BadSource(lists[0].if_empty)
    check_same_cluster(moments)
    newest: dict[tuple[str, str, str | int], Moment] = {}
    for number, moment in enumerate(moments):
        identity = moment.seen.api_group, moment.seen.kind, moment.key or number
        other = newest.get(identity)
        if other is None or not 0 < moment.version < other.version:
            newest[identity] = moment
    return sorted(newest.values(), key=lambda moment: turn_of(moment.seen.api_group, moment.seen.kind))
