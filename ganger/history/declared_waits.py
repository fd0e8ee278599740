"""The part of a job's history that belongs to the gang which the job declares.

A queue or the API server refuses the job before the gang has a Pod, and the log files that under the job.
So the gang's history gets all events of the job while the gang has no Pods. At other times it gets only
what the queue and the API server say, and only if the job has no other gang.
"""

from bisect import bisect
from collections.abc import Iterator, Sequence
from itertools import groupby
from typing import NamedTuple

from ganger.domain import events as ev
from ganger.domain.events.upcasters import EVENT_READER
from ganger.domain.kube.kinds import POD_GROUP
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.times import LATEST, SECOND
from ganger.domain.objects import Group
from ganger.domain.state.state import State
from ganger.domain.state.stored_manifests import creation_time_or
from ganger.history.lives import ObjectLife, log_subject_of_job
from ganger.history.lookup.gang_declarations import DeclarationReader, GangDeclaration, owners_in
from ganger.interpreting.workloads.creation.refusals import may_report_refusal
from ganger.interpreting.workloads.jobs.owner_lookup import OwnerLookup
from ganger.interpreting.workloads.jobs.ownership import ownership_index_for
from ganger.interpreting.workloads.lives.demand import QUEUED_KINDS
from ganger.interpreting.workloads.read_scope import is_snapshot_without_history
from ganger.interpreting.workloads.trimming.verdicts import ADMITTED
from ganger.interpreting.workloads.undeclared_kinds import is_job_kind
from ganger.store.chain import StoredEvent
from ganger.store.log_reader import LogReader
from ganger.worker.cluster_view import ClusterView


class DeclaredWait(NamedTuple):
    """The events that a gang's history gets from one job, the oldest first."""

    declaration: GangDeclaration
    events: list[StoredEvent]


def declared_waits_of(cluster: ClusterView, gang: Ref) -> list[DeclaredWait]:
    """Return what each job that has declared a PodGroup adds to its history, the oldest job first."""
    with cluster.lock:
        cluster.refresh()
        state = cluster.state
        until = state.position
    own = set(cluster.log.history(gang.subject, until=until))
    turns = _first_pods_and_deletions(sorted(own))
    waits = []
    for declaration in _declarations_of(cluster, state, gang, turns):
        of_job = sorted(set(_events_of_job(cluster.log, declaration, until)) - own)
        if events := list(_events_for_gang(declaration, of_job, turns)):
            waits.append(DeclaredWait(declaration, events))
    return waits


def _first_pods_and_deletions(events: Sequence[StoredEvent]) -> list[StoredEvent]:
    """Return, in alternation, the events by which a gang got its first Pod and was deleted."""
    turns: list[StoredEvent] = []
    for stored in events:
        awaited = ev.PodGroupDeleted if len(turns) % 2 else ev.PodAdded
        if stored.type == awaited.__name__:
            turns.append(stored)
    return turns


def _declarations_of(
    cluster: ClusterView, state: State, gang: Ref, turns: Sequence[StoredEvent]
) -> list[GangDeclaration]:
    reader = DeclarationReader(cluster.log, state, gang.name)
    jobs = reader.namesakes(gang.namespace)
    for first_pod in cluster.manifests_at({each.position for each in turns[::2]}).values():
        jobs |= owners_in(first_pod["metadata"])
    if len(turns) % 2 == 0:
        jobs |= reader.existing_jobs(gang.namespace)
    return [each for each in reader.declarations_by(jobs) if not each.repeats]


def _events_of_job(log: LogReader, declaration: GangDeclaration, until: int) -> Iterator[StoredEvent]:
    """Yield the events of a job, of the jobs below it and of their admission, in no order."""
    subjects = [log_subject_of_job(declaration.job)]
    after = declaration.first.position - 1
    for subject in subjects:
        for stored in log.history(subject, after=after, until=declaration.end or until):
            match change := EVENT_READER.decode_event(stored.type, stored.line).payload:
                case ev.ObjectObserved() if change.kind in QUEUED_KINDS:
                    part = f"{POD_GROUP.name}/{change.key}"
                case ev.ObjectObserved() if is_job_kind(change.kind):
                    part = ev.subject_of_read_object(change)
                case ev.ObjectObserved() | ev.ObjectGone():
                    part = subject
                case ev.VerdictObserved() if change.condition == ADMITTED:
                    part = subject
                case _:
                    continue
            if part not in subjects:
                subjects.append(part)
            yield stored


