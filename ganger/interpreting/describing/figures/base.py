"""The base class of all parts of an explanation."""

import msgspec

from ganger.domain.answers import JsonFields


class ExplanationPart(JsonFields, msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """Base of all parts of an explanation."""
