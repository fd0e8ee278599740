"""Decides in the recorder's turn, and gives the carriers theirs."""

from ganger.live.scheduling.binder import Binder
from ganger.live.scheduling.carrier import Carrier
from ganger.live.scheduling.claims.claim_carrier import ClaimCarrier
from ganger.live.scheduling.evictor import Evictor


def carriers() -> list[Carrier]:
    """New carriers, in the order of their turns."""
    claims = ClaimCarrier()
    return [
        # Evictions and bindings come before status and Events.
        Evictor(),
        Binder(claims.prepare),
    ]
