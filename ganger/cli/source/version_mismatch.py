"""The one message for a server that lacks a route or a field which this release of the command needs."""

import re
from typing import Final

import msgspec

from ganger.cli.errors import FromServer
from ganger.domain.scheduler_version import VERSION

_NO_ROUTE: Final = "the server could not find the requested resource"
_UNKNOWN_NAME: Final = re.compile(r"(\w+): unknown (parameter|field)\b")
_UNKNOWN_VIEW: Final = re.compile(r'view: Invalid value: "(\w+)"')


class _VersionResponse(msgspec.Struct, rename="camel"):
    git_version: str


def describe_lack(refusal: FromServer, path: str) -> str | None:
    """Return what the server lacks, if that is why it has refused a request to one of ganger's own routes."""
    if refusal.reason == "NotFound" and refusal.message.startswith(_NO_ROUTE):
        return f"it has no route {path}"
    if refusal.reason != "BadRequest":
        return None
    if view := _UNKNOWN_VIEW.match(refusal.message):
        return f"its route {path} has no view {view[1]}"
    unknown = _UNKNOWN_NAME.match(refusal.message)
    if unknown is None:
        return None
    name, what = unknown.groups()
    is_in_users_file = what == "field" and path.endswith("/config")
    return None if is_in_users_file else f"its route {path} has no {what} {name}"


def parse_server_version(answer: bytes) -> str | None:
    """Return ganger's version in an answer to `/version`; None if it names none."""
    try:
        git_version = msgspec.json.decode(answer, type=_VersionResponse).git_version
    except msgspec.DecodeError:
        return None
    return git_version.partition("+ganger-")[2] or None


def describe_mismatch(server: str, version: str | None, difference: str) -> str:
    opening = f"this command is ganger {VERSION}, and {server}"
    if version is None:
        problem = "gave an unexpected answer and no version of ganger"
        return f"{opening} {problem}: {difference}. Check the URL"
    return f"{opening} runs ganger {version}: {difference}. Use the same release for both"
