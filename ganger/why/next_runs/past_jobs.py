"""Finds the jobs that may run again, and puts equal jobs together.

A week can have thousands of jobs. So their histories are read in pages, and only digests are kept.
"""

import re
from collections import defaultdict
from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping, Sequence
from itertools import zip_longest
from typing import Final, NamedTuple

from msgspec.json import encode

from ganger.domain import events as ev
from ganger.domain.kube.kinds import COMPOSITE_POD_GROUP, NAMESPACE, POD
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.times import LATEST, SECOND
from ganger.history.followed_pods import decode_in_order
from ganger.history.job_subjects import pods_named_after
from ganger.history.lives import log_subject_of_job
from ganger.history.recent_versions import WEEK_US
from ganger.interpreting.workloads.jobs.lasting_kinds import is_endless
from ganger.interpreting.workloads.jobs.reader import is_active
from ganger.interpreting.workloads.jobs.readers.batch import CronJobReader
from ganger.report.job_index import JOB_CREATOR_KINDS
from ganger.report.rows import JobRow
from ganger.store.chain import StoredEvent
from ganger.trial.repeated_runs import GROUP_KINDS, RunObject
from ganger.why.blame.series import series_of
from ganger.why.case.case import SCHEDULED_KINDS, Case
from ganger.why.next_runs.logged_runs import (
    first_position_of,
    is_deleted_with,
    is_deletion,
    job_as_submitted,
    object_exists,
    objects_in,
    objects_named_by,
    position_before,
)
from ganger.why.next_runs.run_digests import digest_of_run
from ganger.worker.object_views import record_of

CRON_JOB: Final = CronJobReader.declared
_RUNS_OF_REPEATING_JOB: Final = 3
_NUMBERED_WORDS: Final = re.compile(r"([-.][a-z]*[0-9][a-z0-9]*)+$")
_PROGRAM: Final = re.compile(rb'"image":"(?:[^"@]*/)?([^"/:@]+)')
_PAGE: Final = 200
_PROMPT_US: Final = 10 * SECOND
_TYPES_WITH_OBJECTS: Final = ("Added", "GroupUpdated", "Deleted", "ObjectObserved", "ObjectGone")


class PastJob(NamedTuple):
    """A job that may run again. `last_run` is its last run that started, and may still run.

    A CronJob has neither that run nor `runs`, since its template is the next run.
    """

    ref: Ref
    last_run: JobRow | None
    ran_once: bool = False
    runs: Sequence[JobRow] = ()


class _Named(NamedTuple):
    """The runs of one name, the oldest first. `likeness` is that of the last run that started."""

    rows: list[JobRow]
    likeness: Hashable
    programs: frozenset[bytes]
    """Its images without their tags. They do not alter a test, but they tell jobs apart."""


class _Series(NamedTuple):
    """The runs of one job, the oldest first. It `repeats` if another run is to be expected."""

    runs: list[JobRow]
    repeats: bool
    programs: frozenset[bytes]


def equal_past_jobs(
    case: Case, rows: Iterable[JobRow], sees: Callable[[str], bool], stop: Callable[[], None]
) -> list[list[PastJob]]:
    """Return the jobs that have run in the week, in lists of equal jobs. CronJobs are left out.

    The lists with a job that repeats come first. `stop` raises an error to end the reading.
    """
    by_likeness: dict[tuple[str, Hashable], list[_Series]] = defaultdict(list)
    for ref, names in _runs_by_series(case, rows, sees, stop).items():
        if ref.kind == CRON_JOB.kind.name and CRON_JOB.name in case.state.read_objects:
            continue
        runs = sorted((row for each in names for row in each.rows), key=_order_of)
        last = _last_start_among(case, runs) or runs[-1]
        named = next(each for each in names if each.rows[0].ref == last.ref)
        repeats = ref.kind in JOB_CREATOR_KINDS or _has_successive_runs(case, runs)
        by_likeness[ref.namespace, named.likeness].append(_Series(runs, repeats, named.programs))
    newest_versions = _newest_versions(case, by_likeness.values())
    lists = []
    for (namespace, _), equal in by_likeness.items():
        jobs = list(_jobs_that_started(case, _with_successive_runs_joined(case, equal, newest_versions)))
        if jobs and not is_namespace_gone(case, namespace):
            lists.append(jobs)
    return sorted(lists, key=lambda jobs: all(job.ran_once for job in jobs))


