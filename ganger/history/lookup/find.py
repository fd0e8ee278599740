"""Finds an object by its kind and name, also in another namespace, and lists what a name can mean."""

from collections.abc import Sequence
from typing import Final, NamedTuple

from ganger.domain.errors import NotFound
from ganger.domain.findings.phrase import Ref
from ganger.domain.kube.alpha_groups import V1ALPHA1
from ganger.domain.kube.kinds import NODE, POD, POD_GROUP, Kind, not_found_error
from ganger.domain.kube.wording import by_count
from ganger.domain.state.state import State
from ganger.history.history import history
from ganger.worker.cluster import Cluster
from ganger.worker.object_views import visible_records_of

MOST_LISTED: Final = 10


class FoundObject(NamedTuple):
    """A group or a Pod that was meant, and how it is known: `job/llama` made it."""

    kind: Kind
    key: str
    asked: str

    @property
    def subject(self) -> str:
        """`Kind/namespace/name`."""
        return f"{self.kind.name}/{self.key}"


def key_of(cluster: Cluster, state: State, kind: Kind, name: str, namespace: str) -> str:
    """The key of an object that may be in another namespace, if only one has it and `namespace` never had."""
    key = kind.key_of(namespace, name)
    others = namespaces_with(state, kind, name)
    if len(others) != 1 or namespace in others or next(history(cluster, kind, key, limit=1), None):
        return key
    return kind.key_of(others[0], name)


def namespaces_with(state: State, kind: Kind, name: str) -> list[str]:
    """The namespaces that have an object of this kind and name, sorted."""
    if not kind.namespaced:
        return []
    keys = (key.partition("/") for key in visible_records_of(state, kind.name))
    return sorted({namespace for namespace, _, found in keys if found == name})


def missing(state: State, kind: Kind, key: str) -> NotFound:
    """The error for an object that does not exist, with the namespaces that have one of its name."""
    name = key.rpartition("/")[2]
    elsewhere = namespaces_with(state, kind, name)
    error = not_found_error(kind, name)
    hint = f"; {found_in(elsewhere)}" if elsewhere else ""
    return NotFound(f"{error}{hint}", name=name, group=kind.group, kind=kind.plural)


def found_in(namespaces: Sequence[str]) -> str:
    """`found in namespaces a, b`: where an object is that was not found elsewhere."""
    return f"found in {by_count(len(namespaces), 'namespace', 'namespaces')} {', '.join(namespaces[:3])}"


def gangs_of_workload(cluster: Cluster, state: State, key: str) -> list[str]:
    """The keys of the PodGroups that ganger has made of a Workload of 1.35, those that wait first."""
    namespace, _, name = key.partition("/")
    made = [
        group.key
        for group in state.groups.values()
        if group.alpha is not None
        and (group.alpha.version, group.namespace) == (V1ALPHA1, namespace)
        and cluster.manifest_at(group.manifest)["spec"].get("workloadRef", {}).get("workloadName") == name
    ]
    return sorted(made, key=lambda each: (not state.members_of(each).pending, each))


def groups_above(state: State, found: FoundObject) -> set[str]:
    """The groups that an object is in, as `Kind/namespace/name`."""
    if found.kind is NODE:
        return set()
    key = state.pods[found.key].group if found.kind is POD else found.key
    if key is None:
        return set()
    chain = state.forest.ancestor_chain(POD_GROUP.name if found.kind is POD else found.kind.name, key)
    return {group.subject for group in chain.groups[found.kind is not POD :]}


def ambiguous(text: str, found: Sequence[FoundObject]) -> NotFound:
    return NotFound(f"{text!r} can be {listed_objects(found)}: give one of them", name=text)


def listed_objects(found: Sequence[FoundObject]) -> str:
    names = [f"{each.kind.singular}/{each.key.rpartition('/')[2]}{_in_namespace(each)}" for each in found]
    more = f" and {len(names) - MOST_LISTED} more" if len(names) > MOST_LISTED else ""
    return f"{', '.join(sorted(names)[:MOST_LISTED])}{more}"


def listed_jobs(jobs: Sequence[Ref]) -> str:
    names = [f"{ref.kind.lower()}/{ref.name} -n {ref.namespace}" for ref in sorted(jobs)[:MOST_LISTED]]
    return f"{', '.join(names)}{' and more' if len(jobs) > MOST_LISTED else ''}"


def _in_namespace(found: FoundObject) -> str:
    return f" -n {found.key.partition('/')[0]}" if found.kind.namespaced else ""
