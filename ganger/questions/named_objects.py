"""Finds objects by the names that users type: with or without a kind, or by the job that made them."""

from collections.abc import Iterable, Sequence
from itertools import chain
from typing import TYPE_CHECKING

from ganger.domain.findings.phrase import Audience, Ref
from ganger.domain.kube.kinds import POD, POD_GROUP, WORKLOAD, Kind, find_kind
from ganger.domain.kube.wording import count_noun
from ganger.questions.notes import print_note
from ganger.questions.targets import NamedObject, NameParts, split_name

if TYPE_CHECKING:
    from ganger.domain.state.state import State
    from ganger.history.lookup.find import FoundObject
    from ganger.worker.cluster import Cluster


def find_object(
    cluster: "Cluster", words: tuple[str, ...], namespace: str, position: int | None, *, only: bool = False
) -> tuple[Kind, str]:
    """Return the kind and key of the object that the user named, as of the log `position`.

    Prints the full name after an inexact match. Searches other namespaces too, unless the name includes one
    or `only` is set.
    """
    from ganger.history.lookup.find import key_with_namespace_fallback
    from ganger.history.lookup.made_by import find_gangs_and_pods_of_job
    from ganger.history.lookup.partial_names import find_by_partial_name

    parts = split_name(words)
    only |= parts.namespace is not None
    namespace, name = parts.namespace or namespace, _name_to_look_up(cluster, parts)
    state = cluster.state if position is None else cluster.state_at(position)
    kind = None if parts.kind is None else _find_non_job_kind(parts.kind)
    if kind is not None:
        expected = kind.key_of(namespace, name)
        key = expected if only else key_with_namespace_fallback(cluster, state, kind, name, namespace)
        if key != expected:
            print_note(f"{name} is {kind.singular}/{key}")
        return kind, key
    if parts.kind is None:
        return _pick_and_print_first_match(
            cluster, state, name, find_by_partial_name(cluster, state, name, namespace, only=only)
        )
    return _pick_and_print_first_match(
        cluster,
        state,
        name,
        find_gangs_and_pods_of_job(cluster, state, parts.kind, name, namespace, only=only),
    )


def job_without_gang(
    cluster: "Cluster", words: tuple[str, ...], member: tuple[Kind, str], position: int | None
) -> Ref | None:
    """Return the job that the user named, if `find_object` returned one of its Pods as `member`."""
    from ganger.history.lookup.named_jobs import JobFinder

    parts = split_name(words)
    kind, key = member
    if kind is not POD or (parts.kind is not None and _find_non_job_kind(parts.kind) is not None):
        return None
    state = cluster.state if position is None else cluster.state_at(position)
    finder = JobFinder(cluster, state, key.partition("/")[0], only=True)
    name = _name_to_look_up(cluster, parts)
    match = finder.find_of_any_kind(name) if parts.kind is None else finder.find_of_kind(parts.kind, name)
    return match if isinstance(match, Ref) else None


def find_job_or_object(
    cluster: "Cluster", words: tuple[str, ...], namespace: str, position: int | None, *, only: bool = False
) -> Ref | tuple[Kind, str]:
    """Resolve the name that the user typed to a job, or else to the kind and key of another object."""
    from ganger.advising.unread_kinds import doubting_not_found
    from ganger.history.lookup.named_jobs import JobFinder

    parts = split_name(words)
    if parts.kind is not None and _find_non_job_kind(parts.kind) is not None:
        with doubting_not_found(cluster.state, ""):
            return find_object_or_its_gang(cluster, words, namespace, position, only=only)
    only |= parts.namespace is not None
    namespace, name = parts.namespace or namespace, _name_to_look_up(cluster, parts)
    state = cluster.state if position is None else cluster.state_at(position)
    finder = JobFinder(cluster, state, namespace, only=only)
    with doubting_not_found(state, namespace if only else ""):
        match = finder.find_of_any_kind(name) if parts.kind is None else finder.find_of_kind(parts.kind, name)
    if not isinstance(match, Ref):
        return _pick_and_print_first_match(cluster, state, name, match)
    if parts.kind is None or match.key != f"{namespace}/{name}":
        print_note(f"{name} is {match.kind.lower()}/{match.key}")
    if cluster.is_observed:
        _print_last_preemption(cluster, state, match.name, match.namespace)
    return match


