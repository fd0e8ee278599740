"""The writes of a period: the events at which a change of the cluster can take effect for a job."""

from collections.abc import Iterable, Iterator, Sequence
from operator import attrgetter
from typing import Final, NamedTuple

from ganger.domain.kube import kinds
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.times import SECOND
from ganger.history.lasting_changes import (
    changes_between_versions,
    versions_for_namespace,
    without_consequences,
)
from ganger.history.lookup.recorded_kinds import find_recorded_kind
from ganger.history.recent_versions import RecentVersions, Version
from ganger.interpreting.describing.operations import grouped, is_note
from ganger.interpreting.describing.recoveries import NODE_START_US, is_improvement
from ganger.interpreting.findings.changes import SCHEDULER_CONFIGURATION, Action, Change
from ganger.interpreting.workloads.kind_traits import traits_of

_LONGEST_REPLY_US: Final = 60 * SECOND
_BOOKKEEPING: Final = (("metadata", "annotations"), ("metadata", "finalizers"))


class Write(NamedTuple):
    """A new version of an object, with the `changes` that it makes or that it puts into effect."""

    position: int
    at: int
    changes: Sequence[Change]


def read_writes(period: RecentVersions, namespace: str, named: Iterable[Ref]) -> list[Write]:
    """Return the writes of the cluster, of a namespace and of the `named` objects, the oldest first.

    Unlike the operations of `read_changes`, they include each repair, such as the end of a short cordon.
    """
    own = set(_kinds_and_keys(named))
    versions = [
        each for each in versions_for_namespace(period, namespace) if (each.kind, each.key) not in own
    ]
    for kind, key in sorted(own):
        versions += period.of_objects(kind, [key])
    writes: list[Write] = []
    for of_object in grouped(versions, lambda each: (each.kind, each.key)):
        writes += _writes_of_object(period, of_object, is_named=(of_object[0].kind, of_object[0].key) in own)
    return sorted(writes, key=lambda each: each.position)


def _kinds_and_keys(refs: Iterable[Ref]) -> Iterator[tuple[str, str]]:
    """Yield the objects as the log names them, except for nodes, jobs and their Pods."""
    for ref in refs:
        stored = kinds.find_kind(ref.kind)
        if stored is not None and stored is not kinds.NODE and not stored.traits.belongs_to_job:
            yield stored.name, ref.key
        elif recorded := find_recorded_kind(ref.kind):
            yield recorded.qualified_name, ref.key


def _writes_of_object(
    period: RecentVersions, versions: Sequence[Version], *, is_named: bool
) -> Iterator[Write]:
    """Yield the writes of one object.

    A change can take effect only with a controller's reply: a node loses the taint of its cordon, or a quota
    gets its new status. So a reply stands for that change, and the start of a node for its creation.
    """
    changes = changes_between_versions(period, versions, with_routine=is_named)
    history = [each for each in changes if traits_of(each.kind).gauges or not is_note(each)]
    if _existed_before(period, versions[0]):
        history = [each for each in history if each.position != versions[0].event.position]
    changed_at = {each.position for each in history}
    made_at = {
        each[0].position: each for each in grouped(without_consequences(history), attrgetter("position"))
    }
    latest: list[Change] = []
    reply_until = 0
    for event in (each.event for each in versions):
        made = made_at.get(event.position, [])
        if not (latest and all(_completes_creation(latest[0], each) for each in made)):
            latest = [each for each in made if not _is_bookkeeping(each)] or made
        if latest and (event.position in changed_at or event.at < reply_until):
            yield Write(event.position, event.at, latest)
        reply_until = event.at + _LONGEST_REPLY_US if made else 0


def _existed_before(period: RecentVersions, first: Version) -> bool:
    """Whether an object's first version is no change, as when a recorder lists an old object late."""
    if first.kind == SCHEDULER_CONFIGURATION:
        return True
    return first.manifest is not None and not period.is_creation(first.event, first.manifest)


def _completes_creation(earlier: Change, change: Change) -> bool:
    """Whether a new node or claim is getting ready. A new queue or policy is complete from the start."""
    is_early_update = change.action is Action.UPDATED and change.at - earlier.at < NODE_START_US
    if earlier.action is not Action.CREATED or not is_early_update:
        return False
    if change.kind == kinds.NODE.name:
        return is_improvement(change.fields[0]) and change.fields[0].path != ("spec", "unschedulable")
    return traits_of(change.kind).is_claim


def _is_bookkeeping(change: Change) -> bool:
    return any(each.path[:2] in _BOOKKEEPING for each in change.fields)
