"""The earlier runs of a job, and whether they started. All comes from the histories of single objects."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final, NamedTuple

from msgspec.json import decode
from msgspec.structs import replace

from ganger.domain import events as ev
from ganger.domain.kube.kinds import POD, POD_GROUP
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.times import LATEST
from ganger.domain.state.group_terms import scheduled_manifest
from ganger.domain.state.state import State
from ganger.domain.state.stored_manifests import read_group
from ganger.history.followed_pods import decode_in_order, follow_pods, read_events_of
from ganger.history.job_subjects import subjects_of_job
from ganger.history.lives import log_subject_of_job
from ganger.interpreting.findings.changes import Change
from ganger.interpreting.workloads.jobs.reader import JobFacts, JobReader
from ganger.interpreting.workloads.lives.activity import Activity
from ganger.interpreting.workloads.lives.demand import DatedDemand
from ganger.interpreting.workloads.lives.pod_life import LifeStage, PodLife
from ganger.interpreting.workloads.lives.runs import job_life
from ganger.interpreting.workloads.reporters.kubelet import LONG_RUN_US
from ganger.store.log_reader import MAX_POSITION
from ganger.why.blame.written_fields import written_differences
from ganger.why.case.case import Case

MAX_EVENTS: Final = 2_000
"""The most events that are read of a job's history. A CronJob's history has those of all its Jobs."""


@dataclass
class JobVersion:
    """A job from the `event` in which its user wrote `manifest`, until the position `end`.

    `latest` is its last manifest, with the status. Pods created after `pods_since` have its templates.
    """

    ref: Ref
    uid: str
    event: ev.Event
    manifest: Mapping[str, Any]
    latest: Mapping[str, Any]
    pods_since: int
    end: int = MAX_POSITION


class RunStart(NamedTuple):
    """The positions at which the first Pod of a run was created, and at which the first got its node."""

    first_creation: int
    first_binding: int


class GoodRun(NamedTuple):
    """A run whose containers started. It got its newest Pod at `position`."""

    position: int
    differences: Sequence[Change] = ()
    """What the user wrote differently in the present run."""
    equal_pods: Sequence[int] = ()
    """The positions of its Pods, if the job was written as in the present run."""


def read_job_versions(case: Case, owner: Ref, reader: JobReader, limit: int = MAX_EVENTS) -> list[JobVersion]:
    """Return the versions of the jobs of one kind in the history of `owner`, the oldest first."""
    versions: list[JobVersion] = []
    newest: dict[str, JobVersion] = {}
    for event in recent_events(case, log_subject_of_job(owner), limit):
        seen = event.payload
        if not isinstance(seen, ev.ObjectObserved) or seen.kind != reader.declared.name:
            continue
        manifest = decode(seen.object)
        ref = Ref.parse(f"{reader.declared.kind.name}/{seen.key}")
        version = JobVersion(ref, seen.uid, event, manifest, manifest, pods_since=0)
        if (previous := newest.get(seen.key)) is not None:
            is_same_object = previous.uid == seen.uid
            if is_same_object and not _is_edit_by_user(reader, previous.latest, manifest):
                previous.latest = manifest
                continue
            previous.end = event.position
            keeps_pods = is_same_object and _templates(reader, previous.latest) == _templates(
                reader, manifest
            )
            version.pods_since = previous.pods_since if keeps_pods else event.position
        newest[seen.key] = version
        versions.append(version)
    return versions


def recent_events(case: Case, subject: str, limit: int = MAX_EVENTS) -> list[ev.Event]:
    """Return the last events about `subject` up to the moment of `case`, the oldest first."""
    until = (case.original or case).state.position
    return decode_in_order(case.cluster.log.history(subject, until=until, limit=limit, newest_first=True))


def _is_edit_by_user(reader: JobReader, before: Mapping[str, Any], after: Mapping[str, Any]) -> bool:
    """Return whether a job was edited. Kueue adds its flavor's node selector while it resumes a job."""
    if not written_differences(reader.declared.name, before, after):
        return False
    old = facts_if_valid(reader, before)
    new = facts_if_valid(reader, after)
    return old is None or new is None or bool(new.suspended) or not old.suspended


def facts_if_valid(
    reader: JobReader, manifest: Mapping[str, Any], state: State | None = None
) -> JobFacts | None:
    """With a `state`, read also the objects that the job names. A TrainJob's size can be in its runtime."""
    try:
        if state is not None:
            manifest = reader.with_referenced_objects(manifest, state)
        return reader.parse_job(manifest)
    except ValueError:  # the log has invalid jobs, too
        return None


def _templates(reader: JobReader, manifest: Mapping[str, Any]) -> list[object]:
    facts = facts_if_valid(reader, manifest)
    return [] if facts is None else [role.template for role in facts.roles]


def has_started(case: Case, reader: JobReader, version: JobVersion, *, well: bool = False) -> bool:
    """Return whether this version of a job has succeeded, or has had enough Pods on nodes at once.

    With `well`, it must be a good run: these Pods did not fail at their start.
    """
    last = facts_if_valid(reader, version.latest)
    if last is None or facts_if_valid(reader, version.manifest) is None:
        return False
    return last.succeeded is not None or bool(_pods_of_last_start(case, reader, version, well=well))


def last_good_run_among(case: Case, reader: JobReader, versions: Sequence[JobVersion]) -> GoodRun | None:
    """Return the last good run of `versions`, which end with the present run. It has no `differences` yet."""
    for version in reversed(versions):
        if has_started(case, reader, version, well=True):
            pods = [life.position for life in _pods_of_last_start(case, reader, version, well=True)]
            differs = written_differences(reader.declared.name, version.manifest, versions[-1].manifest)
            return GoodRun(max(pods, default=version.event.position), equal_pods=() if differs else pods)
    return None


