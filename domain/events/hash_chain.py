"""The hash chain of the log: the hash of each event is computed from its line and from the hash before it."""

import hashlib

GENESIS = bytes(32)
"""The placeholder for the hash before the first event."""


def chained_hash(previous: bytes, line: bytes) -> bytes:
    return hashlib.sha256(previous + line).digest()
