"""Writes the texts about failures under the policy `gpu`, for history, Events and conditions."""

from ganger.domain import events as ev
from ganger.domain.kube.times import rfc3339


def describe_rejection_or_pause(setback: ev.Setback) -> str:
    """Describe a stuck Pod, a rejected Pod, or a pause of a job's preemption or node reservation.

    The text follows the object's name, as in "is stuck in Terminating on ...". It never names another job.
    """
    match setback:
        case ev.PodStuck(node=node):
            why = "the node is unreachable" if setback.unreachable else "it has outlasted its grace period"
            return f"is stuck in Terminating on {node}: {why}; ganger no longer waits for its resources"
        case ev.NodeRefused(node=node, reason=reason):
            what = f"was rejected by the kubelet of {node} ({reason})"
            what = f"may not be bound to {node}" if reason == ev.BINDING_REFUSED else what
            said = f". The API server said: {setback.message.rstrip('.')}" if setback.message else ""
            return f"{what}; its job now avoids that node and tries other nodes first{said}"
        case ev.PreemptionPaused(until=until):
            what = "has lost the capacity that its victims freed"
            return f"{what}; its preemption is paused until {rfc3339(until)}"
        case ev.HoldPaused(until=until):
            what = "keeps losing its reserved nodes to higher priorities"
            return f"{what}; it reserves no nodes until {rfc3339(until)}"
