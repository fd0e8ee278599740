"""Redaction reaches every text of every type of event."""

from types import NoneType, UnionType
from typing import Any, Union, get_args, get_origin, get_type_hints

import msgspec
import pytest

from ganger.domain import events as ev
from ganger.interpreting.redaction.pseudonyms import PieceCollector, Pseudonyms, assign_pseudonyms
from ganger.interpreting.redaction.redaction import Redactor, redact_messages

SECRET = b"secret"
TEXT = "Pod/secret/secret"
"""Stands in every field that takes a text, so that it is a subject, too."""
OURS: dict[str, object] = {
    "agreement": "",
    "answer": "",
    "fault": "",
    "gpu_resources": ("nvidia.com/h100", "secret"),  # a resource remains, a DeviceClass does not
    "order": "",
    **dict.fromkeys(
        ("filter", "name", "outcome", "policy", "resource", "retry", "scheduler", "siblings"), ""
    ),
    **dict.fromkeys(("profiles", "requests"), ()),
    "status": "",
}
"""Fields with words of ganger or of Kubernetes, which do not reveal whose log it is."""


def filled(kind: Any) -> Any:
    """A value of type `kind` with `TEXT` wherever a text can stand."""
    if get_origin(kind) in (Union, UnionType):
        return filled(next(each for each in get_args(kind) if each not in (NoneType, msgspec.UnsetType)))
    if get_origin(kind) is tuple:
        return (filled(get_args(kind)[0]),)
    if kind is msgspec.Raw:
        return msgspec.Raw(b'{"metadata":{"name":"secret"}}')
    if isinstance(kind, type) and issubclass(kind, msgspec.Struct):
        fields = get_type_hints(kind).items()
        return kind(**{name: OURS[name] if _is_ours(name, of) else filled(of) for name, of in fields})
    return {str: TEXT, bool: True}.get(kind, 1)


def _is_ours(name: str, of: Any) -> bool:
    return name in OURS and msgspec.Raw not in get_args(of)


@pytest.mark.parametrize("kind", ev.PAYLOADS.values(), ids=ev.PAYLOADS)
def test_redaction_removes_user_strings_from_every_event_type(kind: type[ev.Fact]) -> None:
    payload = filled(kind)
    assert SECRET in msgspec.json.encode(payload)
    collector = PieceCollector()
    Redactor(collector, {}).redact_payload(payload)
    names = Pseudonyms(assign_pseudonyms({}, collector.pieces))
    assert SECRET not in msgspec.json.encode(Redactor(names, {}).redact_payload(redact_messages(payload)))