def _name_to_look_up(cluster: "Cluster", parts: NameParts) -> str:
    """Return a typed name in lower case, unless a gang has it as typed: its label can have capitals."""
    lowered = parts.name.lower()
    if lowered == parts.name or (parts.kind is not None and _find_non_job_kind(parts.kind) is not POD_GROUP):
        return lowered
    logged = cluster.log.search_object_keys(POD_GROUP.name, parts.name, page=100)
    return parts.name if any(parts.name in key for key in chain(cluster.state.groups, logged)) else lowered


def split_name_if_job_kind(words: tuple[str, ...]) -> NameParts | None:
    """Split a typed name into kind, namespace and name; None unless its kind is a kind of job."""
    parts = split_name(words)
    return parts if parts.kind is not None and _find_non_job_kind(parts.kind) is None else None


def _pick_and_print_first_match(
    cluster: "Cluster", state: "State", name: str, matches: "Sequence[FoundObject]"
) -> tuple[Kind, str]:
    first, *others = matches
    more = f", and {count_noun(len(others), 'other object')}" if others else ""
    verb = "has made" if first.asked else "is"
    print_note(f"{first.asked or name} {verb} {first.kind.singular}/{first.key}{more}")
    if cluster.is_observed and first.kind is POD and not first.key.endswith(f"/{name}"):
        _print_last_preemption(cluster, state, name, first.key)
    return first.kind, first.key


def _print_last_preemption(cluster: "Cluster", state: "State", name: str, pod: str) -> None:
    from ganger.domain.describing.stop_words import describe_last_eviction
    from ganger.domain.workloads.jobs.owners import owning_job_of
    from ganger.history.stops import stops_of_job

    job = (
        owning_job_of(cluster.manifest_at(state.pods[pod].manifest)["metadata"])
        if pod in state.pods
        else None
    )
    if job is None or Ref.parse(job).name != name:
        return
    if lost := describe_last_eviction(stops_of_job(cluster, state, Ref.parse(job)), names_pods=True):
        print_note(f"of its deleted Pods, {Audience().render(lost)}")


def find_object_or_its_gang(
    cluster: "Cluster", words: tuple[str, ...], namespace: str, position: int | None, *, only: bool = False
) -> tuple[Kind, str]:
    """Like `find_object`, but resolve a Kubernetes 1.35 Workload to its first gang, waiting ones first."""
    from ganger.history.lookup.find import gangs_of_workload

    kind, key = find_object(cluster, words, namespace, position, only=only)
    if kind is not WORKLOAD:
        return kind, key
    gangs = gangs_of_workload(cluster, cluster.state if position is None else cluster.state_at(position), key)
    if not gangs:
        return kind, key
    more = f", and {count_noun(len(gangs) - 1, 'other gang')}" if len(gangs) > 1 else ""
    print_note(f"workload/{key} has podgroup/{gangs[0]}{more}")
    return POD_GROUP, gangs[0]


def require_objects_exist(cluster: "Cluster", targets: Iterable[NamedObject]) -> list[tuple[Kind, str]]:
    """Return each target's kind and key. Raises NotFound, with a hint if it is in another namespace."""
    from ganger.history.lookup.find import not_found_with_hint

    found = [(target.kind, target.key) for target in targets]
    for kind, key in found:
        if cluster.get_object(kind, key) is None:
            raise not_found_with_hint(cluster.state, kind, key)
    return found


def _find_non_job_kind(name: str) -> Kind | None:
    """Return the Kind for a name such as `pod` or `podgroup.scheduling.volcano.sh`; None for job kinds."""
    if "." not in name:
        return find_kind(name)
    from ganger.domain.workloads.gang_systems.registry import adapter_for_kind

    short, _, group = name.lower().partition(".")
    kind = find_kind(short)
    return kind if kind is not None and adapter_for_kind(group, kind.name) else find_kind(name)
