"""Finds the change that ended a wait: the job had its obstacle just before that change, but not after it.

The checks of `why` decide this on the logged States, so no kind of object needs a rule of its own. Only if
they see the obstacle until the end, a change is chosen by its object: one that the cause names, or a node
that the job got. Of the operation to which that change belongs, `credit.py` keeps what the job needed.
"""

from bisect import bisect_left
from collections.abc import Collection, Sequence
from dataclasses import replace
from typing import Final, NamedTuple

from msgspec import structs

from ganger.audit.periods.examination import key_of_cause
from ganger.audit.story.credit import Placement, is_of_unused_node, needed_changes
from ganger.audit.story.past_job import PastJob
from ganger.domain.errors import PluginError
from ganger.domain.kube.phrase import Ref, refs_in
from ganger.domain.kube.times import SECOND
from ganger.history.recent_versions import RecentVersions
from ganger.history.times.moments import Moment
from ganger.history.writes import Write, read_writes
from ganger.interpreting.describing.operations import join_changes
from ganger.interpreting.describing.recoveries import is_improvement, is_worsening
from ganger.interpreting.findings.changes import Action, Change, Operation
from ganger.interpreting.findings.finding import Finding
from ganger.interpreting.workloads.lives.pod_life import LOG_DELAY_US
from ganger.why.blame.undoing import OBJECT_ACTIONS, UndoneCopies
from ganger.why.case.case import Case
from ganger.why.checks.runner import findings_of
from ganger.why.doors.audit import Release

LONGEST_REACTION_US: Final = 300 * SECOND
"""Another scheduler retries a Pod within this time."""

STALE_REFUSAL_US: Final = 10 * SECOND
"""So long after a change, a program can still report a refusal that it had decided before."""

_MAX_TESTED_RELEASES: Final = 5


class EndedWait(NamedTuple):
    """A wait that had its `cause` at `since`. `has_passed`: the job then passed that stage."""

    cause: Finding
    since: Moment
    last_refused_at: int
    end: Moment
    has_passed: bool


def operations_that_ended(
    wait: EndedWait, past: PastJob, placement: Placement, usable_nodes: Collection[str] = ()
) -> list[Operation]:
    """Return the needed parts of the operations that ended `wait`; none if a job's end or the like did."""
    last = None if past.is_snapshot else past.case_at(wait.end.position - 1)
    if last is None:
        return []
    named = {*wait.cause.objects, *refs_in(wait.cause.facts)}
    positions = range(max(wait.since.position, past.first_state) + 1, wait.end.position)
    since = wait.since.now - LOG_DELAY_US  # a creationTimestamp is older than its event
    versions = RecentVersions(
        last.cluster.log, last.state, last.now, lambda: None, since, positions=positions
    )
    all_writes = read_writes(versions, last.ref.namespace, named)
    writes = [each for each in all_writes if each.at >= wait.last_refused_at - STALE_REFUSAL_US]
    if not writes:
        return []
    if not _is_blocked(wait, past, wait.end.position - 1, wait.end.now):
        changes = _changes_that_unblocked(wait, past, writes)
    elif wait.has_passed:
        nodes = {Ref("Node", "", each) for each in placement or usable_nodes}
        others = {each for each in named if not placement or each.kind != "Node"}
        changes = _last_helpful_changes(wait, writes, nodes | others)
    else:
        return []
    if not changes:
        return []
    every = {each.identity: each for write in all_writes for each in write.changes}
    operations = join_changes(every.values())
    needed = {each.identity for each in _needed_with(changes, operations, wait, past, placement)}
    parts = ((each, tuple(one for one in each.changes if one.identity in needed)) for each in operations)
    return [structs.replace(operation, changes=part) for operation, part in parts if part]


def job_that_unblocked(wait: EndedWait, past: PastJob, releases: Sequence[Release]) -> str | None:
    """Return the job with whose end the obstacle went away; None if that was none of the last `releases`."""
    for release in sorted(releases, reverse=True)[:_MAX_TESTED_RELEASES]:
        if _is_blocked(wait, past, release.position, wait.end.now):
            return None
        if _is_blocked(wait, past, release.position - 1, wait.end.now):
            return release.job
    return None


