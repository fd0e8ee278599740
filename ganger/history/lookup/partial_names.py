"""Finds a gang, a Pod or a Node by a part of its name, or by the name of the job that made it."""

from collections.abc import Callable, Iterator, Sequence
from difflib import get_close_matches
from functools import cache
from typing import Final

from ganger.domain.errors import NotFound
from ganger.domain.kube.kinds import COMPOSITE_POD_GROUP, NODE, POD, POD_GROUP
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.wording import count_noun
from ganger.domain.objects import Group, Pod
from ganger.domain.queue.queue import OWN_PLUGIN
from ganger.domain.state.state import State
from ganger.history.lookup.deleted import DeletedObject, find_deleted_by_name
from ganger.history.lookup.find import (
    MAX_CANDIDATES,
    FoundObject,
    ambiguous_name_error,
    ancestor_group_subjects,
    format_job_list,
    format_object_list,
    with_date_of_cut,
)
from ganger.history.lookup.made_by import deleted_gangs_and_lone_pods, root_groups_or_pods_of
from ganger.interpreting.workloads.jobs.owner_lookup import OwnerLookup
from ganger.interpreting.workloads.jobs.owners import OwnerMetadata
from ganger.interpreting.workloads.jobs.ownership import namespaces_in, ownership_index_for
from ganger.worker.cluster_view import ClusterView
from ganger.worker.object_views import record_of, visible_records_of

_SIMILARITY_CUTOFF: Final = 0.75
_SHORT_NAME_CUTOFF: Final = 0.65
"""One wrong letter is a third of a name such as `llm`."""


def find_by_partial_name(
    cluster: ClusterView, state: State, text: str, namespace: str, *, only: bool = False
) -> list[FoundObject]:
    """Find the one Pod, group or Node whose name equals or contains `text`.

    Groups win over their members, `namespace` over other namespaces (which `only` excludes), and Nodes come
    last. Deleted Pods and groups are the last resort, unless `text` is exactly their name or their job's.

    Several objects are returned, waiting ones first, only if all belong to a job named `text`. Otherwise
    raises NotFound, which lists the ambiguous matches or similar names.
    """
    candidates = list(_searchable_objects(state))
    near = [each for each in candidates if not each.kind.namespaced or each.key.startswith(f"{namespace}/")]
    places = (namespace,) if only else (namespace, None)
    deleted_in = cache(lambda place: list(find_deleted_by_name(cluster, state, text, place)))
    for place in places:
        like = _filter_by_name_substring(near if place else candidates, text)
        if not _has_exact_name(cluster, state, like, text) and (
            gone := _deleted_objects_named(deleted_in(place), text)
        ):
            return gone
        if like:
            break
    if found := _select_unambiguous_matches(cluster, state, near if only else candidates, text, namespace):
        return found
    for place in places:
        if found := _single_deleted_match(deleted_in(place), text):
            return found
    where = f"in namespace {namespace} " if only else ""
    message = f"nothing {where}has {text!r} in its name{_did_you_mean_hint(cluster, state, text)}"
    raise with_date_of_cut(cluster.log, NotFound(message, name=text))


def _did_you_mean_hint(cluster: ClusterView, state: State, text: str) -> str:
    """Suggest a name in another namespace, else a similar name. Jobs come before their Pods."""
    ownerships = (
        ownership_index_for(state, OwnerLookup.for_cluster(cluster), each) for each in namespaces_in(state)
    )
    tops = (node for each in ownerships for node in each.jobs.values() if node.parent is None)
    jobs, objects = [node.ref for node in tops if node.read is not None], list(_searchable_objects(state))
    for label, choose in (("elsewhere", _filter_by_name_substring), ("similar", _filter_by_similar_name)):
        if found_jobs := choose(jobs, text):
            return f"; {label}: {format_job_list(found_jobs)}"
        if found := choose(objects, text):
            return f"; {label}: {format_object_list(_drop_group_members(state, found))}"
    return "" if state.observed is None else f"; for a job of a kind that is not declared, write KIND/{text}"


def objects_with_similar_name(state: State, text: str, sees: Callable[[str], bool]) -> list[FoundObject]:
    """Return a few objects whose name `text` may be a misspelling of. `sees` filters by visibility."""
    candidates = [each for each in _searchable_objects(state) if sees(each.subject)]
    return _drop_group_members(state, _filter_by_similar_name(candidates, text))[:MAX_CANDIDATES]


def _filter_by_name_substring[Named: (FoundObject, Ref)](
    candidates: Sequence[Named], text: str
) -> list[Named]:
    return [each for each in candidates if text in each.key.rpartition("/")[2]]


def _filter_by_similar_name[Named: (FoundObject, Ref)](candidates: Sequence[Named], text: str) -> list[Named]:
    """Return the candidates whose name, or a word in it, is nearly `text`."""
    words = {each: _name_variants(each) for each in candidates}
    cutoff = _SIMILARITY_CUTOFF if len(text) > 3 else _SHORT_NAME_CUTOFF
    near = set(get_close_matches(text, sorted(set().union(*words.values())), cutoff=cutoff))
    return [each for each in candidates if near & words[each]]


