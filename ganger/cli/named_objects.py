"""Finds objects by the names that users type: with or without a kind, or by the job that made them."""

from collections.abc import Iterable, Sequence
from typing import TYPE_CHECKING

from ganger.cli.console import print_note
from ganger.cli.targets import NamedObject, NameParts, split_name
from ganger.domain.findings.phrase import Audience, Ref
from ganger.domain.kube.kinds import POD, POD_GROUP, WORKLOAD, Kind, find_kind
from ganger.domain.kube.wording import count_noun

if TYPE_CHECKING:
    from ganger.domain.state.state import State
    from ganger.history.lookup.find import FoundObject
    from ganger.worker.cluster import Cluster


def find_object(
    cluster: "Cluster", words: tuple[str, ...], namespace: str, position: int | None, *, only: bool = False
) -> tuple[Kind, str]:
    """Return the object that `words` name, as of `position`. A note names it if `words` are inexact.

    It can be in another namespace than `namespace`, unless `words` name one or it must be there `only`.
    """
    from ganger.history.lookup.find import resolve_key
    from ganger.history.lookup.made_by import find_made_by_workload
    from ganger.history.lookup.named_like import find_by_partial_name

    parts = split_name(words)
    only |= parts.namespace is not None
    namespace, name = parts.namespace or namespace, parts.name.lower()
    state = cluster.state if position is None else cluster.state_at(position)
    kind = None if parts.kind is None else _non_job_kind_named(parts.kind)
    if kind is not None:
        expected = kind.key_of(namespace, name)
        key = expected if only else resolve_key(cluster, state, kind, name, namespace)
        if key != expected:
            print_note(f"{name} is {kind.singular}/{key}")
        return kind, key
    if parts.kind is None:
        return _pick_first_match(
            cluster, state, name, find_by_partial_name(cluster, state, name, namespace, only=only)
        )
    return _pick_first_match(
        cluster, state, name, find_made_by_workload(cluster, state, parts.kind, name, namespace, only=only)
    )


def find_job_or_object(
    cluster: "Cluster", words: tuple[str, ...], namespace: str, position: int | None, *, only: bool = False
) -> Ref | tuple[Kind, str]:
    """Return the job that `words` name, or else an object as `find_gang` finds it."""
    from ganger.history.lookup.named_jobs import JobFinder

    parts = split_name(words)
    if parts.kind is not None and _non_job_kind_named(parts.kind) is not None:
        return find_gang(cluster, words, namespace, position, only=only)
    only |= parts.namespace is not None
    namespace, name = parts.namespace or namespace, parts.name.lower()
    state = cluster.state if position is None else cluster.state_at(position)
    finder = JobFinder(cluster, state, namespace, only=only)
    found = finder.find_of_any_kind(name) if parts.kind is None else finder.find_of_kind(parts.kind, name)
    if not isinstance(found, Ref):
        return _pick_first_match(cluster, state, name, found)
    if parts.kind is None or found.key != f"{namespace}/{name}":
        print_note(f"{name} is {found.kind.lower()}/{found.key}")
    if cluster.is_observed:
        _note_lost_pods(cluster, state, found.name, found.namespace)
    return found


def parse_job_name(words: tuple[str, ...]) -> NameParts | None:
    """The parts of `words` if they begin with a kind that can only be that of a job."""
    parts = split_name(words)
    return parts if parts.kind is not None and _non_job_kind_named(parts.kind) is None else None


def _pick_first_match(
    cluster: "Cluster", state: "State", name: str, found: "Sequence[FoundObject]"
) -> tuple[Kind, str]:
    """Return the first match for `name`, and print a note that names it."""
    first, *others = found
    more = f", and {count_noun(len(others), 'other object')}" if others else ""
    verb = "has made" if first.asked else "is"
    print_note(f"{first.asked or name} {verb} {first.kind.singular}/{first.key}{more}")
    if cluster.is_observed and first.kind is POD and not first.key.endswith(f"/{name}"):
        _note_lost_pods(cluster, state, name, first.key.partition("/")[0])
    return first.kind, first.key


def _note_lost_pods(cluster: "Cluster", state: "State", job: str, namespace: str) -> None:
    from ganger.history.observed_preemptions import deleted_pods_preemption

    if (lost := deleted_pods_preemption(cluster, state, job, namespace)) is not None:
        print_note(f"of its deleted Pods, {Audience().render(lost.phrase)}")


def find_gang(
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


def require_existing(cluster: "Cluster", targets: Iterable[NamedObject]) -> list[tuple[Kind, str]]:
    """Return the kind and key of each target. Raises NotFound, naming namespaces that have that name."""
    from ganger.history.lookup.find import not_found_with_hint

    found = [(target.kind, target.key) for target in targets]
    for kind, key in found:
        if cluster.get_object(kind, key) is None:
            raise not_found_with_hint(cluster.state, kind, key)
    return found


def _non_job_kind_named(name: str) -> Kind | None:
    """The kind that `name` means, None for a workload. As kubectl prints them, gangs of other systems have
    names such as `podgroup.scheduling.volcano.sh`."""
    if "." not in name:
        return find_kind(name)
    from ganger.domain.workloads.gang_systems.registry import adapter_for_kind

    short, _, group = name.lower().partition(".")
    kind = find_kind(short)
    return kind if kind is not None and adapter_for_kind(group, kind.name) else find_kind(name)
