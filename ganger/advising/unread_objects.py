"""Signs that an observed cluster has objects which its log does not have.

A dump can leave some out, and a recording or an audit log can begin after they were created.

A list from kubectl may be incomplete, so a claim counts as missing only if ganger has read an older claim
of that namespace. If the scheduler also says `not found`, any claim of that namespace is enough.
"""

from collections.abc import Iterable, Iterator
from typing import Final, NamedTuple

from ganger.domain.events import NodeAdded, NotUnderstood, PodAdded
from ganger.domain.kube.kinds import NODE, POD
from ganger.domain.kube.wording import by_count, count_noun, first_few
from ganger.domain.state.state import State
from ganger.interpreting.workloads.controllers.scale_up import autoscaler_of
from ganger.interpreting.workloads.read_kinds.autoscaler_status import autoscaler_status
from ganger.interpreting.workloads.read_kinds.node_pools import NODE_POOL
from ganger.interpreting.workloads.read_scope import (
    _has_listed_from_server,
    has_listed_all,
    is_listing_forbidden,
    is_snapshot_without_history,
    readable_namespaces,
    scope_of,
)
from ganger.worker.cluster_view import ClusterView

NO_PODS_MESSAGE: Final = "no Pod was read: either there is none, or they were left out"
_SAVE_NODES: Final = "Save them with `kubectl get nodes -o yaml` and give that file, too"


class UnreadNodes(NamedTuple):
    """A message about Nodes that are missing from ganger's input, and whether all Nodes are missing."""

    text: str
    all_of_them: bool


def find_unread_nodes(cluster: ClusterView, state: State) -> UnreadNodes | None:
    """Describe the Nodes that are missing from ganger's input; None if there is no sign of any.

    A snapshot is assumed to have all Nodes or none: if one of its Pods names another Node, that Node was
    deleted.
    """
    if not state.node_records and not any(
        cluster.log.events_of_type(NodeAdded.__name__, until=state.position, limit=1)
    ):
        is_complete = (
            has_listed_all(state, NODE) or state.read_objects.get(NODE_POOL.name) or _reports_no_node(state)
        )
        if is_complete and not any(state.bound_pods()) and autoscaler_of(state):
            return None  # it is scaled to zero
        advice = "" if is_listing_forbidden(state, NODE) else f". {_SAVE_NODES}"
        return UnreadNodes(f"no Node was read{advice}", all_of_them=True)
    if is_snapshot_without_history(state):
        return None
    names = sorted(_unread_nodes_with_pods(cluster, state))
    if not names:
        return None
    were = by_count(len(names), "was", "were")
    text = (
        f"Pods run on {count_noun(len(names), 'Node')} that "
        f"{were} not read ({first_few(names)}). {_SAVE_NODES}"
    )
    return UnreadNodes(text, all_of_them=False)


def _reports_no_node(state: State) -> bool:
    """Whether Cluster Autoscaler says that all its groups are empty."""
    groups = status.groups if (status := autoscaler_status(state)) else ()
    return bool(groups) and not any(each.registered for each in groups)


def is_pod_list_trustworthy(cluster: ClusterView, state: State) -> bool:
    """Return whether ganger read the Pods, so that a Pod that it does not know really does not exist.

    A dump file counts only if it contains at least one Pod.
    """
    if state.observed is None or state.pods or readable_namespaces(state):
        return True
    is_refused = is_listing_forbidden(state, POD) or scope_of(state).unknown
    is_listed = _has_listed_from_server(state) and not is_refused
    return is_listed or any(cluster.log.events_of_type(PodAdded.__name__, until=state.position, limit=1))


def was_ever_in_log(cluster: ClusterView, state: State, subject: str) -> bool:
    """Return whether a Node or group was ever recorded in the log, not merely mentioned by its Pods."""
    kind = subject.partition("/")[0]
    own = f"{kind}Added", f"{kind}Deleted"  # the first may be pruned
    return any(event.type in own for event in cluster.log.history(subject, until=state.position))


def deleted_nodes_with_pods(cluster: ClusterView, state: State) -> set[str]:
    """The names of Nodes that Pods are on, and that are known to exist no longer.

    Absence from a user's dump file is no proof, since the dump may be filtered by label.
    """
    missing = _missing_nodes_with_pods(state)
    if not state.node_records:
        return {name for name in missing if was_ever_in_log(cluster, state, f"{NODE.name}/{name}")}
    if is_snapshot_without_history(state) and _has_listed_from_server(state):
        return {name for name in missing if not _unparsable_nodes(cluster, state, [name])}
    return missing.difference(_unread_nodes_with_pods(cluster, state))


def _missing_nodes_with_pods(state: State) -> set[str]:
    return {str(pod.node) for pod in state.bound_pods()} - state.node_records.keys()


def _unparsable_nodes(cluster: ClusterView, state: State, nodes: Iterable[str]) -> set[str]:
    subjects = sorted(f"{NotUnderstood.__name__}/{node}" for node in nodes)
    events = cluster.log.events_with_their_subject(subjects, until=state.position)
    return {subject.partition("/")[2] for subject, _ in events}


def _unread_nodes_with_pods(cluster: ClusterView, state: State) -> Iterator[str]:
    """The names of Nodes that Pods run on, and that the log has never had.

    A Pod can name a Node that does not exist. So if all Nodes were listed, only those that could not be
    parsed count.
    """
    missing = set(_missing_nodes_with_pods(state))
    if missing and (NODE.name, "") in state.listed:
        missing = _unparsable_nodes(cluster, state, missing)
    for name in missing:
        if not was_ever_in_log(cluster, state, f"{NODE.name}/{name}"):
            yield name
