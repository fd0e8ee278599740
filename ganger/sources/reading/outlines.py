"""The few fields that tell an observed object from others, without reading all of it."""

from typing import Any

import msgspec

from ganger.domain.workloads.kept.kept_objects import Source


class _Metadata(msgspec.Struct, frozen=True):
    name: str
    namespace: Any = None
    uid: Any = None


class _Spec(msgspec.Struct, frozen=True, rename="camel"):
    node_name: Any = None


class Outline(msgspec.Struct, frozen=True):
    """An object's names, its uid, and the node of a Pod."""

    metadata: _Metadata
    spec: _Spec | None = None

    @property
    def node(self) -> str | None:
        """The name of the node that a Pod is on."""
        return None if self.spec is None else self.spec.node_name or None


_decode = msgspec.json.Decoder(Outline).decode


def outline_of(source: Source) -> Outline:
    """The outline of an object with a name."""
    return msgspec.convert(source, Outline) if isinstance(source, dict) else _decode(source)
