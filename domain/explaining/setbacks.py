"""The words for what has gone wrong under the policy `gpu`, for the history and for Kubernetes Events."""

from ganger.domain.kube.times import rfc3339
from ganger.domain.log import events as ev


def setback_told(setback: ev.Setback) -> str:
    """A phrase that follows the name of the Pod or the gang. It names no other job."""
    match setback:
        case ev.PodStuck(node=node):
            why = "the node is unreachable" if setback.unreachable else "it has outlasted its grace period"
            return f"is stuck in Terminating on {node}: {why}; ganger no longer waits for its resources"
        case ev.NodeRefused(node=node, reason=reason):
            what = f"was rejected by the kubelet of {node} ({reason})"
            what = f"may not be bound to {node}" if reason == ev.BINDING_REFUSED else what
            return f"{what}; its job now avoids that node and tries other nodes first"
        case ev.PreemptionPaused(until=until):
            what = "has lost the capacity that its victims freed"
            return f"{what}; its preemption is paused until {rfc3339(until)}"
        case ev.HoldPaused(until=until):
            what = "keeps losing its reserved nodes to higher priorities"
            return f"{what}; it reserves no nodes until {rfc3339(until)}"