def _name_variants(found: FoundObject | Ref) -> set[str]:
    """Return a name, its words, and the name without its last `-` part (often a Pod's job)."""
    name = found.key.rpartition("/")[2]
    return {name, name.rpartition("-")[0], *(word for word in name.split("-") if word.isalpha())}


def _select_unambiguous_matches(
    cluster: ClusterView, state: State, candidates: Sequence[FoundObject], text: str, namespace: str
) -> list[FoundObject]:
    """Return the best match for `text` among `candidates`, if any. Raises NotFound if ambiguous."""
    for matches in (
        [each for each in candidates if each.key.rpartition("/")[2] == text],
        _filter_by_name_substring(candidates, text),
    ):
        scheduled = [each for each in matches if each.kind is not NODE]
        near = [each for each in scheduled if each.key.startswith(f"{namespace}/")]
        for some in (near, scheduled, matches):
            outermost = _drop_group_members(state, some)
            if len(outermost) == 1:
                return outermost
            if outermost and (made := _matches_if_all_owned_by_job(cluster, state, outermost, text)):
                return made
            if outermost and (group := _find_missing_pod_group(state, outermost)):
                if _has_unreadable_min_count(state, state.pods[outermost[0].key]):
                    return outermost[:1]
                members = count_noun(len(outermost), "Pod")
                told = f"{text!r} is {members} of PodGroup {group}, which does not exist or was not read"
                raise NotFound(f"{told}: save the PodGroups, too", name=text)
            if outermost:
                raise ambiguous_name_error(text, outermost)
    return []


def _has_exact_name(cluster: ClusterView, state: State, matches: Sequence[FoundObject], name: str) -> bool:
    """Whether one of `matches`, or its workload, has exactly this name."""
    if any(each.key.rpartition("/")[2] == name for each in matches):
        return True
    records = (record_of(state, each.kind.name, each.key) for each in matches)
    owned = [each for each in records if isinstance(each, Pod | Group)]
    return any(
        made.has_job_named(name) for _, made in OwnerLookup.for_cluster(cluster).pair_with_owners(owned)
    )


def _deleted_objects_named(gone: Sequence[DeletedObject], text: str) -> list[FoundObject]:
    """Return the deleted objects named exactly `text`, else those of the job named `text`."""
    if exact := [each for each in gone if each.key.partition("/")[2] == text]:
        return _single_deleted_match(exact, text)
    return deleted_gangs_and_lone_pods(
        [each for each in gone if OwnerMetadata.from_metadata(each.metadata).has_job_named(text)], text
    )


def _single_deleted_match(meant: Sequence[DeletedObject], text: str) -> list[FoundObject]:
    """Return the one deleted match, if any, preferring a group to its Pods. Raises NotFound if many."""
    groups = {each.key for each in meant if each.kind is POD_GROUP}
    found = [FoundObject(each.kind, each.key, "") for each in meant if each.group not in groups]
    if len(found) > 1:
        raise ambiguous_name_error(text, found)
    return found


def _find_missing_pod_group(state: State, found: Sequence[FoundObject]) -> str | None:
    """Return the PodGroup that all these Pods refer to, if it does not exist; else None."""
    groups = {state.pods[each.key].group if each.kind is POD else None for each in found}
    group = groups.pop()
    return None if groups or group is None or group in state.groups else str(group)


def _has_unreadable_min_count(state: State, pod: Pod) -> bool:
    """Return whether the Pod's gang is declared only on its Pods, which give no valid minimum size."""
    entity = state.entity_of(pod)
    return entity is not None and entity.gate is not None and entity.gate.plugin == OWN_PLUGIN


def _matches_if_all_owned_by_job(
    cluster: ClusterView, state: State, matches: Sequence[FoundObject], name: str
) -> list[FoundObject]:
    if len({each.key.partition("/")[0] for each in matches}) > 1 or any(
        each.kind is not POD for each in matches
    ):
        return []
    made = list(OwnerLookup.for_cluster(cluster).pair_with_owners([state.pods[each.key] for each in matches]))
    if not all(each.has_job_named(name) for _, each in made):
        return []
    return [
        FoundObject(kind, key, name)
        for kind, key in root_groups_or_pods_of(state, [record for record, _ in made])
    ]


def _drop_group_members(state: State, found: Sequence[FoundObject]) -> list[FoundObject]:
    """Drop the objects whose group is in the list too."""
    subjects = {each.subject for each in found}
    return [each for each in found if not subjects & ancestor_group_subjects(state, each)]


def _searchable_objects(state: State) -> Iterator[FoundObject]:
    for kind in (COMPOSITE_POD_GROUP, POD_GROUP, POD, NODE):
        for key in visible_records_of(state, kind.name):
            yield FoundObject(kind, key, "")
