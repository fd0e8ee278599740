"""Parses the words of a command line that name objects."""

import re
from collections.abc import Callable
from dataclasses import replace
from typing import Final, NamedTuple

from ganger.domain.kube.kinds import Kind, find_kind, kind_named
from ganger.questions.errors import WrongUse
from ganger.questions.settings import ObservedCluster
lazy from ganger.sources.api_server.opening import (
    expand_kind_name,
    needs_kind_discovery,
    resolve_cluster_access,
)

NAME_FORMS: Final = "NAME, KIND/NAME, NAMESPACE/NAME or KIND/NAMESPACE/NAME"

_PRINTED_KIND: Final = re.compile(r"^(\w+) (?=\S+$)")
"""The kind in one argument such as `PodGroup ml/train`."""


class NamedObject(NamedTuple):
    """An object as a user names it. An empty name means all objects of the kind."""

    kind: Kind
    namespace: str
    name: str

    @property
    def key(self) -> str:
        return self.kind.key_of(self.namespace, self.name)


class NameQuery(NamedTuple):
    """A name as the user typed it, and the namespace to search first; `only` excludes all others."""

    words: tuple[str, ...]
    namespace: str
    only: bool


class PeriodQuery(NamedTuple):
    """A time range as typed; None is unbounded."""

    since: str | None = None
    until: str | None = None


class NameParts(NamedTuple):
    """The parts of an object's name as the user typed it; None for a part that was left out."""

    kind: str | None
    namespace: str | None
    name: str


def split_name(words: tuple[str, ...]) -> NameParts:
    """Parse one of the `NAME_FORMS`. A space may replace the slash after the kind.

    The first of two words is returned as the kind. Only the cluster shows whether it is a namespace.
    """
    words = tuple(" ".join(words).split())
    parts = "/".join(words).split("/")
    if len(parts) == 1 and parts[0] and find_kind(parts[0]) is None:
        return NameParts(None, None, parts[0])
    if len(words) > 2 or len(parts) not in (2, 3) or not all(parts):
        raise WrongUse(f"give one object: {NAME_FORMS}")
    return NameParts(parts[0], parts[1] if len(parts) == 3 else None, parts[-1])


def is_single_name(words: tuple[str, ...]) -> bool:
    if "/" in words[0]:
        return len(words) == 1
    return "," not in words[0] and len(words) == 1 + (len(words) == 2 or find_kind(words[0]) is not None)


def parse_named_targets(
    words: tuple[str, ...], namespace: str, find: Callable[[str], Kind] = kind_named
) -> list[NamedObject]:
    """The objects in `KIND NAME…` or `KIND/NAME…`. Raises NotFound for an unknown kind."""
    targets = parse_targets(words, namespace, find)
    if not all(target.name for target in targets):
        raise WrongUse("give objects as KIND NAME or KIND/NAME")
    return targets


def parse_targets(
    words: tuple[str, ...], namespace: str, find: Callable[[str], Kind] = kind_named
) -> list[NamedObject]:
    """The objects in `KIND[,KIND…] [NAME…]` or `KIND/NAME…`; an empty name means all objects of the kind.

    Each `NAME` can be `NAMESPACE/NAME`; without one the object is in `namespace`. `find` returns the kind for
    a name, and raises NotFound if there is none.
    """
    if not words:
        raise WrongUse("give objects as KIND NAME or KIND/NAME")
    words = tuple(_PRINTED_KIND.sub(r"\1/", word) for word in words)
    if "/" not in words[0]:
        kinds = [find(name) for name in words[0].split(",")]
        return [
            _parse_namespaced_name(kind, namespace, name) for kind in kinds for name in words[1:] or ("",)
        ]
    targets = []
    for word in words:
        kind, _, name = word.partition("/")
        if not name:
            raise WrongUse(f"{word!r} is not of the form KIND/NAME")
        targets.append(_parse_namespaced_name(find(kind), namespace, name))
    return targets


def _parse_namespaced_name(kind: Kind, namespace: str, text: str) -> NamedObject:
    prefix, slash, name = text.rpartition("/")
    if not slash:
        return NamedObject(kind, namespace, name)
    if not prefix or not name or "/" in prefix or not kind.namespaced:
        raise WrongUse(f"'{kind.singular}/{text}' is not of the form KIND/NAME or KIND/NAMESPACE/NAME")
    return NamedObject(kind, prefix, name)


def scope_cluster_read_to_target(
    words: tuple[str, ...], observed: ObservedCluster
) -> tuple[tuple[str, ...], ObservedCluster]:
    """Return the typed name with its kind in full, and read settings that cover its kind and namespace."""
    kind, namespace, name = split_name(words)
    if observed.files:
        return words, replace(observed, kind=kind or "")
    full_kind = kind and _find_served_kind(kind, observed)
    if full_kind:
        words = ("/".join(filter(None, (full_kind, namespace, name))),)
    elif namespace is None:
        namespace = kind
    # It may be the only namespace that the user can read.
    return words, replace(observed, kind=full_kind or "", namespace=namespace or observed.namespace)


def _find_served_kind(word: str, observed: ObservedCluster) -> str | None:
    """Return the kind that `word` means in a running cluster, in full for an unknown short name; or None."""
    if not needs_kind_discovery(word):
        return word
    access = resolve_cluster_access(observed.context, observed.kubeconfig, overrides=observed.overrides)
    return expand_kind_name(access, word)