def _pods_of_last_start(case: Case, reader: JobReader, version: JobVersion, *, well: bool) -> list[PodLife]:
    facts = reader.parse_job(version.manifest)
    events = _events_of_version(case, version)
    needed = facts.minimum or sum(role.number for role in facts.roles)
    gangs = {group: minimum for _, group, minimum in gang_minimums(events) if minimum > 1}
    if gangs:
        needed = min(needed, sum(gangs.values()))
    elif facts.pods_need_each_other is None:
        needed = min(needed, 1)
    if not needed:
        return []
    return PastPods(case, events, created_after=version.pods_since, well=well).of_last_run(needed)


def start_with_all_pods(case: Case, reader: JobReader, version: JobVersion) -> RunStart | None:
    """Return the last start at which this version had its minimum, or else all its Pods, on nodes."""
    facts = facts_if_valid(reader, version.manifest, _state_with_named_objects(case, reader, version))
    if facts is None or not (needed := facts.minimum or sum(role.number for role in facts.roles)):
        return None
    pods = PastPods(case, _events_of_version(case, version), created_after=version.pods_since)
    lives = pods.of_last_run(needed)
    return pods.start_of(lives) if lives else None


def _state_with_named_objects(case: Case, reader: JobReader, version: JobVersion) -> State:
    """Return a State with the runtimes that this version met. A past State costs a fold, so it is avoided."""
    real = case.original or case
    position = version.event.position
    named = (
        each for kind in reader.named_kinds for each in real.state.read_objects.get(kind.name, {}).values()
    )
    is_edited = any(each.arrival < position < each.revision for each in named)
    if is_edited and position > real.cluster.log.position_before_start():
        return real.cluster.state_at(position)
    return real.state


def _events_of_version(case: Case, version: JobVersion) -> list[ev.Event]:
    key = _events_of_pods_and_groups, version.ref
    events = case.cached(lambda _: _events_of_pods_and_groups(case, version.ref), key)
    return [each for each in events if version.pods_since < each.position < version.end]


def _events_of_pods_and_groups(case: Case, job: Ref) -> list[ev.Event]:
    subjects = subjects_of_job(case.cluster, job)
    subjects = [each for each in subjects if Ref.parse(each).kind in (POD.name, POD_GROUP.name)]
    until = (case.original or case).state.position
    return read_events_of(case.cluster.log, subjects, until)


def gang_minimums(events: Iterable[ev.Event]) -> Iterator[tuple[int, str, int]]:
    """Yield the position, the key and the minimum of each manifest of a PodGroup in `events`."""
    for event in events:
        payload = event.payload
        if isinstance(payload, ev.PodGroupAdded | ev.PodGroupUpdated) and payload.object:
            group = read_group(scheduled_manifest(payload), POD_GROUP.name, arrival=0, created_us=0)
            yield event.position, payload.key, group.min_count


def _has_started_well(life: PodLife) -> bool:
    """Whether the containers of a Pod have started, and have not failed right after that."""
    if life.has_succeeded:
        return True
    if life.started is None:
        return False
    turns = [life.started, *life.outages]
    if not life.is_down:
        has_failed = life.phase == "Failed" and not life.was_deleted and life.disrupted is None
        if life.ended is None or not has_failed:
            return True
        turns.append(life.ended)
    return any(down - up >= LONG_RUN_US for up, down in zip(turns[::2], turns[1::2], strict=True))


class PastPods:
    """The Pods in `events` that got a node, and were created after a position; or only those that ran `well`.

    A simulated cluster can have several runs at one time. To keep their order, each time of a life is moved
    by as many microseconds as the position of its event.
    """

    def __init__(
        self, case: Case, events: Sequence[ev.Event], created_after: int = 0, *, well: bool = False
    ) -> None:
        followed = follow_pods(case.cluster, events)
        self._bindings = followed.positions_of_reaching(LifeStage.ON_NODE)
        self._ends = followed.positions_of_reaching(LifeStage.LEAVING)
        self._lives = [
            replace(
                life,
                created=life.created + life.position,
                bound=life.bound + self._bindings[life.uid],
                started=None,  # here, only nodes make a run
                ended=life.ended and life.ended + self._ends[life.uid],
            )
            for life in followed.lives
            if life.bound is not None
            and life.position > created_after
            and (not well or _has_started_well(life))
        ]

    def start_of(self, run: Sequence[PodLife]) -> RunStart:
        return RunStart(min(life.position for life in run), min(self._bindings[life.uid] for life in run))

    def of_last_run(self, needed: int, after: int = 0, before: int = MAX_POSITION) -> list[PodLife]:
        """Return the Pods on nodes at the last binding with which the job had its `needed` Pods on nodes.

        Empty if there is no such binding between the two positions.
        """
        lives = [
            life
            for life in self._lives
            if self._bindings[life.uid] < before and self._ends.get(life.uid, MAX_POSITION) > after
        ]
        periods = job_life(lives, [DatedDemand(needs=max(needed, 1))], created=0).counts
        bindings = {life.bound for life in lives if self._bindings[life.uid] > after}
        starts = [
            each.since for each in periods if each.activity is Activity.STARTS and each.since in bindings
        ]
        if not starts:
            return []
        return [life for life in lives if (life.bound or 0) <= starts[-1] <= (life.ended or LATEST)]
