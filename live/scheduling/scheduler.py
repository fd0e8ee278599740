"""Decides in the recorder's turn, and gives the carriers theirs."""

from ganger.live.scheduling.carrier import Carrier


def carriers() -> list[Carrier]:
    """New carriers, in the order of their turns."""
    return [
        # Evictions and bindings come before status and Events.
    ]
