"""What `ganger schedule` writes into conditions and Events, for a reader that does not have its store.

The writer is another process, of any release. So the patterns must go on matching when its wording changes.
"""

import re
from typing import Final

_PAUSE: Final = re.compile(r"paused until (\S+), since the capacity that earlier victims freed was lost\.")
_PAUSE_IN_EVENT: Final = re.compile(r"that its victims freed; its preemption is paused until (\S+)\.")
_UNREAD_CLAIMS: Final = re.compile(
    r"(ganger cannot evaluate the claims of this Pod: it has not read all [a-z0-9.-]*[a-z0-9])"
)
_FUTILE_PREEMPTION: Final = re.compile(r"not attempted, since the binding would fail: (.+?)\.(?!\w)")
"""Only the revisions 4 to 11 of the rules wrote this."""


def parse_preemption_pause_end(message: str) -> str | None:
    """Extract the end of a preemption pause from the message of a Pod; else None."""
    found = _PAUSE.search(message)
    return found[1] if found else None


def parse_pause_end_from_event(message: str) -> str | None:
    """Extract the end of the pause from the message of the Event PreemptionPaused; else None."""
    found = _PAUSE_IN_EVENT.search(message)
    return found[1] if found else None


def parse_claim_refusal(message: str) -> str | None:
    """Extract why `ganger schedule` can write a Pod's claims on no node from its message; else None."""
    found = _UNREAD_CLAIMS.search(message) or _FUTILE_PREEMPTION.search(message)
    return found[1] if found else None
