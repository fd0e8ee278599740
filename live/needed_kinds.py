"""Which kinds an answer needs: ganger's own, and the gangs of other systems that a cluster has."""

from collections.abc import Iterable
from typing import Final

from ganger.domain.kube.kinds import (
    CLAIM_KINDS,
    KINDS,
    NAMESPACE,
    NODE,
    POD,
    POD_DISRUPTION_BUDGET,
    POD_GROUP,
    PRIORITY_CLASS,
    VOLUME_KINDS,
    Kind,
)
from ganger.live.foreign.registry import ADAPTERS, adapter_for
from ganger.live.read_kinds.registry import READ_KINDS

EVERYWHERE: Final = (NODE, NAMESPACE, PRIORITY_CLASS, POD_DISRUPTION_BUDGET, *VOLUME_KINDS, POD)
"""The needed kinds that every cluster serves. Groups and devices depend on its version and its add-ons."""

GROUPS: Final = frozenset(kind.group for kind in KINDS) | {
    group for adapter in ADAPTERS for group, _ in adapter.kinds
}
"""The API groups that needed kinds are in."""

CLAIM_RESOURCES: Final = frozenset(kind.resource for kind in CLAIM_KINDS)

_READ: Final = {(kind.group, kind.name): kind.versions for kind in KINDS}

OWN: Final = {(kind.group, kind.name): kind for kind in KINDS}
"""The kinds that scheduling reads, by API group and name."""
DECLARED: Final = {(each.kind.group, each.kind.name): each for each in READ_KINDS}
"""The same for the kinds that are only read."""
EVENTS: Final = frozenset({("", "Event"), ("events.k8s.io", "Event")})


def is_read(api_group: str, kind: str) -> bool:
    """Whether objects of this kind say anything about the start of a job."""
    name = api_group, kind
    return name in OWN or name in EVENTS or name in DECLARED or adapter_for(*name) is not None


def turn_of(api_group: str, kind: str) -> int:
    """Where among others of a moment objects of a kind come: Pods name groups, and Events are about all."""
    if (api_group, kind) in EVENTS:
        return len(KINDS) + 1
    known = OWN.get((api_group, kind))
    return len(KINDS) if known is POD else KINDS.index(known) if known is not None else KINDS.index(POD_GROUP)


def needed_kinds(served: Iterable[Kind]) -> list[Kind]:
    """Those of `served` that an answer needs, in the order to read them: Pods last, since they name others.

    The first of `versions` is the one to read. Events are many: they are needed only where another system
    says in them alone why a gang waits.
    """
    needed = [_preferring_ours(kind) for kind in served if is_read(kind.group, kind.name)]
    if not any(adapter_for(kind.group, kind.name) for kind in needed):
        needed = [kind for kind in needed if kind.name != "Event"]
    return sorted(needed, key=lambda kind: turn_of(kind.group, kind.name))


def _preferring_ours(kind: Kind) -> Kind:
    """`kind` with the versions first that ganger was made for, else in the server's order."""
    ours = [version for version in _READ.get((kind.group, kind.name), ()) if version in kind.versions]
    versions = tuple(dict.fromkeys([*ours, *kind.versions]))
    return Kind(
        name=kind.name,
        group=kind.group,
        versions=versions,
        plural=kind.plural,
        short=kind.short,
        namespaced=kind.namespaced,
    )
