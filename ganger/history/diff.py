"""The differences between two points in time of a cluster."""

from ganger.domain.describing.difference import StateDifference, diff_states
from ganger.history.times.moments import Moment
from ganger.history.times.present import present_time
from ganger.worker.cluster import Cluster


def diff_cluster_between(cluster: Cluster, since: Moment, until: Moment | None = None) -> StateDifference:
    """Compare the cluster's state at two times (`until` None: now). Raises Expired for a future time."""
    before = cluster.state_at(since.position)
    if until is not None:
        after, now = cluster.state_at(until.position), until.now
        return diff_states(before, after, then=since.now, now=now, manifests_at=cluster.manifests_at)
    with cluster.lock:
        cluster.refresh()
        now = present_time(cluster)
        return diff_states(before, cluster.state, then=since.now, now=now, manifests_at=cluster.manifests_at)
