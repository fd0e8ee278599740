"""Signs that an observed cluster has objects which its log does not have.

A dump can leave some out, and a recording or an audit log can begin after they were created.
"""

from collections.abc import Iterator
from typing import Final, NamedTuple

from ganger.domain.kube.kinds import NODE, POD
from ganger.domain.kube.wording import by_count, count_noun, first_few
from ganger.domain.log.events import NodeAdded, NotUnderstood, PodAdded
from ganger.domain.state.state import State
from ganger.domain.workloads.read_scope import (
    _has_listed_from_server,
    is_listing_forbidden,
    is_snapshot_without_history,
    readable_namespaces,
)
from ganger.worker.cluster import Cluster

NO_PODS_MESSAGE: Final = "no Pod was read: either there is none, or they were left out"
_SAVE_NODES: Final = "Save them with `kubectl get nodes -o yaml` and give that file, too"


class UnreadNodes(NamedTuple):
    """A clause that names the Nodes that were not read, and whether those are all Nodes."""

    text: str
    all_of_them: bool


def find_unread_nodes(cluster: Cluster, state: State) -> UnreadNodes | None:
    """The Nodes that were not read; None if nothing shows that there are any.

    A list has all Nodes or none: a Pod in it that runs on another Node has outlived that one.
    """
    if not state.node_records and not any(
        cluster.log.events_of_type(NodeAdded.__name__, until=state.position, limit=1)
    ):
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


def is_pod_list_trustworthy(cluster: Cluster, state: State) -> bool:
    """Return whether Pods were read, so that a missing Pod does not exist. A file must contain one."""
    if state.observed is None or state.pods or readable_namespaces(state):
        return True
    is_refused = any(lack.startswith(f"{POD.resource} could not") for lack in state.observed.lacks)
    is_listed = _has_listed_from_server(state) and not is_refused
    return is_listed or any(cluster.log.events_of_type(PodAdded.__name__, until=state.position, limit=1))


def was_ever_in_log(cluster: Cluster, state: State, subject: str) -> bool:
    """Whether the log has ever had the Node or group `subject`, such as `Node/n1`, and not only its Pods."""
    kind = subject.partition("/")[0]
    own = f"{kind}Added", f"{kind}Deleted"  # the first may be pruned
    return any(event.type in own for event in cluster.log.history(subject, until=state.position))


def deleted_nodes_with_pods(cluster: Cluster, state: State) -> set[str]:
    """The names of Nodes that Pods are on, and that are known to exist no longer.

    A user's file is no proof: it may have only the Nodes with some label.
    """
    missing = _missing_nodes_with_pods(state)
    if not state.node_records:
        return {name for name in missing if was_ever_in_log(cluster, state, f"{NODE.name}/{name}")}
    if is_snapshot_without_history(state) and _has_listed_from_server(state):
        return {name for name in missing if not _is_node_unparsable(cluster, state, name)}
    return missing.difference(_unread_nodes_with_pods(cluster, state))


def _missing_nodes_with_pods(state: State) -> set[str]:
    used = {pod.node for pod in state.pods.values() if pod.node is not None and not pod.terminal}
    return used - state.node_records.keys()


def _is_node_unparsable(cluster: Cluster, state: State, node: str) -> bool:
    return any(cluster.log.history(f"{NotUnderstood.__name__}/{node}", until=state.position))


def _unread_nodes_with_pods(cluster: Cluster, state: State) -> Iterator[str]:
    """The names of Nodes that Pods run on, and that the log has never had.

    A Pod can name a Node that does not exist. So after a list of all Nodes, only unreadable ones count.
    """
    is_listed = (NODE.name, "") in state.listed
    for name in _missing_nodes_with_pods(state):
        if is_listed and not _is_node_unparsable(cluster, state, name):
            continue
        if not was_ever_in_log(cluster, state, f"{NODE.name}/{name}"):
            yield name
