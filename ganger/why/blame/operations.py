"""The changes and the operations in a log. Each part of the log is read once for all jobs of a State."""

from collections.abc import Callable, Hashable, Iterator, Sequence
from functools import cached_property, partial
from typing import Final

from msgspec.structs import replace

from ganger.domain.events import PodDeleted, PodUpdated
from ganger.domain.kube.kinds import PERSISTENT_VOLUME_CLAIM
from ganger.domain.kube.times import SECOND
from ganger.history.followed_pods import decode_in_order, read_events_of
from ganger.history.lasting_changes import LoggedChanges, limits_of, read_changes
from ganger.history.recent_versions import WEEK_US, RecentVersions, is_dump
from ganger.interpreting.describing.operations import LONGEST_US, OutageStage, join_changes, outage_stage
from ganger.interpreting.findings.changes import Action, Blame, Change, Operation
from ganger.interpreting.findings.stops import StopCause
from ganger.interpreting.workloads.lives.pod_life import LOG_DELAY_US
from ganger.interpreting.workloads.stops.signs import signs_in
from ganger.why.blame.grown_services import growths_of_services
from ganger.why.case.case import Case

_EVENTS_AFTER_CORDON: Final = 50
_NODES_WITH_EVIDENCE: Final = 32
"""How far an eviction is looked for, so that the cost does not grow with the events of Pods."""

type _Stop = Callable[[], None]
"""Raises an error to end the reading."""


class _Part:
    """The changes of cluster-wide objects, of namespaces, or of services. No operation spans two."""

    def __init__(self, changes: LoggedChanges) -> None:
        self.changes = changes

    @cached_property
    def operations(self) -> list[Operation]:
        return join_changes(self.changes.made())

    @cached_property
    def operation_by_change(self) -> dict[Hashable, Operation]:
        return {change.identity: each for each in self.operations for change in each.changes}


def lasting_changes(case: Case, stop: _Stop) -> Blame:
    """Return the week's changes that are in effect, the oldest first, and what the log lacks of that week.

    The objects of other namespaces than the job's are only included if they have been read already.
    """
    if is_dump(case.cluster, case.state):
        return Blame()
    changes = (change for part in _parts(case, stop) for change in part.changes.lasting)
    limits = case.cached_for_all_jobs(
        lambda _: tuple(limits_of(RecentVersions(case.cluster.log, case.state, case.now, stop), case.now)),
        (limits_of, case.now),
    )
    return Blame(tuple(sorted(changes, key=lambda change: change.position)), limits)


def changes_lasting_since(case: Case, since: int, stop: _Stop) -> list[Change]:
    """Return the changes after the time `since` that are in effect. No older change is read."""
    return [change for part in _parts(case, stop, since) for change in part.changes.lasting]


def changes_made_since(case: Case, since: int, stop: _Stop) -> list[Change]:
    """Return the changes after the time `since`, with those that were taken back. No older change is read."""
    return [change for part in _parts(case, stop, since) for change in part.changes.made()]


def may_have_changes_since(case: Case, position: int, stop: _Stop) -> bool:
    """Return False if no change after `position` is in effect. That spares reading the rest of the week."""
    if _known_parts(case, None) or position <= case.cluster.log.position_at(case.now - WEEK_US):
        return True
    since = case.cluster.event(position).at - SECOND  # objects have their creation time in whole seconds
    return bool(changes_lasting_since(case, since, stop))


def operations_of(case: Case, blamed: Sequence[Change]) -> tuple[Operation, ...]:
    """Return the whole operations of some `lasting_changes` or changes of the job, the oldest first."""
    return tuple(_completed(case, whole_operations(case, blamed), lambda: None))


def whole_operations(case: Case, changes: Sequence[Change]) -> list[Operation]:
    """Return the same as `operations_of` in any order, without reading whether nodes were drained."""
    parts = list(_parts(case, lambda: None))
    found: dict[Hashable, Operation] = {}
    own = []
    for change in changes:
        wholes = (part.operation_by_change.get(change.identity) for part in parts)
        if change.action is not Action.RESUBMITTED and (whole := next(filter(None, wholes), None)):
            found[whole.changes[0].identity] = whole
        else:
            own.append(change)
    return [*found.values(), *join_changes(own)]