def _has_successive_runs(case: Case, runs: Sequence[JobRow]) -> bool:
    """Whether a run was created after the end of another. The runs of a parallel sweep were not."""
    return any(_end_of(case, row) <= runs[-1].created for row in runs[:-1])


def _with_successive_runs_joined(
    case: Case, equal: Sequence[_Series], newest_versions: Mapping[Ref, int]
) -> Iterator[_Series]:
    """Make one job of equal single runs of one program that have followed each other, whatever their names.

    With `train-01` from 1:00 to 2:00, `train-02` from 3:00 to 4:00 and `train-03` from 5:00 on, there is one
    job. It repeats, unless a different `train-04` has since taken its place.
    """
    singles_by_programs: dict[frozenset[bytes], list[JobRow]] = defaultdict(list)
    for each in equal:
        if each.repeats or len(each.runs) > 1:
            yield each
        else:
            singles_by_programs[each.programs] += each.runs
    for programs, singles in singles_by_programs.items():
        joined = _runs_of_repeating_job(case, sorted(singles, key=_order_of))
        if joined:
            is_replaced = newest_versions.get(_stem_of(joined[-1]), 0) > joined[-1].created
            yield _Series(joined, not is_replaced, programs)
        ids = {row.id for row in joined}
        yield from (_Series([row], False, programs) for row in singles if row.id not in ids)


def _runs_of_repeating_job(case: Case, singles: Sequence[JobRow]) -> list[JobRow]:
    """Return the runs that overlap no other run, if they are enough, and all runs with their stems."""
    successive = []
    latest_end = 0
    for row, following in zip_longest(singles, singles[1:]):
        end = _end_of(case, row)
        if latest_end <= row.created and (following is None or end <= following.created):
            successive.append(row)
        latest_end = max(latest_end, end)
    if len(successive) < _RUNS_OF_REPEATING_JOB:
        return []
    stems = set(map(_stem_of, successive))
    return [row for row in singles if _stem_of(row) in stems]


def _newest_versions(case: Case, lists: Iterable[Sequence[_Series]]) -> dict[Ref, int]:
    """Return for each stem when its newest version began. Each list of equal runs is one version."""
    newest: dict[Ref, int] = {}
    for equal in lists:
        started = (row for each in equal for row in each.runs if _started_in_week(case, row))
        first_runs: dict[Ref, int] = {}
        for row in sorted(started, key=_order_of):
            first_runs.setdefault(_stem_of(row), row.created)
        for stem, created in first_runs.items():
            newest[stem] = max(newest.get(stem, 0), created)
    return newest


def _stem_of(row: JobRow) -> Ref:
    """Return the run's name without its last words that have digits, as dates and most hashes do."""
    return Ref(row.kind, row.namespace, _NUMBERED_WORDS.sub("", row.name))


def _end_of(case: Case, row: JobRow) -> int:
    """Return the end of a run as it is known at the moment of `case`. Its row also knows later times."""
    ended = row.lifecycle.ended
    return ended if ended is not None and ended <= case.now else LATEST


def _jobs_that_started(case: Case, series: Iterable[_Series]) -> Iterator[PastJob]:
    for runs, repeats, _ in series:
        if (last := _last_start_among(case, runs)) is not None:
            yield PastJob(last.ref, last, not repeats, runs)


def is_namespace_gone(case: Case, namespace: str) -> bool:
    """Return whether a namespace was deleted, or is being deleted. A log need not have its namespaces."""
    record = record_of(case.state, NAMESPACE.name, namespace)
    if record is not None:
        return "deletionTimestamp" in case.cluster.manifest_at(record.manifest)["metadata"]
    return any(case.cluster.log.history(f"{NAMESPACE.name}/{namespace}", until=case.state.position, limit=1))


def _started_in_week(case: Case, row: JobRow) -> bool:
    """An earlier start counts if the run lasted into the week, as a group with new Pods each night."""
    return (
        row.started is not None and row.started <= case.now and (row.ended or case.now) > case.now - WEEK_US
    )


def _last_start_among(case: Case, runs: Iterable[JobRow]) -> JobRow | None:
    return max((row for row in runs if _started_in_week(case, row)), key=_order_of, default=None)


