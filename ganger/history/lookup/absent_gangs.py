"""The job that stands for a gang without Pods. A gang that only labels declare exists only with its Pods."""

from ganger.domain.events import PodDeleted, PodGroupDeleted
from ganger.domain.kube.kinds import COMPOSITE_POD_GROUP, POD_GROUP
from ganger.domain.state.state import State
from ganger.history.lookup.find import AmbiguousName, format_job_list
from ganger.store.chain import StoredEvent
from ganger.store.log_reader import LogReader
lazy from ganger.history.lookup.gang_declarations import DeclarationReader, GangDeclaration


def may_be_absent(log: LogReader, key: str, until: int | None, *, after_deletion: bool) -> bool:
    """Return whether `find_declaration` can find a job for a gang. This test needs no State."""
    last = _last_event_of_gang(log, key, until)
    return last is None or (after_deletion and last.type in (PodGroupDeleted.__name__, PodDeleted.__name__))


def find_declaration(
    log: LogReader, state: State, namespace: str | None, name: str, *, after_deletion: bool, search: bool
) -> GangDeclaration | None:
    """Return the declaration of the job that stands for a gang; None if there is none, or the gang exists.

    With `after_deletion`, a job also stands for a deleted gang, if the job is newer or still wants the gang.
    With `search`, deleted jobs of any name are read if need be. Of several jobs, the newest that still wants
    the gang is taken. A `namespace` of None is any; it raises AmbiguousName if several have such a job.
    """
    if state.observed is None or (namespace is not None and _exists(state, f"{namespace}/{name}")):
        return None
    reader = DeclarationReader(log, state, name)
    likely = reader.existing_jobs(namespace)
    if namespace is not None:
        likely |= reader.namesakes(namespace)
    declarations = reader.declarations_by(likely)
    if search and not declarations:
        declarations = reader.declarations_by(reader.search_jobs(namespace))
    by_namespace = {}
    for each in sorted(declarations, key=_preference):
        key = f"{each.job.namespace}/{name}"
        last = _last_event_of_gang(log, key, state.position)
        if not _exists(state, key) and (last is None or (after_deletion and _outlives(each, last))):
            by_namespace[each.job.namespace] = each
    if len(by_namespace) > 1:
        jobs = format_job_list([each.job for each in by_namespace.values()])
        raise AmbiguousName(f"{name!r} can be the gang of {jobs}: give one of them", name=name)
    return next(iter(by_namespace.values()), None)


def _exists(state: State, key: str) -> bool:
    members = state.members_of(key)
    return key in state.groups or key in state.composites or bool(members.pending or members.bound)


def _last_event_of_gang(log: LogReader, key: str, until: int | None) -> StoredEvent | None:
    for kind in (POD_GROUP, COMPOSITE_POD_GROUP):
        for stored in log.history(f"{kind.name}/{key}", until=until, limit=1, newest_first=True):
            return stored
    return None


def _preference(declaration: GangDeclaration) -> tuple[bool, bool, str]:
    created = declaration.metadata.get("creationTimestamp") or ""
    return not declaration.repeats, declaration.end is None, created


def _outlives(declaration: GangDeclaration, last_of_gang: StoredEvent) -> bool:
    is_newer = declaration.first.position > last_of_gang.position
    return not declaration.repeats and (is_newer or declaration.end is None)