def operations_since(case: Case, since: int, stop: _Stop) -> list[Operation]:
    """Return the operations that have a change after the time `since`, the oldest first.

    For NO_JOB, they are of all namespaces. Within the week, they are the operations that blame names.
    """
    begin = since - LONGEST_US if since < case.now - WEEK_US else None
    operations = (each for part in _parts(case, stop, begin) for each in part.operations)
    return list(_completed(case, [each for each in operations if each.changes[-1].at > since], stop))


def _parts(case: Case, stop: _Stop, since: int | None = None) -> Iterator[_Part]:
    """Yield the parts that concern a job, from the time `since`, or else of the last week."""
    if is_dump(case.cluster, case.state):
        return
    known = _known_parts(case, since)
    has_read_all = (_read_services, True) in known
    namespace = "" if has_read_all else case.ref.namespace
    with_storage = not namespace or (None, True) in known or _has_had_claims(case)
    readers: dict[Hashable, Callable[[RecentVersions], LoggedChanges]] = {
        (None, with_storage): partial(read_changes, namespace=None, with_storage=with_storage),
        namespace: partial(read_changes, namespace=namespace),
        (_read_services, not namespace): partial(_read_services, case, of_all=not namespace),
    }
    for name, read in readers.items():
        if name not in known:
            known[name] = _Part(read(RecentVersions(case.cluster.log, case.state, case.now, stop, since)))
        yield known[name]


def _known_parts(case: Case, since: int | None) -> dict[Hashable, _Part]:
    return case.cached_for_all_jobs(lambda _: dict[Hashable, _Part](), (_Part, case.now, since))


def _has_had_claims(case: Case) -> bool:
    """Whether the job's namespace has ever had a volume claim. The job itself may exist only on a copy."""
    return bool(
        case.cluster.log.subjects_with_prefix(f"{PERSISTENT_VOLUME_CLAIM.name}/{case.ref.namespace}/")
    )


def _read_services(case: Case, week: RecentVersions, *, of_all: bool) -> LoggedChanges:
    growths = growths_of_services(case, week, of_all=of_all)
    return LoggedChanges([each for each in growths if each.pods], lambda: growths)


def _completed(case: Case, operations: Sequence[Operation], stop: _Stop) -> Iterator[Operation]:
    for operation in sorted(operations, key=lambda each: each.changes[0].position):
        stop()
        yield replace(operation, was_drained=_was_drained(case, operation))


def _was_drained(case: Case, operation: Operation) -> bool:
    """Whether Pods were evicted from each cordoned node, or from one if all the nodes were then deleted."""
    cordons = [each for each in operation.changes if outage_stage(each) is OutageStage.CORDON]
    deleted = {each.ref for each in operation.changes if each.action is Action.DELETED}
    evictions = (
        case.cached_for_all_jobs(partial(_has_eviction_after, each), (_has_eviction_after, each.identity))
        for each in cordons[:_NODES_WITH_EVIDENCE]
    )
    if deleted.issuperset(each.ref for each in cordons):
        return any(evictions)
    return len(cordons) <= _NODES_WITH_EVIDENCE and all(evictions)


def _has_eviction_after(cordon: Change, case: Case) -> bool:
    log = case.cluster.log
    ends = min(cordon.taken_back or case.now, cordon.at + LONGEST_US)
    of_node = log.history(
        cordon.ref.subject, after=cordon.position, until=case.state.position, limit=_EVENTS_AFTER_CORDON
    )
    changed_at = {
        f"Pod/{event.payload.key}": event.at
        for event in decode_in_order(of_node)
        if isinstance(event.payload, PodUpdated | PodDeleted) and event.at <= ends
    }
    if not changed_at:
        return False
    until = min(log.position_at(max(changed_at.values()) + LOG_DELAY_US), case.state.position)
    of_pods = read_events_of(log, changed_at, until, after=cordon.position)
    signs = (sign for event in of_pods for _, _, sign in signs_in(event))
    return any(sign.cause is StopCause.EVICTED and not (sign.detail or sign.is_no_stop) for sign in signs)
