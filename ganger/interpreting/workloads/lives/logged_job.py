"""Fills the account of one job from the events that an index has for them."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from itertools import groupby
from operator import attrgetter

import msgspec
from msgspec import UNSET

from ganger.domain import events as ev
from ganger.domain.kube.times import LATEST
from ganger.domain.objects import COMPOSITE, POD_GROUP, Group
from ganger.domain.state.group_forest import Tree
from ganger.domain.state.group_terms import scheduled_manifest
from ganger.domain.state.stored_manifests import parse_time_or, read_group, read_metadata
from ganger.interpreting.findings.stops import Stop
from ganger.interpreting.job_life import min_pods_of_tree
from ganger.interpreting.workloads.jobs.lasting_kinds import is_service
from ganger.interpreting.workloads.jobs.reader import JobReader
from ganger.interpreting.workloads.jobs.registry import REPEATING_KINDS
from ganger.interpreting.workloads.lives.account import JobAccount
from ganger.interpreting.workloads.lives.demand import (
    PARSE_ERRORS,
    QUEUED_KINDS,
    PartLife,
    reported_start,
)
from ganger.interpreting.workloads.lives.follower import seen_time_in
from ganger.interpreting.workloads.lives.pod_life import PodLife
from ganger.interpreting.workloads.lives.runs import JobLife
from ganger.interpreting.workloads.lives.trees import minimums_of
from ganger.interpreting.workloads.undeclared_kinds import is_job_kind


class LoggedJob:
    """What the job, group or Pod with this `subject` has wanted, by the `events` of its parts.

    The subject has no API group. `observed` is the log's `State.observed`, and `reader_at` returns the reader
    that a kind had at a position.
    """

    def __init__(
        self,
        subject: str,
        events: Iterable[ev.Event],
        observed: ev.ClusterObserved | None,
        reader_at: Callable[[int, str], JobReader | None],
    ) -> None:
        self.account = JobAccount[PartLife](subject)
        self._parts = self.account.parts
        self._reader_at = reader_at
        self._groups: dict[str, Group] = {}
        self._queued: dict[str, ev.ObjectObserved] = {}
        self._is_observed = observed is not None
        for at, together in groupby(events, attrgetter("at")):
            self._seen = seen_time_in(observed, at)
            has_changed = False
            for event in together:
                has_changed |= self._apply(event)
            if has_changed:
                self._note_demand()

    def begin_with(self, declaring: LoggedJob, since: int) -> None:
        """Put the wait of the job that declares this gang, from the time `since`, before the gang's life."""
        account = self.account
        if account.created == LATEST:  # the gang was never created
            account.deleted = declaring.account.reported
        if since < account.created:
            account.demands = (*declaring.account.demands, *account.demands)
            account.note_creation(since)

    def life(self, pods: Sequence[PodLife], stops: Sequence[Stop] = ()) -> JobLife:
        """Return the job's life. It has no periods if the events show neither a part nor a Pod."""
        for pod in pods:
            self.account.note_pod(pod, pod.seen_late or pod.created)
        if self.account.created == LATEST:
            return JobLife((), None, None, stops)
        return self.account.life_with(pods, stops, ran=reported_start(self._parts.values()))

    def _apply(self, event: ev.Event) -> bool:
        """Follow an event. Return whether it is about a part."""
        match change := event.payload:
            case ev.PodGroupAdded() | ev.CompositePodGroupAdded():
                self._parts.pop(f"{ev.kind_of(change)}/{change.key}", None)
                self._read_group(change)
            case ev.PodGroupUpdated() | ev.CompositePodGroupUpdated():
                self._read_group(change)
            case ev.PodGroupDeleted() | ev.CompositePodGroupDeleted():
                self._remove(f"{ev.kind_of(change)}/{change.key}")
            case ev.ObjectObserved() if change.kind in QUEUED_KINDS:
                self._queued[change.key] = change
                self._read_queue_status(change.key)
            case ev.ObjectObserved() if is_job_kind(change.kind):
                self._read_job(change, self._reader_at(event.position, change.kind))
            case ev.ObjectGone() if is_job_kind(change.kind):
                self._remove(f"{change.kind.partition('.')[0]}/{change.key}")
            case ev.VerdictObserved() if change.subject in self._parts:
                self._parts[change.subject].update_from_verdict(change, self._seen)
            case _:
                return False
        return True

    def _find_or_add_part(self, subject: str, manifest: msgspec.Raw, *, is_group: bool) -> PartLife:
        if subject not in self._parts:
            part = PartLife(created=self._seen.at, is_group=is_group, is_top=subject == self.account.subject)
            with suppress(*PARSE_ERRORS):  # a file can have any text there, which is then ignored
                created = parse_time_or(read_metadata(manifest).creation_timestamp, self._seen.at)
                part.created = self._seen.log_or_object_time(created)
            self._parts[subject] = part
            if part.is_top:  # the events can include those of an earlier object with this name
                self.account.began, self.account.deleted = LATEST, None
            part.is_standing = part.created < self._seen.at and is_service(subject)
            for each in self._parts.values() if part.is_top else (part,):
                self.account.note_creation(each.created, is_standing=each.is_standing)
        return self._parts[subject]

    def _read_group(self, change: ev.Added | ev.Updated) -> None:
        if change.object is not UNSET:
            group = read_group(scheduled_manifest(change), ev.kind_of(change), arrival=0, created_us=0)
            self._groups[group.subject] = group
            self.account.minimums += minimums_of([group], self._seen.at)
            part = self._find_or_add_part(group.subject, change.object, is_group=True)
            has_owner = bool(msgspec.json.decode(change.object)["metadata"].get("ownerReferences"))
            part.update_from_group(group, has_owner=has_owner, is_observed=self._is_observed)
            if group.foreign:
                self._read_queue_status(group.key)
        subject = f"{ev.kind_of(change)}/{change.key}"
        if isinstance(change, ev.Updated) and change.deletion is not None and subject in self._parts:
            self._parts[subject].is_deleted = True

    def _read_queue_status(self, key: str) -> None:
        part = self._parts.get(f"{COMPOSITE}/{key}") or self._parts.get(f"{POD_GROUP}/{key}")
        if part is not None and (queued := self._queued.get(key)) is not None:
            with suppress(*PARSE_ERRORS):  # `why` says what is wrong; the verdicts still count
                part.update_from_queue_status(queued.kind, bytes(queued.object), self._seen)

    def _read_job(self, change: ev.ObjectObserved, reader: JobReader | None) -> None:
        word = change.kind.partition(".")[0]
        if word in REPEATING_KINDS:
            return
        part = self._find_or_add_part(f"{word}/{change.key}", change.object, is_group=False)
        with suppress(*PARSE_ERRORS):  # `why` says what is wrong with it; its Pods still count
            if reader is not None and part.detect_relevant_change(change.kind, bytes(change.object)):
                manifest = msgspec.json.decode(change.object)
                part.update_from_job_manifest(reader, manifest, self._seen)
                if part.is_standing and not part.pods:  # its next size begins a wait, even without a Pod
                    self.account.note_creation(part.created)

    def _remove(self, subject: str) -> None:
        if subject == self.account.subject:
            self.account.note_deletion(self._seen.at)
        else:
            self._parts.pop(subject, None)
            self._groups.pop(subject, None)

    def _note_demand(self) -> None:
        children: dict[str | None, list[Group]] = {}
        for subject, group in self._groups.items():
            parent = f"{COMPOSITE}/{group.parent_key}"
            children.setdefault(parent if parent in self._groups else None, []).append(group)
            self._parts[subject].needs = 0
        for root in children.get(None, ()):
            self._parts[root.subject].needs = min_pods_of_tree(_tree_of(root, children))
        self.account.note_demand(self._seen.at)


def _tree_of(group: Group, children: Mapping[str | None, Sequence[Group]]) -> Tree:
    return Tree(group, tuple(_tree_of(each, children) for each in children.get(group.subject, ())))
