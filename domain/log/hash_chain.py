"""The hash chain of the log: the hash of each event is computed from its line and from the hash before it."""

import hashlib

GENESIS = bytes(32)
"""Stands for the hash before the first event."""


def chained_hash(previous: bytes, line: bytes) -> bytes:
    """The hash of the event with this `line`, 32 bytes."""
    return hashlib.sha256(previous + line).digest()
