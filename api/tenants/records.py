"""Hides other namespaces in data: in decoded JSON, and in the values of a page.

Every text is filtered, whatever its field is called. A record about a hidden object loses more: it retains
only its numbers and the fields in `_VISIBLE_FIELDS`. So a new field is hidden until it is added there.
"""

import re
from collections.abc import Mapping
from copy import copy
from enum import Enum
from types import NoneType
from typing import Any, Final

import msgspec

from ganger.api.tenants.texts import PageLink, TextRedactor
from ganger.domain.kube.kinds import NAMESPACE, PERSISTENT_VOLUME, VOLUME_ATTACHMENT
from ganger.domain.kube.wording import HIDDEN

_ABOUT_OTHERS: Final = ("apiVersion", "by", "preemptor")
"""A record with a hidden object in a field is about that object, unless it is one of these fields."""

_WRAPPED: Final = ("event", "metadata", "object")
"""A record is also about the same object as the record in one of these fields."""

_VISIBLE_FIELDS: Final = frozenset(
    {"at", "begin", "created", "due", "end", "since", "started", "time", "until"}
    | {"change", "fate", "kind", "lane", "outcome", "state", "type"}
    | {"amount", "resource"}
    | {"event", "periods", "with", "without"}
)
"""Times, states, amounts, and records which have those."""

_NODE_OR_AMOUNT = re.compile(r"Node/\S+|[\d.]+ (?:\w*B )?(?:cpu|memory|pods|GPUs?|[\w-]+\.[\w.-]+/\S+)")
_PLAIN_REFERENCE = re.compile(r"[\w./-]+")
"""A sentence can begin with a subject, too."""

_NAMELESS_TYPES: Final = (NoneType, msgspec.UnsetType, int, float, Enum, range)

_UNFILTERED_FIELDS: Final = ("apiVersion", "metadata", "spec")
"""The parts of a visible manifest which stay as they are, since clients write them back."""


def redact_value(value: Any, texts: TextRedactor, *, hidden: bool = False) -> Any:
    """Return a copy of `value` with all names that the user may not see redacted.

    Set `hidden` if the value belongs to an object that the user may not see. Raises TypeError for a value
    whose fields cannot be read.
    """
    if isinstance(value, _NAMELESS_TYPES):
        return value
    if isinstance(value, str):
        shown = texts.redact_link(value) if isinstance(value, PageLink) else texts(value)
        return value if shown == value else shown  # Markup stays Markup only if it is unchanged
    if isinstance(value, msgspec.Raw):
        return redact_value(msgspec.json.decode(value), texts, hidden=hidden)
    if isinstance(value, Mapping):
        return {
            redact_value(name, texts): each
            for name, each in _redact_fields(value, texts, hidden=hidden).items()
        }
    if type(value) in (list, tuple):
        return type(value)(redact_value(each, texts, hidden=hidden) for each in value)
    return _redact_instance(value, texts, hidden=hidden)


def _redact_instance(value: Any, texts: TextRedactor, *, hidden: bool) -> Any:
    if isinstance(value, msgspec.Struct):
        return msgspec.structs.replace(
            value, **_redact_fields(msgspec.structs.asdict(value), texts, hidden=hidden)
        )
    if hasattr(value, "_asdict"):
        return value._replace(**_redact_fields(value._asdict(), texts, hidden=hidden))
    if callable(value):
        raise TypeError(f"cannot hide the names that {value!r} returns")
    shown = copy(value)
    vars(shown).update(_redact_fields(vars(value), texts, hidden=hidden))
    return shown


def _redact_fields(fields: Mapping[str, Any], texts: TextRedactor, *, hidden: bool) -> dict[str, Any]:
    if hidden or _is_about_hidden_object(fields, texts):
        return {
            name: redact_value(each, texts, hidden=True)
            if name in _VISIBLE_FIELDS
            else _redact_all_but_amounts(each, texts)
            for name, each in fields.items()
        }
    if "source" in fields and isinstance(fields.get("lacks"), list):
        # ClusterObserved names the namespace which was read, and quotes errors of the API server.
        fields = {**fields, "lacks": _redact_all_but_amounts(fields["lacks"], texts)}
    as_written = _UNFILTERED_FIELDS if "metadata" in fields else ("apiVersion",)
    return {name: each if name in as_written else redact_value(each, texts) for name, each in fields.items()}


def _is_about_hidden_object(fields: Mapping[str, Any], texts: TextRedactor) -> bool:
    if "payload" in fields and not isinstance(fields["payload"], str):  # an event of the log, not a label
        payload = fields["payload"]
        facts = msgspec.json.decode(payload) if isinstance(payload, msgspec.Raw) else payload
        return any(map(texts.is_hidden_object, fields["subjects"])) or _is_about_hidden_object(facts, texts)
    if "error" in fields and fields.get("kind") in (PERSISTENT_VOLUME.name, VOLUME_ATTACHMENT.name):
        return True  # it could not be read, so its claim is not known
    namespace = fields.get("namespace")
    if fields.get("kind") == NAMESPACE.name:
        namespace = (_mapping_field_or_empty(fields, "metadata") or fields).get("name") or fields.get("key")
    if fields.get("kind") == PERSISTENT_VOLUME.name:
        namespace = _mapping_field_or_empty(_mapping_field_or_empty(fields, "spec"), "claimRef").get(
            "namespace"
        )
    if namespace and isinstance(namespace, str):
        return not texts.sees(namespace)
    named = (each for name, each in fields.items() if isinstance(each, str) and name not in _ABOUT_OTHERS)
    wrapped = (each for name in _WRAPPED if isinstance(each := fields.get(name), Mapping))
    return any(map(texts.is_hidden_object, named)) or any(
        _is_about_hidden_object(each, texts) for each in wrapped
    )


def _mapping_field_or_empty(fields: Mapping[str, Any], name: str) -> Mapping[str, Any]:
    part = fields.get(name)
    return part if isinstance(part, Mapping) else {}


def _redact_all_but_amounts(value: Any, texts: TextRedactor) -> Any:
    """Redact everything in `value` except numbers, resource amounts and visible object references."""
    if isinstance(value, _NAMELESS_TYPES):
        return value
    if isinstance(value, str):
        is_reference = texts.namespace_of_reference(value) and (
            texts.is_hidden_object(value) or _PLAIN_REFERENCE.fullmatch(value)
        )
        return texts(value) if not value or is_reference or _NODE_OR_AMOUNT.fullmatch(value) else HIDDEN
    if type(value) in (list, tuple):
        return type(value)(_redact_all_but_amounts(each, texts) for each in value if isinstance(each, str))
    if isinstance(value, Mapping | msgspec.Raw):
        return {}
    return redact_value(value, texts, hidden=True)
