"""Finds the gangs and Pods that a job has made, by their owner references and labels, also deleted ones."""

from collections.abc import Iterable, Sequence
from difflib import get_close_matches

from ganger.domain.errors import NotFound
from ganger.domain.kube.kinds import COMPOSITE_POD_GROUP, POD, POD_GROUP, Kind, kind_named
from ganger.domain.objects import Group, Pod
from ganger.domain.state.state import State
from ganger.history.lookup.deleted import DeletedObject, find_deleted_by_name
from ganger.history.lookup.find import FoundObject, ambiguous_name_error, namesake_hints, with_date_of_cut
from ganger.interpreting.workloads.jobs.job_view import root_group_of
from ganger.interpreting.workloads.jobs.owner_lookup import OwnerLookup
from ganger.interpreting.workloads.jobs.owners import KIND_WORDS, OwnerMetadata, normalize_kind
from ganger.worker.cluster_view import ClusterView


def find_gangs_and_pods_of_job(
    cluster: ClusterView, state: State, workload: str, name: str, namespace: str, *, only: bool = False
) -> list[FoundObject]:
    """Return a job's gangs and single Pods, waiting ones first; deleted ones only if no others exist.

    `workload` is the job's kind: singular, plural or short. Unless `only` is set, a job in another namespace
    is found too, if just one namespace has it. Raises NotFound for an unknown kind or no match; the error
    suggests other namespaces or similar names.
    """
    kind = normalize_kind(workload)
    job_name = f"{kind}/{name}"
    records: list[Pod | Group] = [*state.composites.values(), *state.groups.values(), *state.pods.values()]
    near = [each for each in records if each.namespace == namespace]
    owned = _filter_by_workload(cluster, near, kind, name)
    if not owned:
        if gone := _find_deleted_gangs_of_job(cluster, state, kind, name, namespace):
            return gone
        elsewhere = _filter_by_workload(cluster, records, kind, name)
        namespaces = sorted({each.namespace for each in elsewhere})
        if not (only or namespaces) and (
            gone := _find_deleted_gangs_of_job(cluster, state, kind, name, None)
        ):
            return gone
        if only or len(namespaces) != 1:
            if not namespaces and kind not in _known_workload_kinds(cluster, records):
                kind_named(workload)
            text = f"no Pod and no PodGroup in namespace {namespace} belongs to {job_name}"
            hints = namesake_hints(namespaces) if namespaces else _similar_hints(cluster, records, kind, name)
            raise with_date_of_cut(cluster.log, NotFound("; ".join([text, *hints]), name=name, kind=workload))
        owned = elsewhere
    return [FoundObject(each_kind, key, job_name) for each_kind, key in root_groups_or_pods_of(state, owned)]


def find_by_partial_owner_name(cluster: ClusterView, state: State, part: str) -> list[FoundObject]:
    """Return the gangs and single Pods of jobs whose name contains `part` (or `namespace/part`)."""
    records: list[Pod | Group] = [*state.composites.values(), *state.groups.values(), *state.pods.values()]
    found: dict[FoundObject, None] = {}
    for record, maker in OwnerLookup.for_cluster(cluster).pair_with_owners(records):
        owner = maker.job_subject(record.namespace)
        if owner is not None and part in (owner if "/" in part else owner.rpartition("/")[2]):
            found[FoundObject(*_root_kind_and_key(state, record), owner)] = None
    return list(found)


def is_workload_kind(word: str) -> bool:
    """Whether `word` is a well-known kind of workload, in singular, plural or short."""
    return normalize_kind(word) in KIND_WORDS


def _known_workload_kinds(cluster: ClusterView, records: Sequence[Pod | Group]) -> set[str]:
    """Return the well-known workload kinds, plus the kinds of the owners of these Pods and groups."""
    owners = {
        owner.kind.lower()
        for _, each in OwnerLookup.for_cluster(cluster).pair_with_owners(records)
        for owner in each.owners
    }
    return {*KIND_WORDS, *owners}


def _similar_hints(cluster: ClusterView, records: Sequence[Pod | Group], kind: str, name: str) -> list[str]:
    known = {
        maker
        for _, each in OwnerLookup.for_cluster(cluster).pair_with_owners(records)
        for maker in each.candidate_job_names(kind)
    }
    similar = get_close_matches(name, sorted(known))
    return [f"similar: {', '.join(f'{kind}/{each}' for each in similar)}"] if similar else []


def _find_deleted_gangs_of_job(
    cluster: ClusterView, state: State, kind: str, name: str, namespace: str | None
) -> list[FoundObject]:
    """Return a job's deleted gangs and single Pods. Finds only those whose name contains the job's."""
    gone = find_deleted_by_name(cluster, state, name, namespace)
    return deleted_gangs_and_lone_pods(
        [
            each
            for each in gone
            if name in OwnerMetadata.from_metadata(each.metadata).candidate_job_names(kind)
        ],
        f"{kind}/{name}",
    )


def deleted_gangs_and_lone_pods(gone: Sequence[DeletedObject], asked: str) -> list[FoundObject]:
    """Return deleted objects with members replaced by their group. Raises NotFound for several namespaces."""
    wholes = (
        FoundObject(POD_GROUP if each.group else each.kind, each.group or each.key, asked)
        for each in sorted(gone, key=lambda each: each.started)
    )
    found = list(dict.fromkeys(wholes))
    if len({each.key.partition("/")[0] for each in found}) > 1:
        raise ambiguous_name_error(asked, found)
    return found


def _filter_by_workload(
    cluster: ClusterView, records: Sequence[Pod | Group], kind: str, name: str
) -> list[Pod | Group]:
    return [
        record
        for record, each in OwnerLookup.for_cluster(cluster).pair_with_owners(records)
        if name in each.candidate_job_names(kind)
    ]


def root_groups_or_pods_of(state: State, records: Iterable[Pod | Group]) -> list[tuple[Kind, str]]:
    """Return the root group of each record, or the Pod itself if it has none; waiting ones first."""
    is_waiting: dict[tuple[Kind, str], bool] = {}
    for record in records:
        kind, key = _root_kind_and_key(state, record)
        waits = record.node is None and not record.terminal if isinstance(record, Pod) else False
        is_waiting[kind, key] = is_waiting.get((kind, key), False) or waits
    return sorted(is_waiting, key=lambda each: not is_waiting[each])


def _root_kind_and_key(state: State, record: Pod | Group) -> tuple[Kind, str]:
    root = root_group_of(state, record)
    if root is None:
        return POD, record.key
    return (POD_GROUP if root.kind == POD_GROUP.name else COMPOSITE_POD_GROUP), root.key
