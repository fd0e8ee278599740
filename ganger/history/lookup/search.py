"""Lists the objects which a text may mean, also deleted ones. `find` chooses one among those which exist."""

from collections.abc import Callable, Iterator
from itertools import islice
from typing import Final, Literal, NamedTuple

from ganger.domain.errors import NotFound
from ganger.domain.events import PodAdded
from ganger.domain.events.upcasters import EVENT_READER
from ganger.domain.kube.kinds import (
    COMPOSITE_POD_GROUP,
    KINDS,
    NODE,
    POD,
    POD_GROUP,
    Kind,
    find_kind,
    kind_named,
)
from ganger.domain.kube.phrase import Ref
from ganger.domain.state.state import State
from ganger.history.lookup.find import FoundObject, ancestor_group_subjects
from ganger.history.lookup.made_by import find_by_partial_owner_name, is_workload_kind
from ganger.interpreting.workloads.jobs.owner_lookup import OwnerLookup
from ganger.interpreting.workloads.jobs.owners import normalize_kind
from ganger.interpreting.workloads.jobs.ownership import namespaces_in, ownership_index_for
from ganger.worker.cluster_view import ClusterView
from ganger.worker.object_views import records_of

MAX_SEARCH_CANDIDATES: Final = 2000
"""Most objects of one kind that a search takes from the log."""

_PRIMARY_KINDS: Final = (COMPOSITE_POD_GROUP, POD_GROUP, POD, NODE)
_KINDS: Final = (*_PRIMARY_KINDS, *(kind for kind in KINDS if kind not in _PRIMARY_KINDS))


class SearchResult(NamedTuple):
    """A search hit. `owner` names the owning job if the search matched that job's name; else empty."""

    subject: str
    presence: Literal["exists", "deleted or missing", "created later"]
    owner: str


def search_objects(
    cluster: ClusterView, state: State, text: str, *, limit: int, sees: Callable[[str], bool]
) -> list[SearchResult]:
    """Search objects by `[kind/][namespace/]part`, and return at most `limit`, groups first.

    Members of a matching group are omitted. An exact object name hides all other matches; failing that, so
    does an exact job name. `sees` filters out the objects that the user may not see.
    """
    matches = _matching_objects(cluster, state, text.lower(), sees)
    jobs = (
        []
        if any(not each.asked and _key_has_exact_name(each.key, text.lower()) for each in matches)
        else _matching_jobs(cluster, state, text.lower(), sees)
    )
    if exact := [job for job in jobs if _key_has_exact_name(job.key, _split_kind_prefix(text.lower())[1])]:
        return [SearchResult(job.subject, "exists", "") for job in exact[:limit]]
    subjects = {each.subject for each in matches}
    outermost = (each for each in matches if not subjects & _enclosing_groups(cluster, state, each))
    listed = list(islice(outermost, limit)) or matches[:limit]  # groups in a ring are members of each other
    results = [to_search_result(cluster, state, Ref.parse(each.subject), each.asked) for each in listed]
    return [*(SearchResult(job.subject, "exists", "") for job in jobs), *results][:limit]


def _matching_jobs(cluster: ClusterView, state: State, text: str, sees: Callable[[str], bool]) -> list[Ref]:
    """Return the top-level jobs whose name contains `text`, except those known only from their Pods."""
    kind, part = _split_kind_prefix(text)
    if kind is not None or not state.read_objects:
        return []
    word = normalize_kind(text.partition("/")[0]) if part != text else None
    return [
        ref
        for place in sorted(namespaces_in(state))
        if sees(f"Namespace/{place}")
        for ref, node in sorted(
            ownership_index_for(state, OwnerLookup.for_cluster(cluster), place).jobs.items()
        )
        if node.read is not None and node.parent is None
        if part in (ref.key if "/" in part else ref.name)
        if word in (None, normalize_kind(node.owner.qualified), ref.kind.lower())
    ]


def _matching_objects(
    cluster: ClusterView, state: State, text: str, sees: Callable[[str], bool]
) -> list[FoundObject]:
    kind, part = _split_kind_prefix(text)
    named = [
        each
        for one in ([kind] if kind else _KINDS)
        for each in _objects_with_name_part(cluster, state, one, part, sees)
    ]
    exact = [each for each in named if _key_has_exact_name(each.key, part)]
    if exact or kind:
        return exact or named
    owned = [each for each in find_by_partial_owner_name(cluster, state, part) if sees(each.subject)]
    found = [each for each in owned if _key_has_exact_name(each.asked, part)] or [*named, *owned]
    once = {each.subject: each for each in found}
    return sorted(once.values(), key=lambda each: _KINDS.index(each.kind))


def _split_kind_prefix(text: str) -> tuple[Kind | None, str]:
    """Split `kind/rest`. The kind is None without a prefix, or if the prefix is a kind of job."""
    word, slash, rest = text.partition("/")
    if not slash:
        return None, text
    try:
        return kind_named(word), rest
    except NotFound:
        return None, rest if is_workload_kind(word) else text


def _objects_with_name_part(
    cluster: ClusterView, state: State, kind: Kind, part: str, sees: Callable[[str], bool]
) -> Iterator[FoundObject]:
    """Yield the objects in the log or the State whose name contains `part`, shortest name first."""

    def key_matches(key: str) -> bool:
        name = key if "/" in part else key.rpartition("/")[2]
        return part in name.lower() and sees(f"{kind.name}/{key}")

    logged = cluster.log.search_object_keys(kind.name, part, page=MAX_SEARCH_CANDIDATES)
    keys = {
        *islice(filter(key_matches, logged), MAX_SEARCH_CANDIDATES),
        *filter(key_matches, records_of(state, kind.name)),
    }
    for key in sorted(keys, key=lambda key: (len(key), key)):
        yield FoundObject(kind, key, "")


def _key_has_exact_name(key: str, name: str) -> bool:
    return f"/{key.lower()}".endswith(f"/{name}")


def _enclosing_groups(cluster: ClusterView, state: State, match: FoundObject) -> set[str]:
    if match.kind not in _PRIMARY_KINDS:
        return set()
    if match.kind is not POD or match.key in state.pods:
        return ancestor_group_subjects(state, match)
    first = next(cluster.log.history(match.subject, limit=1))
    added = EVENT_READER.decode_event(first.type, first.line).payload
    return {f"{POD_GROUP.name}/{added.group}"} if isinstance(added, PodAdded) and added.group else set()


def to_search_result(cluster: ClusterView, state: State, ref: Ref, owner: str = "") -> SearchResult:
    """Return the hit for a job or an object, with its presence in `state`."""
    if _exists(cluster, state, ref):
        return SearchResult(ref.subject, "exists", owner)
    first = next(cluster.log.history(ref.subject, limit=1), None)
    is_later = first is not None and first.position > state.position
    return SearchResult(ref.subject, "created later" if is_later else "deleted or missing", owner)


def _exists(cluster: ClusterView, state: State, ref: Ref) -> bool:
    if find_kind(ref.kind) is not None:
        return ref.key in records_of(state, ref.kind)
    if any(
        kind.partition(".")[0] == ref.kind and ref.key in keys for kind, keys in state.read_objects.items()
    ):
        return True
    return ref in ownership_index_for(state, OwnerLookup.for_cluster(cluster), ref.namespace).jobs
