"""Tokens and their rights from a YAML file, for a server without a Kubernetes."""

import hashlib
import logging
from collections.abc import Callable
from datetime import datetime
from pathlib import Path
from typing import Annotated, Final

import msgspec
import yaml
from msgspec import Meta, structs

from ganger.api.access import Account, PathRight, Right, Unauthorized
from ganger.api.auth.rules import READ_ONLY_POSTS, READER_PATHS
from ganger.api.errors import ServiceUnavailable
from ganger.domain.errors import GangerError
from ganger.domain.kube.kinds import (
    DEVICE_CLASS,
    NAMESPACE,
    NODE,
    PRIORITY_CLASS,
    RESOURCE_SLICE,
    STORAGE_CLASS,
)
from ganger.text.encodings import as_utf8
from ganger.worker.clocks import wall_us

_ALL: Final = "*"
_SHARED_RESOURCES: Final = tuple(
    kind.plural for kind in (NODE, PRIORITY_CLASS, STORAGE_CLASS, DEVICE_CLASS, RESOURCE_SLICE)
)
"""The resources that readers of any namespace may read."""

_Name = Annotated[str, Meta(pattern=r"^[^\x00-\x1f]+\Z")]

log = logging.getLogger("ganger.auth")


class BadTokenFile(GangerError):
    """The file of tokens cannot be read, or is not valid."""


class _TokenEntry(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """One user in the token file, with the token and its rights."""

    user: _Name
    token: Annotated[str, Meta(min_length=16, pattern=r"^[!-~]+\Z")]
    namespaces: frozenset[_Name]
    write: bool = False
    expires: Annotated[datetime, Meta(tz=True)] | None = None
    clusters: Annotated[frozenset[_Name], Meta(min_length=1)] = frozenset()

    def has_right(self, right: Right) -> bool:
        reads = _is_read_only_right(right)
        if not reads and not self.write:
            return False
        if _ALL in self.namespaces:
            return True
        if isinstance(right, PathRight):
            return reads and right.path in READER_PATHS
        if right.resource in _SHARED_RESOURCES:
            return reads
        return right.namespace in self.namespaces and (reads or right.resource != NAMESPACE.plural)

    def can_access_cluster(self, cluster: str) -> bool:
        return cluster in self.clusters or _ALL in self.clusters


class _TokenList(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    tokens: list[_TokenEntry]


class TokenFile:
    """Authenticates by the tokens in the file at `path`, for a server of `cluster`. Raises BadTokenFile.

    A change of the file applies from the next request on. While the file is not valid, no token is accepted.
    """

    def __init__(self, path: Path, cluster: str, now_us: Callable[[], int] = wall_us) -> None:
        self._path = path
        self._cluster = cluster
        self._now_us = now_us
        self._parsed: tuple[bytes | None, dict[bytes, _TokenEntry]] = (None, {})
        self._entries_by_token_hash()

    def authenticate(self, token: str) -> Account:
        try:
            entry = self._entries_by_token_hash().get(_hash_token(token))
        except BadTokenFile as error:
            log.warning("%s", error)
            raise ServiceUnavailable("tokens cannot be checked now; see the server's log") from error
        if entry is None or (entry.expires and entry.expires.timestamp() * 1_000_000 <= self._now_us()):
            raise Unauthorized
        return entry

    def _entries_by_token_hash(self) -> dict[bytes, _TokenEntry]:
        last_content, entries = self._parsed
        try:
            content = self._path.read_bytes()
            if content != last_content:
                entries = self._parse(content)
                self._parsed = content, entries
        except OSError as error:
            raise BadTokenFile(f"{self._path}: cannot read the file of tokens: {error.strerror}") from error
        except yaml.YAMLError as error:  # its text would quote a token
            mark = error.problem_mark if isinstance(error, yaml.MarkedYAMLError) else None
            line = "" if mark is None else f", line {mark.line + 1}"
            raise BadTokenFile(f"{self._path}{line}: must be valid YAML") from None
        except (msgspec.ValidationError, ValueError) as error:
            raise BadTokenFile(f"{self._path}: {error}") from error
        return entries

    def _parse(self, content: bytes) -> dict[bytes, _TokenEntry]:
        entries = {}
        for index, entry in enumerate(msgspec.convert(yaml.safe_load(as_utf8(content)), _TokenList).tokens):
            digest = _hash_token(entry.token)
            if digest in entries:
                raise BadTokenFile(f"{self._path}: tokens[{index}].token: must differ from all other tokens")
            entries[digest] = structs.replace(entry, clusters=entry.clusters or frozenset([self._cluster]))
        return entries


def _hash_token(token: str) -> bytes:
    """Return a token's SHA-256, used as its lookup key to prevent timing attacks."""
    return hashlib.sha256(token.encode()).digest()


def _is_read_only_right(right: Right) -> bool:
    if isinstance(right, PathRight):
        return right.verb == "get" or right.path in READ_ONLY_POSTS
    return right.verb in ("get", "list", "watch") or right.subresource == "whatif"
