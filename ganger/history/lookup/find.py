"""Finds an object by its kind and name, also in another namespace, and lists what a name can mean."""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Final, NamedTuple

from ganger.domain.errors import NotFound
from ganger.domain.kube.alpha_groups import V1ALPHA1
from ganger.domain.kube.kinds import (
    COMPOSITE_POD_GROUP,
    NODE,
    POD,
    POD_GROUP,
    WORKLOAD,
    Kind,
    not_found_error,
)
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.times import rfc3339
from ganger.domain.kube.wording import by_count, first_few
from ganger.domain.state.state import State
from ganger.store.log_reader import PAGE, LogReader
from ganger.worker.cluster_view import ClusterView
from ganger.worker.object_views import visible_record_of, visible_records_of

MAX_CANDIDATES: Final = 10

_READER_SEES_ALL_NAMESPACES: Final = ContextVar("sees_all_namespaces", default=True)


class FoundObject(NamedTuple):
    """An object found by name. If it was found through its job, `asked` names that, as in `job/llama`."""

    kind: Kind
    key: str
    asked: str

    @property
    def subject(self) -> str:
        """`Kind/namespace/name`."""
        return f"{self.kind.name}/{self.key}"


class AmbiguousName(NotFound):
    """A name can mean several objects. The message names no namespace that was not searched."""


def find_of_stored_kind(
    cluster: ClusterView, state: State, kind: Kind, namespace: str, name: str, *, only: bool
) -> FoundObject | None:
    """Return the object in `namespace`, or, unless `only` is set, in the one namespace that has had it."""
    key = kind.key_of(namespace, name)
    kinds = [kind]
    if kind in (POD_GROUP, WORKLOAD) and state.observed is not None:
        kinds += [POD_GROUP, COMPOSITE_POD_GROUP]  # ganger stores another system's gang as its own groups
    for each in kinds:
        if _has_ever_existed(cluster, state, each, key):
            return FoundObject(each, key, "")
    if kind.namespaced and not only:
        for each in kinds:
            homes = namespaces_with_name(state, each, name) or logged_namespaces_of(cluster.log, each, name)
            if len(homes) == 1:
                return FoundObject(each, each.key_of(homes[0], name), "")
            if homes:
                break
    return None


def _has_ever_existed(cluster: ClusterView, state: State, kind: Kind, key: str) -> bool:
    if visible_record_of(state, kind.name, key) is not None:
        return True
    return any(cluster.log.history(f"{kind.name}/{key}", limit=1))


def logged_namespaces_of(log: LogReader, kind: Kind, name: str) -> list[str]:
    """Return the namespaces that have ever had an object of this kind and name."""
    keys = (key.partition("/") for key in log.search_object_keys(kind.name, name, page=PAGE))
    return sorted({namespace for namespace, _, logged_name in keys if logged_name == name})


def namespaces_with_name(state: State, kind: Kind, name: str) -> list[str]:
    if not kind.namespaced:
        return []
    keys = (key.partition("/") for key in visible_records_of(state, kind.name))
    return sorted({namespace for namespace, _, found in keys if found == name})


def not_found_with_hint(state: State, kind: Kind, key: str) -> NotFound:
    """Build a NotFound error that lists the namespaces in which an object of that name does exist."""
    name = key.rpartition("/")[2]
    hints = namesake_hints(namespaces_with_name(state, kind, name))
    text = "; ".join([not_found_error(kind, name).message, *hints])
    return NotFound(text, name=name, group=kind.group, kind=kind.plural)


def with_date_of_cut(log: LogReader, error: NotFound) -> NotFound:
    """Return `error` with the date at which a pruned log or a window begins; unchanged for a whole log."""
    cut = log.head_before_start()
    if cut.position == 0:
        return error
    text = f"{error}; the log was cut at {rfc3339(cut.at)}, and omits the objects that were deleted earlier"
    return NotFound(text, name=error.name, group=error.group, kind=error.kind)


@contextmanager
def without_namesake_hints() -> Iterator[None]:
    """Answer a reader who does not see all namespaces. No filter could tell their names from other words."""
    token = _READER_SEES_ALL_NAMESPACES.set(False)
    try:
        yield
    finally:
        _READER_SEES_ALL_NAMESPACES.reset(token)


def namesake_hints(namespaces: Sequence[str]) -> list[str]:
    """Return the hint that these namespaces have the name, if there are some and the reader may know it."""
    if not namespaces or not _READER_SEES_ALL_NAMESPACES.get():
        return []
    return [found_in_namespaces_text(namespaces)]


def found_in_namespaces_text(namespaces: Sequence[str]) -> str:
    return f"found in {by_count(len(namespaces), 'namespace', 'namespaces')} {first_few(namespaces)}"


def gangs_of_workload(cluster: ClusterView, state: State, key: str) -> list[str]:
    """Return the keys of the PodGroups derived from a Kubernetes 1.35 Workload, pending ones first."""
    namespace, _, name = key.partition("/")
    gang_keys = [
        group.key
        for group in state.groups.values()
        if group.alpha is not None
        and (group.alpha.version, group.namespace) == (V1ALPHA1, namespace)
        and cluster.manifest_at(group.manifest)["spec"].get("workloadRef", {}).get("workloadName") == name
    ]
    return sorted(gang_keys, key=lambda each: (not state.members_of(each).pending, each))


def ancestor_group_subjects(state: State, match: FoundObject) -> set[str]:
    """The groups that an object is in, as `Kind/namespace/name`."""
    if match.kind is NODE:
        return set()
    key = state.pods[match.key].group if match.kind is POD else match.key
    if key is None:
        return set()
    chain = state.forest.ancestor_chain(POD_GROUP.name if match.kind is POD else match.kind.name, key)
    return {group.subject for group in chain.groups[match.kind is not POD :]}


def ambiguous_name_error(text: str, found: Sequence[FoundObject]) -> NotFound:
    return AmbiguousName(f"{text!r} can be {format_object_list(found)}: give one of them", name=text)


def format_object_list(found: Sequence[FoundObject]) -> str:
    names = [f"{each.kind.singular}/{each.key.rpartition('/')[2]}{_namespace_flag(each)}" for each in found]
    more = f" and {len(names) - MAX_CANDIDATES} more" if len(names) > MAX_CANDIDATES else ""
    return f"{', '.join(sorted(names)[:MAX_CANDIDATES])}{more}"


def format_job_list(jobs: Sequence[Ref]) -> str:
    names = [f"{ref.kind.lower()}/{ref.name} -n {ref.namespace}" for ref in sorted(jobs)[:MAX_CANDIDATES]]
    return f"{', '.join(names)}{' and more' if len(jobs) > MAX_CANDIDATES else ''}"


def _namespace_flag(found: FoundObject) -> str:
    return f" -n {found.key.partition('/')[0]}" if found.kind.namespaced else ""
