"""Which part of a name's history belongs to one of the objects that have had this name."""

from bisect import bisect_right
from typing import NamedTuple

from ganger.domain.events import ObjectGone
from ganger.domain.kube.phrase import Ref
from ganger.history.excerpt import Excerpt
from ganger.worker.cluster_view import ClusterView


class NameSpan(NamedTuple):
    """The positions `after` an earlier object with the name, and `until` a later one, if there is any."""

    after: int = 0
    until: int | None = None


def span_of_name(cluster: ClusterView, ref: Ref, position: int | None) -> NameSpan:
    """Return the span of the object that had the name at `position`, or last had it; None is now."""
    excerpt = Excerpt(cluster, ref)
    if excerpt.kind is not None:
        deletions = (f"{excerpt.kind.name}Deleted", ObjectGone.__name__)
        if not any(each.type in deletions for each in cluster.log.history(ref.subject)):
            return NameSpan()
    later = [life.events[0].position for life in excerpt.object_lifetimes[1:]]
    index = len(later) if position is None else bisect_right(later, position)
    return NameSpan(later[index - 1] - 1 if index else 0, later[index] - 1 if index < len(later) else None)
