"""The words for what has gone wrong under the policy `gpu`, in the history, in Events and in conditions."""

import re
from collections.abc import Callable

from ganger.domain.kube.messages import preemption_in_vain, preemption_paused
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
            said = f". The API server said: {setback.message.rstrip('.')}" if setback.message else ""
            return f"{what}; its job now avoids that node and tries other nodes first{said}"
        case ev.PreemptionPaused(until=until):
            return _pause_told(rfc3339(until))
        case ev.HoldPaused(until=until):
            what = "keeps losing its reserved nodes to higher priorities"
            return f"{what}; it reserves no nodes until {rfc3339(until)}"


def end_of_pause(message: str) -> str | None:
    """The time until which `message`, of a Pod or an attempt, says that the preemption is paused."""
    return _argument_in(message, preemption_paused)


def end_of_pause_in_event(message: str) -> str | None:
    """As `end_of_pause`, for the message of the Event PreemptionPaused."""
    return _argument_in(message, lambda until: f"{_pause_told(until)}.")


def _pause_told(until: str) -> str:
    return f"has lost the capacity that its victims freed; its preemption is paused until {until}"


def refusal_of_binding(message: str) -> str | None:
    """Why the binding would fail, if `message` gives that as the reason to preempt nothing."""
    return _argument_in(message, preemption_in_vain)


def _argument_in(message: str, text: Callable[[str], str]) -> str | None:
    """The argument with which `text` was made, if `message` contains that text."""
    before, after = map(re.escape, text("\0").split("\0"))
    found = re.search(rf"{before}(.+?){after}(?!\w)", message)
    return None if found is None else found[1]