def _needed_with(
    last: Sequence[Change],
    operations: Sequence[Operation],
    wait: EndedWait,
    past: PastJob,
    placement: Placement,
) -> Sequence[Change]:
    """Return what the job needed of the operations of the `last` changes, and of later changes of its nodes.

    A node that already has a Pod of the job cannot be tested, since that Pod would stay there on the copy.
    """
    joined = [one for each in operations if any(one in last for one in each.changes) for one in each.changes]
    unused = [each for each in joined if is_of_unused_node(each, placement)]
    likely = [each for each in joined if not is_of_unused_node(each, placement)]
    of_own_nodes = [each for each in likely if each.kind == "Node" and each.ref.name in placement]
    evident = [each for each in likely if each in last] + of_own_nodes
    case = past.case_at(wait.end.position - 1)
    can_be_undone = all(each.action in OBJECT_ACTIONS for each in joined)
    if case is None or not can_be_undone or (len(likely) == 1 and not unused):
        return evident
    occupied = {node for node, pods in placement.items() if any(pod.node for pod in pods)}
    certain = [each for each in of_own_nodes if each.ref.name in occupied]
    testable = [each for each in likely if each.kind != "Node" or each.ref.name not in occupied]
    if unused:  # the job may have preferred a node that came later
        testable += _later_changes_of_nodes(operations, joined, placement.keys() - occupied)
    copies = UndoneCopies(replace(case, now=wait.end.now), [*unused, *testable])

    def is_blocked_without(changes: list[Change]) -> bool:
        copy = copies.case_without(changes)
        return copy is None or _has_obstacle(wait, copy)

    needed = needed_changes(unused, testable, is_blocked_without)
    return evident if needed is None else [*certain, *needed]


def _later_changes_of_nodes(
    operations: Sequence[Operation], joined: Sequence[Change], nodes: Collection[str]
) -> list[Change]:
    """Return the other changes that may have improved `nodes`, since the first of the `joined` changes."""
    first = min(each.position for each in joined)
    known = {each.identity for each in joined}
    changes = (one for each in operations for one in each.changes if one.identity not in known)
    of_nodes = (each for each in changes if each.kind == "Node" and each.ref.name in nodes)
    return [each for each in of_nodes if each.position > first and _can_help(each)]


def _changes_that_unblocked(wait: EndedWait, past: PastJob, writes: Sequence[Write]) -> Sequence[Change]:
    def is_free_before(write: Write) -> bool:
        return not _is_blocked(wait, past, write.position - 1, write.at)

    count = len(writes)
    if is_free_before(writes[-1]):  # the last write is the most likely, so it is tried first
        count = bisect_left(writes, True, hi=count - 1, key=is_free_before)
    if not count:
        return ()
    write = writes[count - 1]
    return () if _is_blocked(wait, past, write.position, write.at) else write.changes


def _is_blocked(wait: EndedWait, past: PastJob, position: int, now: int) -> bool:
    """Whether the job has its obstacle at a position. With one `now`, a backoff cannot end between two."""
    case = past.case_at(position)
    return case is not None and _has_obstacle(wait, replace(case, now=now))


def _has_obstacle(wait: EndedWait, case: Case) -> bool:
    for finding in _fresh_findings(case):
        lacks_room = wait.has_passed and finding.stage is wait.cause.stage and finding.shortage is not None
        if finding.is_blocking and (lacks_room or key_of_cause(finding) == key_of_cause(wait.cause)):
            return True
    return False


def _fresh_findings(case: Case) -> list[Finding]:
    """Return the findings by a dry run. Those of ganger's own scheduler last until its next attempt."""
    if case.unit is None or not case.unit.is_scheduled_by_ganger:
        return findings_of(case)
    try:
        return findings_of(case.in_trial_state(case.trial()))
    except PluginError:  # a log can be read without the plugins that decided
        return findings_of(case)


def _last_helpful_changes(
    wait: EndedWait, writes: Sequence[Write], concerned: Collection[Ref]
) -> list[Change]:
    for write in reversed(writes):
        if wait.end.now - write.at > LONGEST_REACTION_US:
            break
        if helpful := [each for each in write.changes if each.ref in concerned and _can_help(each)]:
            return helpful
    return []


def _can_help(change: Change) -> bool:
    if change.kind != "Node":
        return not any(map(is_worsening, change.fields))
    return change.action is Action.CREATED or any(map(is_improvement, change.fields))
