"""The sentences in `lacks` about what an API server forbade: how they are written, read back and summed up.

Dumps and logs have these sentences, so their forms must stay readable.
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


def sentences_about(forbidden: Mapping[Kind, str | None], optional: Container[str]) -> Iterator[str]:
    """A sentence for each `forbidden` kind, which maps to the namespace in which it was read, or to None.

    Volumes and devices share a sentence, and so do the `optional` resources. Each other sentence begins
    with its resource, which `lacks_other_namespaces` looks for.
    """
    claims = {kind.resource for kind in CLAIM_KINDS}
    for kind, namespace in forbidden.items():
        if kind.resource not in claims and kind.resource not in optional:
            read = "could not be read" if namespace is None else f"were read in namespace {namespace} only"
            yield f'{kind.resource} {read}. {_RULE}`{kind.plural}` in API group "{kind.group}"'
    for what, among in (("volumes and devices", claims), ("jobs, policies and Events", optional)):
        if resources := ", ".join(kind.resource for kind in forbidden if kind.resource in among):
            yield f"not all {what} could be read. {_RULE}{resources}"


def refused_to_kubectl(what: str, plural: str) -> str:
    """The sentence for an error of kubectl in a saved file. `what` names the objects, such as `Nodes`."""
    return f"{what} were not read: {_BY_KUBECTL}{plural}"


def forbidden_resources(state: State) -> tuple[str, ...]:
    """The resources that the user may not list in all namespaces, such as `jobs.batch`."""
    return () if state.observed is None else _resources_in(*state.observed.lacks)


def is_forbidden(state: State, kind: Kind) -> bool:
    """Whether `kubectl get KIND -A` would be refused. The sentence about kubectl has no API group."""
    forbidden = forbidden_resources(state)
    return kind.resource in forbidden or kind.plural in forbidden


def own_namespaces(state: State) -> set[str]:
    """The only namespaces in which the user could list Pods; empty if those are all, or none."""
    return set(_namespaces_in(() if state.observed is None else state.observed.lacks))


def summed_up(lacks: Sequence[str]) -> list[str]:
    """`lacks` for a reader, with at most one sentence about missing rights."""
    forbidden, others = _resources_in(*lacks), [each for each in lacks if not _resources_in(each)]
    if namespaces := _namespaces_in(lacks):
        nodes = ", and no Nodes" if NODE.resource in forbidden else ""
        missing = f"only namespace {' and '.join(namespaces)} could be read{nodes}"
    elif len(lacks) - len(others) <= 1:
        return list(lacks)
    elif any(each.startswith(f"{POD.resource} could not") for each in lacks):
        missing = "no Pod could be read; -n NAME chooses another namespace"
    else:
        missing = f"`list` on {', '.join(forbidden)}"
    return [f"missing rights: {missing}. For a full answer, {ASK_A_SERVER}", *others]


def _namespaces_in(lacks: Sequence[str]) -> list[str]:
    return [name for each in lacks if (found := _OWN_PODS.match(each)) for name in found[1].split(" and ")]


@lru_cache(maxsize=64)
def _resources_in(*lacks: str) -> tuple[str, ...]:
    found: list[str] = []
    for lack in lacks:
        if named := lack.partition(_RULE)[2] or lack.partition(_BY_KUBECTL)[2]:
            found += [lack.partition(" ")[0]] if named.startswith("`") else named.split(", ")
    return tuple(dict.fromkeys(found))
