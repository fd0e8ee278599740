"""The part of a cluster that its source has read: namespaces, kinds, and what an API server forbade.

The sentences in `lacks` say what was forbidden. Dumps and logs have them, so their forms must stay readable.
"""

import re
from collections.abc import Container, Iterator, Mapping, Sequence
from functools import lru_cache
from typing import Final

from ganger.domain.kube.kinds import CLAIM_KINDS, NODE, POD, Kind
from ganger.domain.state.state import State

ASK_A_SERVER: Final = "ask your cluster's ganger server with --server URL"

_RULE: Final = "Missing in a ClusterRole: `list` on "
_BY_KUBECTL: Final = "the user who saved the objects may not list "
_OWN_PODS: Final = re.compile(rf"{POD.resource} were read in namespace (.+) only\. ")


def describe_forbidden_kinds(forbidden: Mapping[Kind, str | None], optional: Container[str]) -> Iterator[str]:
    """Yield sentences on the kinds that the user may not list, with the missing RBAC rule.

    `forbidden` maps each kind to the only namespace that was readable, or to None. Volumes and devices share
    a sentence, and so do the `optional` resources. Every other sentence begins with its resource name, which
    `lacks_other_namespaces` relies on.
    """
    claims = {kind.resource for kind in CLAIM_KINDS}
    for kind, namespace in forbidden.items():
        if kind.resource not in claims and kind.resource not in optional:
            read = "could not be read" if namespace is None else f"were read in namespace {namespace} only"
            yield f'{kind.resource} {read}. {_RULE}`{kind.plural}` in API group "{kind.group}"'
    for what, among in (("volumes and devices", claims), ("jobs, policies and Events", optional)):
        if resources := ", ".join(kind.resource for kind in forbidden if kind.resource in among):
            yield f"not all {what} could be read. {_RULE}{resources}"


def describe_kubectl_refusal(what: str, plural: str) -> str:
    """Return a sentence that some objects, such as Nodes, are missing as kubectl could not list them."""
    return f"{what} were not read: {_BY_KUBECTL}{plural}"


def forbidden_resources(state: State) -> tuple[str, ...]:
    """The resources that the user may not list in all namespaces, such as `jobs.batch`."""
    return () if state.observed is None else _parse_forbidden_resources(*state.observed.lacks)


def is_listing_forbidden(state: State, kind: Kind) -> bool:
    """Whether the user lacks the right to list this kind in all namespaces."""
    forbidden = forbidden_resources(state)
    return kind.resource in forbidden or kind.plural in forbidden


def readable_namespaces(state: State) -> set[str]:
    """Return the namespaces to which the user's right to list Pods is limited; empty if all or none."""
    return set(_parse_readable_namespaces(() if state.observed is None else state.observed.lacks))


def summarize_missing_rights(lacks: Sequence[str]) -> list[str]:
    """Merge the messages about missing RBAC rights into one sentence. Leave other messages as they are."""
    forbidden, others = (
        _parse_forbidden_resources(*lacks),
        [each for each in lacks if not _parse_forbidden_resources(each)],
    )
    if namespaces := _parse_readable_namespaces(lacks):
        nodes = ", and no Nodes" if NODE.resource in forbidden else ""
        missing = f"only namespace {' and '.join(namespaces)} could be read{nodes}"
    elif len(lacks) - len(others) <= 1:
        return list(lacks)
    elif any(each.startswith(f"{POD.resource} could not") for each in lacks):
        missing = "no Pod could be read; -n NAME chooses another namespace"
    else:
        missing = f"`list` on {', '.join(forbidden)}"
    return [f"missing rights: {missing}. For a full answer, {ASK_A_SERVER}", *others]


def _parse_readable_namespaces(lacks: Sequence[str]) -> list[str]:
    return [name for each in lacks if (found := _OWN_PODS.match(each)) for name in found[1].split(" and ")]


@lru_cache(maxsize=64)
def _parse_forbidden_resources(*lacks: str) -> tuple[str, ...]:
    found: list[str] = []
    for lack in lacks:
        if named := lack.partition(_RULE)[2] or lack.partition(_BY_KUBECTL)[2]:
            found += [lack.partition(" ")[0]] if named.startswith("`") else named.split(", ")
    return tuple(dict.fromkeys(found))


SNAPSHOT_SOURCES: Final = ("objects", "api")
"""The kinds of sources that are one moment of a cluster."""

SOME_NAMESPACES: Final = (
    "only some namespaces are recorded: Pods of others use the Nodes too, and are not known"
)


def recorded_namespaces(state: State) -> set[str] | None:
    """Return the namespaces that were read, if `-n` or missing rights limited them; else None."""
    if state.observed is None or SOME_NAMESPACES not in state.observed.lacks:
        return readable_namespaces(state) or None
    return {name for _, name in state.listed if name} | {pod.namespace for pod in state.pods.values()}


def _has_listed_from_server(state: State) -> bool:
    """Whether ganger itself listed the objects from an API server.

    Volume and device kinds are no proof, since an empty list in a user's file can mark those as listed.
    """
    return bool({name for name, _ in state.listed} - {kind.name for kind in CLAIM_KINDS})


def has_listed_all(state: State, kind: Kind) -> bool:
    """Whether ganger listed all objects of a cluster-scoped kind from an API server without an error."""
    observed = state.observed
    if observed is None or not (observed.source == "api" or _has_listed_from_server(state)):
        return False
    return not any(lack.partition(" ")[0] == kind.resource for lack in observed.lacks)


def is_crd_not_installed(state: State, kind: Kind) -> bool:
    """Whether a live cluster is known not to serve this kind of custom resource."""
    if state.observed is None or state.observed.source != "api" or not _has_listed_from_server(state):
        return False
    # Its list may have failed.
    is_unread = is_listing_forbidden(state, kind) or not has_listed_all(state, kind)
    return (
        "." in kind.group and not is_unread and all(name != kind.qualified_name for name, _ in state.listed)
    )


def lacks_other_namespaces(state: State, *, for_certain: bool = False) -> bool:
    """Whether the Pods of only some namespaces were read, so that the usage of nodes is incomplete.

    An API server and `ganger dump` report this. For other files, it is guessed if all Pods are in one
    namespace, unless `for_certain` is set.
    """
    if readable_namespaces(state) or (state.observed is not None and SOME_NAMESPACES in state.observed.lacks):
        return True
    is_told = is_snapshot_without_history(state) and _has_listed_from_server(state)
    if state.observed is not None and (state.observed.source == "api" or is_told):
        return any(lack.startswith(f"{POD.resource} ") for lack in state.observed.lacks)
    return (
        not for_certain
        and is_snapshot_without_history(state)
        and len({pod.namespace for pod in state.pods.values()}) == 1
    )


def is_snapshot_without_history(state: State) -> bool:
    return state.observed is not None and set(state.observed.source.split(" and ")) <= set(SNAPSHOT_SOURCES)
