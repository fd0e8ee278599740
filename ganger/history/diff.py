"""The differences between two points in time of a cluster."""

from functools import partial

from msgspec.structs import replace

from ganger.domain.state.state import State
from ganger.history.gaps import damage_notes
from ganger.history.times.moments import Moment
from ganger.history.times.present import present_time
from ganger.interpreting.describing.difference import StateDifference, diff_states
from ganger.store.skipped_damage import left_out_if_unreadable, skipping_damage
from ganger.worker.cluster_view import ClusterView
from ganger.worker.object_views import compared_manifest_in


def diff_cluster_between(cluster: ClusterView, since: Moment, until: Moment | None = None) -> StateDifference:
    """Compare the cluster's state at two times (`until` None: now). Raises Expired for a future time."""
    before = cluster.state_at(since.position)
    if until is not None:
        after, now = cluster.state_at(until.position), until.now
        return _compare(cluster, before, after, then=since.now, now=now)
    with cluster.lock:
        cluster.refresh()
        return _compare(cluster, before, cluster.state, then=since.now, now=present_time(cluster))


@skipping_damage()
def _compare(cluster: ClusterView, before: State, after: State, *, then: int, now: int) -> StateDifference:
    """If a manifest is damaged, the changed objects get no descriptions."""
    with left_out_if_unreadable():
        manifests_at = partial(cluster.manifests_at, read=compared_manifest_in)
        return diff_states(before, after, then=then, now=now, manifests_at=manifests_at)
    return replace(diff_states(before, after, then=then, now=now), notes=damage_notes())