def _order_of(row: JobRow) -> tuple[int, int]:
    return row.created, first_position_of(row)


def is_under_way(case: Case, row: JobRow) -> bool:
    """Return whether a run waits or runs at the moment of `case`. Its row also knows later times."""
    if row.ended is not None and row.ended < case.now:
        return False
    ref = row.ref
    if ref.kind in SCHEDULED_KINDS and record_of(case.state, ref.kind, ref.key) is None:
        return False
    job = case.for_other_job(ref).job
    facts = job.parts[0].facts if job.parts else None
    if facts is not None:
        return not facts.has_ended
    return any(map(is_active, job.pods))


def _runs_by_series(
    case: Case, rows: Iterable[JobRow], sees: Callable[[str], bool], stop: Callable[[], None]
) -> dict[Ref, list[_Named]]:
    by_name: dict[Ref, list[JobRow]] = defaultdict(list)
    for row in sorted(rows, key=_order_of):
        ref = row.ref
        if (
            not is_endless(ref.subject)
            and first_position_of(row) <= case.state.position
            and sees(ref.subject)
        ):
            by_name[ref].append(row)
    last_runs = [_last_start_among(case, runs) or runs[-1] for runs in by_name.values()]
    last_runs.sort(key=first_position_of)
    histories = _Histories(case, stop)
    by_series = defaultdict(list)
    for first in range(0, len(last_runs), _PAGE):
        for row, series, likeness, programs in histories.compare(last_runs[first : first + _PAGE]):
            by_series[series].append(_Named(by_name[row.ref], likeness, programs))
    return by_series


