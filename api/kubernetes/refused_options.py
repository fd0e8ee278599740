"""The options of Kubernetes' verbs that this server does not follow, and that would change the result."""

from collections.abc import Mapping
from typing import Final

from fastapi import Request

from ganger.api.errors import bad_value_error

_SHARDS: Final = {"shardSelector": "this server does not split lists into shards: use labelSelector"}
_OF_LISTS: Final = ("at", "continue", "limit", "resourceVersion", "resourceVersionMatch", "sendInitialEvents")

_REFUSED: Final[Mapping[str, Mapping[str, str]]] = {
    "get": {"watch": "only a list can be watched: use fieldSelector=metadata.name=NAME there"},
    "list": _SHARDS,
    "patch": {"force": "it is only for server-side apply, which this server does not have"},
    "deletecollection": _SHARDS
    | dict.fromkeys((*_OF_LISTS, "watch"), "only labelSelector and fieldSelector choose what is deleted"),
}

_AS_IF_ABSENT: Final = ("", "0", "false")


def refuse_options(request: Request, verb: str) -> None:
    """Raise BadRequest if the URL sets an option of `verb` that is not followed."""
    refused = _REFUSED[verb]
    for name, value in request.query_params.multi_items():
        is_set = bool(value) if name == "at" else value.lower() not in _AS_IF_ABSENT
        if name in refused and is_set:
            raise bad_value_error(name, value, refused[name])
