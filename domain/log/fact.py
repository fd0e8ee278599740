"""The base of all events and their parts."""

import msgspec


class Fact(msgspec.Struct, frozen=True, omit_defaults=True, rename="camel", gc=False):
    """Base of all payloads. A field at its default is left out of the bytes."""