def _events_for_gang(
    declaration: GangDeclaration, of_job: Sequence[StoredEvent], turns: Sequence[StoredEvent]
) -> Iterator[StoredEvent]:
    for turns_before, together in groupby(of_job, lambda each: bisect(turns, each)):
        events = list(together)
        has_pods = turns_before % 2 == 1
        # The Pods of a job that fails or is deleted can be gone before its last events.
        is_only_end = events[0] != declaration.first and events[-1].position == declaration.end
        if has_pods and declaration.is_sole:
            yield from filter(_is_about_admission, events)
        elif not has_pods and (not is_only_end or any(map(_is_refusal, events))):
            yield from events


def _is_about_admission(stored: StoredEvent) -> bool:
    change = EVENT_READER.decode_event(stored.type, stored.line).payload
    is_of_queue = isinstance(change, ev.ObjectObserved) and change.kind in QUEUED_KINDS
    return is_of_queue or isinstance(change, ev.VerdictObserved) or may_report_refusal(stored.line)


def _is_refusal(stored: StoredEvent) -> bool:
    change = EVENT_READER.decode_event(stored.type, stored.line).payload
    if isinstance(change, ev.VerdictObserved):
        return change.status == "False" and bool(change.message)
    return may_report_refusal(stored.line)


def with_declared_waits(
    lives: Sequence[ObjectLife], waits: Sequence[DeclaredWait], until: int
) -> list[ObjectLife]:
    """Add the jobs' events up to `until` to the lives of a gang. A wait that led to no gang is a new life."""
    every = list(lives)
    starts = {life: life.events[0].position for life in lives}
    deletions = [life.deletion for life in lives if life.deletion]
    for declaration, of_job in waits:
        end = declaration.end or until
        shown = (each for each in of_job if each.position <= until)
        for index, together in groupby(shown, lambda each: bisect(deletions, each)):
            events = list(together)
            if index < len(lives) and starts[lives[index]] <= end:
                life = lives[index]
            else:
                life = ObjectLife()
                if events[-1].position == declaration.end and events[-1].type == ev.ObjectGone.__name__:
                    life.deletion = events[-1]
                every.append(life)
            if events[0] == declaration.first and events[0].at < (life.created or LATEST):
                life.created = _declared_since(declaration)
            life.declared_by = life.declared_by or declaration.job
            life.events_of_job.update(events)
            life.events = sorted({*life.events, *events})
    return sorted(every, key=lambda life: life.events[0].position)


def declared_wait_start(cluster: ClusterView, state: State, gang: Group) -> int:
    """Return when the first wait of a gang began: with the wait of the job that declares it, if any."""
    if not gang.foreign or is_snapshot_without_history(state) or not _has_older_job(cluster, state, gang):
        return gang.created_us
    turns = _first_pods_and_deletions(list(cluster.log.history(gang.subject, until=state.position)))
    deleted = max((each.at for each in turns[1::2]), default=0)
    start = gang.created_us
    for each in _declarations_of(cluster, state, Ref.parse(gang.subject), turns):
        if each.end is None and each.first.at <= gang.created_us:  # else the log lacks what came before
            start = min(start, max(_declared_since(each), deleted))
    return start


def _has_older_job(cluster: ClusterView, state: State, gang: Group) -> bool:
    """Return whether a gang's job is more than a second older, which is the precision of their times."""
    ownership = ownership_index_for(state, OwnerLookup.for_cluster(cluster), gang.namespace)
    members = ownership.members.get(gang.key)
    node = ownership.node_of.get(members[0].subject) if members else None
    if node is None:
        return False
    jobs = (each.read.manifest["metadata"] for each in node.owner_chain if each.read)
    return any(gang.created_us - creation_time_or(each, gang.created_us) > SECOND for each in jobs)


def _declared_since(declaration: GangDeclaration) -> int:
    seen = declaration.first.at
    return creation_time_or(declaration.metadata, seen) if declaration.is_from_creation else seen
