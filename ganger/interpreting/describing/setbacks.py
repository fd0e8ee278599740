"""Writes and parses the texts about failures under the policy `gpu`, for history, Events and conditions."""

import re
from collections.abc import Callable

from ganger.domain import events as ev
from ganger.domain.kube.messages import futile_preemption_text, preemption_paused_text, unread_claims_text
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
            return _describe_preemption_pause(rfc3339(until))
        case ev.HoldPaused(until=until):
            what = "keeps losing its reserved nodes to higher priorities"
            return f"{what}; it reserves no nodes until {rfc3339(until)}"


def parse_preemption_pause_end(message: str) -> str | None:
    """Extract the end of a preemption pause from the message of a Pod or an attempt; else None."""
    return _extract_placeholder_value(message, preemption_paused_text)


def parse_pause_end_from_event(message: str) -> str | None:
    """Extract the end of the pause from the message of the Event PreemptionPaused; else None."""
    return _extract_placeholder_value(message, lambda until: f"{_describe_preemption_pause(until)}.")


def _describe_preemption_pause(until: str) -> str:
    return f"has lost the capacity that its victims freed; its preemption is paused until {until}"


def parse_claim_refusal(message: str) -> str | None:
    """Extract why `ganger schedule` can write a Pod's claims on no node from its message; else None."""
    if unread := re.search(rf"{re.escape(unread_claims_text(''))}[a-z0-9.-]*[a-z0-9]", message):
        return unread[0]
    return _extract_placeholder_value(message, futile_preemption_text)


def _extract_placeholder_value(message: str, text: Callable[[str], str]) -> str | None:
    """Return the argument with which the formatter `text` produced a part of `message`; else None."""
    before, after = map(re.escape, text("\0").split("\0"))
    found = re.search(rf"{before}(.+?){after}(?!\w)", message)
    return None if found is None else found[1]