class _Histories:
    """Reads as much of many runs as tells them apart."""

    def __init__(self, case: Case, stop: Callable[[], None]) -> None:
        self._case = case
        self._stop = stop
        self._log = case.cluster.log
        self._cut = self._log.position_before_start()
        self._children: dict[str, dict[str, set[str]]] = {}

    def compare(self, rows: Sequence[JobRow]) -> Iterator[tuple[JobRow, Ref, Hashable, frozenset[bytes]]]:
        """Yield each of `rows`, which are in the order of the log, with its series, likeness and programs."""
        first = self._first_events_of_prompt_jobs(rows)
        own = first | self._own_events([row for row in rows if row.id not in first])
        runs = []
        for row in rows:
            objects = self._objects_of(row, own[row.id])
            runs.append((row, objects, self._further_subjects(row, objects)))
        further = self._read({subject for *_, named in runs for subject in named})
        own |= self._own_events([row for row, _, named in runs if named and row.id in first])
        for row, objects, named in runs:
            ref = row.ref
            series = _series_or_creator_of(ref, objects)
            fates = []
            for subject in named:
                history = further.get(subject, [])
                objects += [each for each in objects_in(history) if each.subject == subject][-1:]
                fates += [is_deleted_with(each, own[row.id]) for each in history[-1:] if is_deletion(each)]
            has_pods = any(each.kind not in GROUP_KINDS for each in objects)
            likeness = (
                row.kind,
                row.queue,
                row.needs,
                row.gpus,
                digest_of_run(self._case.state, ref, objects),
                *fates,
            )
            programs = frozenset(_PROGRAM.findall(encode([each.manifest for each in objects])))
            yield row, series, likeness if has_pods else ref, programs

    def _first_events_of_prompt_jobs(self, rows: Sequence[JobRow]) -> dict[str, list[ev.Event]]:
        """Return by id the creation of each job that got its nodes too soon for an edit by its user."""
        self._stop()
        prompt = [row for row in rows if row.bound is not None and row.bound - row.created < _PROMPT_US]
        intact = self._log.scan_positions(list(map(first_position_of, prompt)))
        events = {
            each.position: each
            for each in decode_in_order(one for one in intact if isinstance(one, StoredEvent))
        }
        creations = {}
        for row in prompt:
            event = events.get(first_position_of(row))
            if event is not None and _is_version_of(row.ref, event.payload):
                creations[row.id] = [event]
        return creations

    def _own_events(self, rows: Sequence[JobRow]) -> dict[str, list[ev.Event]]:
        """Return the history of each run, by its id."""
        if not rows:
            return {}
        histories = self._read(
            (log_subject_of_job(row.ref) for row in rows), position_before(rows[0], self._cut)
        )
        events = {}
        for row in rows:
            after = position_before(row, self._cut)
            history = histories.get(log_subject_of_job(row.ref), ())
            events[row.id] = [each for each in history if each.position > after]
        return events

    def _objects_of(self, row: JobRow, events: Sequence[ev.Event]) -> list[RunObject]:
        ref = row.ref
        if ref.kind == COMPOSITE_POD_GROUP.name:
            parts = self._groups_below(ref)
        elif ref.kind in SCHEDULED_KINDS:
            parts = _pods_without_manifest(events)
        elif (job := job_as_submitted(self._case, row, objects_in(events))) is None:
            parts = pods_named_after(self._case.cluster, ref)
        elif b'"containers"' in encode(job.manifest):
            return [job]
        else:
            return [job, *self._objects_in_histories(pods_named_after(self._case.cluster, ref))]
        own = (each for each in objects_in(events) if each.kind in SCHEDULED_KINDS)
        return [*own, *self._objects_in_histories(parts)]

    def _objects_in_histories(self, subjects: Iterable[str]) -> Iterator[RunObject]:
        for events in self._read(subjects).values():
            yield from (each for each in objects_in(events) if each.kind in SCHEDULED_KINDS)

    def _further_subjects(self, row: JobRow, objects: Sequence[RunObject]) -> list[str]:
        """Return the groups and the deleted objects that a run names. Others are compared by name."""
        state = self._case.state
        named = dict.fromkeys(
            each for one in objects for each in objects_named_by(one.manifest, row.namespace)
        )
        own = {(each.kind, each.key) for each in objects}
        return [
            f"{kind}/{key}"
            for kind, key in named
            if (kind, key) not in own and (kind in GROUP_KINDS or not object_exists(state, kind, key))
        ]

    def _groups_below(self, root: Ref) -> list[str]:
        """The log has no index by parent, so the week's groups of the namespace are read, but only once."""
        if root.namespace not in self._children:
            children = self._children[root.namespace] = defaultdict(set)
            after = self._log.position_at(self._case.now - WEEK_US)
            for kind in GROUP_KINDS:
                groups = self._log.subjects_with_prefix(f"{kind}/{root.namespace}/")
                for subject, events in self._read(groups, after, (f"{kind}Added",)).items():
                    for group in objects_in(events):
                        parent = group.manifest["spec"].get("parentCompositePodGroupName")
                        children[f"{root.kind}/{root.namespace}/{parent}"].add(subject)
        tree = [root.subject]
        for parent in tree:
            tree += sorted(self._children[root.namespace].get(parent, set()).difference(tree))
        return tree[1:]

    def _read(
        self, subjects: Iterable[str], after: int = 0, types: tuple[str, ...] = _TYPES_WITH_OBJECTS
    ) -> dict[str, list[ev.Event]]:
        by_subject: dict[str, list[StoredEvent]] = defaultdict(list)
        until = self._case.state.position
        for subject, stored in self._log.events_with_their_subject(
            sorted(subjects), after=after, until=until
        ):
            self._stop()
            if stored.type.endswith(types):
                by_subject[subject].append(stored)
        return {subject: decode_in_order(events) for subject, events in by_subject.items()}


def _is_version_of(job: Ref, payload: ev.Payload) -> bool:
    if not isinstance(payload, ev.ObjectObserved) or job.kind in SCHEDULED_KINDS:
        return False
    return (payload.kind.partition(".")[0], payload.key) == (job.kind, job.key)


def _pods_without_manifest(events: Sequence[ev.Event]) -> list[str]:
    """Return the deleted Pods of a group that were created before the group."""
    added = {each.payload.key for each in events if isinstance(each.payload, ev.PodAdded)}
    deleted = {each.payload.key for each in events if isinstance(each.payload, ev.PodDeleted)}
    return [f"{POD.name}/{key}" for key in deleted - added]


def _series_or_creator_of(ref: Ref, objects: Sequence[RunObject]) -> Ref:
    if not objects or objects[0].subject != log_subject_of_job(ref):
        return series_of(ref, None)
    manifest = objects[0].manifest
    for owner in manifest["metadata"].get("ownerReferences") or ():
        if owner.get("kind") in JOB_CREATOR_KINDS:
            return Ref(owner["kind"], ref.namespace, owner["name"])
    return series_of(ref, manifest)
