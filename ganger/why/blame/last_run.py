"""How a job differs from its last run that started, and how to give it the old values on a copy.

A run is a version of a job of the same name, a Job of the same CronJob, or the Pods of a PodGroup of the same
name. Generated names are the same if their prefixes are. The old values are tried by submitting the job
again, as its user would.
"""

from collections.abc import Iterator, Mapping, Sequence
from copy import deepcopy
from dataclasses import replace
from functools import partial
from typing import Any, Final, NamedTuple

from msgspec import structs

from ganger.advising.scheduler_verdicts import is_declared_by_labels
from ganger.domain.events import Event
from ganger.domain.kube.kinds import POD, POD_GROUP
from ganger.domain.kube.phrase import Ref
from ganger.domain.objects import Group, Pod
from ganger.domain.state.gating import parse_gang_minimum
from ganger.history.recent_versions import WEEK_US
from ganger.interpreting.describing.field_changes import undo_field, value_at
from ganger.interpreting.describing.writers import writer_of
from ganger.interpreting.findings.changes import Action, Change, FieldChange
from ganger.interpreting.findings.edits import (
    ChangeObject,
    DeleteObject,
    Edit,
    Manifest,
    RecreateObjects,
    SubmitAgain,
)
from ganger.interpreting.findings.finding import Outlook
from ganger.interpreting.workloads.jobs.reader import JobFacts, JobPart, JobReader
from ganger.interpreting.workloads.jobs.readers.batch import BatchJobReader, CronJobReader
from ganger.interpreting.workloads.jobs.registry import READER_OF
from ganger.interpreting.workloads.lives.pod_life import PodLife
from ganger.store.log_reader import MAX_POSITION
from ganger.why.blame.past_runs import (
    MAX_EVENTS,
    GoodRun,
    JobVersion,
    PastPods,
    RunStart,
    facts_if_valid,
    gang_minimums,
    has_started,
    last_good_run_among,
    read_job_versions,
    recent_events,
    start_with_all_pods,
)
from ganger.why.blame.series import MAX_RUNS, names_in_namespace, names_of_runs
from ganger.why.blame.written_fields import is_gang_minimum, written_differences
from ganger.why.case.case import SCHEDULED_KINDS, Case
from ganger.why.case.job_edits import has_owner
from ganger.why.outlook.prospect import findings_left_for_job_alone, prospect_of

_EVENTS_PER_POD: Final = 20
_CRON_JOB: Final = CronJobReader.declared
_JOB_TEMPLATE: Final = ("spec", "jobTemplate")
_MIN_COUNT: Final = ("spec", "schedulingPolicy", "gang", "minCount")


def changes_since_last_run(case: Case) -> list[Change]:
    """Return what the user wrote differently than in the job's last run that started, the oldest first."""
    case = case_of_whole_job(case)
    changes = list(_changes_of_job(case))
    if changes and _is_helped_by_resubmission_alone(case):
        changes = [each for each in changes if is_gang_minimum(each.fields[0])]
    for record in records_of_user(case):
        earlier = (run for run in _last_runs_of(case, record) if not run.is_later_than(record))
        if (last := next(earlier, None)) is not None:
            changes += _changes_of_record(case, record, last)
    return sorted(changes, key=lambda change: change.position)


def last_good_run(case: Case) -> GoodRun | None:
    """Return the job's last run that did not fail at its start, which may be the present run."""
    case = case_of_whole_job(case)
    runs = list(_last_good_run_of_job(case))
    for record in records_of_user(case):
        earlier = (run for run in _last_runs_of(case, record, well=True) if not run.is_later_than(record))
        if (last := next(earlier, None)) is not None:
            position = max(life.position for life in last.pods)
            runs.append(GoodRun(position, list(_changes_of_record(case, record, last))))
    if not runs:
        return None
    differences = [structs.replace(each, is_last_run_good=True) for run in runs for each in run.differences]
    return max(runs, key=lambda run: run.position)._replace(differences=differences)


def last_good_run_of_equal_job(case: Case) -> GoodRun | None:
    """Return the last good run in the job's namespace that differs from the job only in its name."""
    case = case_of_whole_job(case)
    run = present_run(case)
    own = [each for each in case.cached(_versions_of_runs) if run and each.uid == run.uid]
    if run is None or run.reader is None or not own:
        return None
    kind = run.reader.declared.name
    read = partial(_versions_in_namespace, run.ref, run.reader)
    others = case.cached_for_all_jobs(read, (_versions_in_namespace, kind, run.ref.namespace))
    equal = [each for each in others if not written_differences(kind, each.manifest, own[-1].manifest)]
    return last_good_run_among(case, run.reader, equal)


def start_of_last_equal_run(case: Case, *, may_still_run: bool = False) -> RunStart | None:
    """Return the last start of a run that its user wrote as this one; None if there was none.

    With `may_still_run`, the start of a gang also counts while some of those Pods are on their nodes.
    """
    case = case_of_whole_job(case)
    starts = [_last_equal_start_of_job(case)] if case.job.parts else []
    for record in records_of_user(case):
        runs = (
            run for run in _last_runs_of(case, record) if may_still_run or not _is_still_on_nodes(case, run)
        )
        equal = (run for run in runs if _is_equal_run(case, record, run))
        starts.append(next((run.start for run in equal), None))
    return None if None in starts else min(filter(None, starts), default=None)


def case_of_whole_job(case: Case) -> Case:
    """Return the Case of the job to which a Pod or group belongs."""
    if case.ref.kind not in SCHEDULED_KINDS or case.record is None:
        return case
    job = case.job.parts[0].ref if case.job.parts else case.job_of(case.record)
    return case if job == case.ref else replace(case, ref=job, original=case.for_other_job(job).original)


def _is_helped_by_resubmission_alone(case: Case) -> bool:
    """Return whether any old value would pass its trial, as when a webhook adds the cause to Pods."""
    again = replace(case, level=0).after_edits(_resubmission_edits(case))
    if again is None:
        return False
    left = [each for each in findings_left_for_job_alone(again, ()) if each.needs_change]
    return not left or prospect_of(again, left).outlook is Outlook.WAITING


def _follows_job(case: Case, group: Group) -> bool:
    """Return whether a group is made from its job, and not by the user."""
    return has_owner(case, group) or is_declared_by_labels(case.trial(), group)


def _change_at(event: Event, kind: str, ref: Ref, fields: tuple[FieldChange, ...], last_run: Ref) -> Change:
    return Change(
        action=Action.RESUBMITTED,
        kind=kind,
        ref=ref,
        position=event.position,
        at=event.at,
        writer=writer_of(event, fields[0]),
        fields=fields,
        last_run=last_run,
    )


# Jobs with a controller


def _last_good_run_of_job(case: Case) -> Iterator[GoodRun]:
    run = present_run(case)
    if case.ref.kind == _CRON_JOB.kind.name and (run is None or (run.facts and run.facts.succeeded)):
        reader = READER_OF[BatchJobReader.declared.name]
        versions: Sequence[JobVersion] = read_job_versions(case, case.ref, reader)
        differences = changes_before_next_run(case, well=True)
    elif run is not None and run.reader is not None:
        reader = run.reader
        versions = _versions_until(case, run)
        differences = _changes_of_job(case, well=True)
    else:
        return
    if (good := last_good_run_among(case, reader, versions[-MAX_RUNS:])) is not None:
        yield good._replace(differences=list(differences))


def _versions_in_namespace(job: Ref, reader: JobReader, case: Case) -> list[JobVersion]:
    names = reversed(names_in_namespace(case, job))
    return [version for name in names for version in read_job_versions(case, name, reader)]


def _versions_until(case: Case, run: JobPart) -> list[JobVersion]:
    """Return the last versions of the job's runs, without the runs after `run`."""
    versions = list(case.cached(_versions_of_runs))
    while versions and versions[-1].uid != run.uid:
        versions.pop()
    return versions[-MAX_RUNS:]


def _changes_of_job(case: Case, *, well: bool = False) -> Iterator[Change]:
    run = present_run(case)
    if run is None or run.reader is None:
        return
    kind = run.reader.declared.name
    cron_job = _cron_job_of(run)
    versions = _versions_until(case, run)
    if not any(written_differences(kind, each.manifest, versions[-1].manifest) for each in versions[:-1]):
        return
    if cron_job is None and _has_equal_sibling_started(case, run.reader, versions, well=well):
        return
    last = next((each for each in reversed(versions) if has_started(case, run.reader, each, well=well)), None)
    if last is None:
        return
    own = [each for each in versions if cron_job or each.ref == versions[-1].ref]
    templates = [] if cron_job is None else read_job_versions(case, cron_job, READER_OF[_CRON_JOB.name])
    for fields in written_differences(kind, last.manifest, versions[-1].manifest):
        of_template = tuple(structs.replace(each, path=(*_JOB_TEMPLATE, *each.path)) for each in fields)
        if cron_job is not None and (edit := _event_that_set(of_template[0], templates)) is not None:
            yield _change_at(edit, _CRON_JOB.name, cron_job, of_template, last.ref)
        else:
            edit = _event_that_set(fields[0], own) or own[0].event
            yield _change_at(edit, kind, run.ref, fields, last.ref)


def changes_before_next_run(case: Case, *, well: bool = False) -> Iterator[Change]:
    """Yield how a CronJob's template differs from that of its last Job that started."""
    if case.ref.kind != _CRON_JOB.kind.name:
        return
    templates = read_job_versions(case, case.ref, READER_OF[_CRON_JOB.name])
    reader = READER_OF[BatchJobReader.declared.name]
    runs = read_job_versions(case, case.ref, reader)[-MAX_RUNS:] if templates[1:] else []
    last = next((each for each in reversed(runs) if has_started(case, reader, each, well=well)), None)
    if last is None:
        return
    used = next(each for each in templates if each.end > last.event.position)
    for fields in written_differences(_CRON_JOB.name, used.manifest, templates[-1].manifest):
        of_template = tuple(each for each in fields if each.path[: len(_JOB_TEMPLATE)] == _JOB_TEMPLATE)
        # An older recorder left out the template's labels, so the Job decides whether a value is new.
        is_new = any(
            value_at(last.manifest, each.path[len(_JOB_TEMPLATE) :]) != each.after for each in of_template
        )
        if is_new and (edit := _event_that_set(of_template[0], templates)):
            yield _change_at(edit, _CRON_JOB.name, case.ref, of_template, last.ref)


def _versions_of_runs(case: Case) -> Sequence[JobVersion]:
    """Return the versions of the job and of its other runs, the oldest first."""
    run = present_run(case)
    if run is None or run.reader is None:
        return []
    cron_job = _cron_job_of(run)
    owners = [cron_job] if cron_job else names_of_runs(case, run.ref, run.manifest)
    versions = (version for owner in owners for version in read_job_versions(case, owner, run.reader))
    return sorted(versions, key=lambda version: version.event.position)


def _has_equal_sibling_started(
    case: Case, reader: JobReader, versions: Sequence[JobVersion], *, well: bool
) -> bool:
    """Whether the last of `versions` ran this week under another name. Unlike jobs can share a prefix."""
    *earlier, present = versions
    siblings = (each for each in earlier if each.ref != present.ref and each.event.at > case.now - WEEK_US)
    kind = reader.declared.name
    equal = (each for each in siblings if not written_differences(kind, each.manifest, present.manifest))
    return any(has_started(case, reader, each, well=well) for each in equal)


def _last_equal_start_of_job(case: Case) -> RunStart | None:
    run = present_run(case)
    if run is None or run.reader is None:
        return None
    newest_first = case.cached(_versions_of_runs)[::-1]
    present = next((each.manifest for each in newest_first if each.uid == run.uid), run.manifest or {})
    kind = run.reader.declared.name
    equal = (
        each for each in newest_first[:MAX_RUNS] if not written_differences(kind, each.manifest, present)
    )
    return next(filter(None, (start_with_all_pods(case, run.reader, each) for each in equal)), None)


def present_run(case: Case) -> JobPart | None:
    """Return the job's top object, or the newest Job of a CronJob; None if that was not read."""
    parts = case.job.parts[:1]
    if parts and parts[0].declared is _CRON_JOB:
        parts = case.job.parts[1:]
    return max((each for each in parts if each.facts), key=lambda each: each.ref.name, default=None)


def _cron_job_of(run: JobPart) -> Ref | None:
    if run.declared is not BatchJobReader.declared or run.manifest is None:
        return None
    owners = run.manifest["metadata"].get("ownerReferences") or ()
    names = (each["name"] for each in owners if each.get("kind") == _CRON_JOB.kind.name)
    return next((Ref(_CRON_JOB.kind.name, run.ref.namespace, name) for name in names), None)


def _event_that_set(field: FieldChange, versions: Sequence[JobVersion]) -> Event | None:
    """Return the event since which a field has its new value; None if it always had it, or has lost it."""
    event = None
    for version in reversed(versions):
        if value_at(version.manifest, field.path) != field.after:
            return event
        event = version.event
    return None


# PodGroups and Pods that a user has created


class _PlainRun(NamedTuple):
    """A run of a PodGroup or of a single Pod, whose manifest is at `position`."""

    ref: Ref
    position: int
    pods: Sequence[PodLife]
    start: RunStart

    def is_later_than(self, record: Pod | Group) -> bool:
        return self.ref.subject != record.subject and self.position > record.arrival


def records_of_user(case: Case) -> Iterator[Pod | Group]:
    for group in case.job.groups:
        if group.kind == POD_GROUP.name and not (case.job.parts and _follows_job(case, group)):
            yield group
    if case.ref.kind == POD.name:
        yield case.state.pods[case.ref.key]


def _last_runs_of(case: Case, record: Pod | Group, *, well: bool = False) -> Iterator[_PlainRun]:
    """Yield the last run that started under each of the names of a Pod or group, the newest first."""
    for ref in names_of_runs(case, Ref.parse(record.subject), case.cluster.manifest_at(record.manifest)):
        events = recent_events(case, ref.subject, MAX_EVENTS + _EVENTS_PER_POD * len(case.job.pods))
        pods = PastPods(case, events, well=well)
        if isinstance(record, Pod):
            if (last := pods.of_last_run(1)) and not last[0].owner:
                yield _PlainRun(ref, last[0].position, last, pods.start_of(last))
            continue
        end = MAX_POSITION
        for position, _, minimum in list(gang_minimums(events))[::-1][:MAX_RUNS]:
            if last := pods.of_last_run(minimum, after=position, before=end):
                yield _PlainRun(ref, position, last, pods.start_of(last))
                break
            end = position


def _is_equal_run(case: Case, record: Pod | Group, run: _PlainRun) -> bool:
    if len(run.pods) < (case.job.needed or 0):
        return False
    return not any(_changes_of_record(case, record, run))


def _is_still_on_nodes(case: Case, run: _PlainRun) -> bool:
    running = {pod.arrival for pod in case.job.bound}
    return any(each.position in running for each in run.pods)


def _changes_of_record(case: Case, record: Pod | Group, last: _PlainRun) -> Iterator[Change]:
    if isinstance(record, Pod) or not case.job.parts:
        yield from _changes_of_bare_pods(case, last)
    if isinstance(record, Group):
        yield from _changes_of_gang(case, record, last)


def _changes_of_gang(case: Case, group: Group, last: _PlainRun) -> Iterator[Change]:
    position = last.position
    if position >= group.arrival and last.ref.subject == group.subject:
        return  # an edit of a group is among the changes of the cluster
    ref = Ref.parse(group.subject)
    manifests = case.manifests_at([position, group.arrival, group.manifest])
    for fields in written_differences(group.kind, manifests[position], manifests[group.arrival]):
        lasts = value_at(manifests[group.manifest], fields[0].path) == fields[0].after
        if lasts and (fields[0].path == _MIN_COUNT or not group.foreign):
            yield _change_at(case.cluster.event(group.arrival), group.kind, ref, fields, last.ref)


def _changes_of_bare_pods(case: Case, last: _PlainRun) -> Iterator[Change]:
    """Compare each waiting Pod with the earlier Pod of its name, or else with the most similar Pod."""
    if _is_still_on_nodes(case, last):
        return
    waiting = sorted(case.job.pending, key=lambda pod: pod.arrival)
    manifests = case.manifests_at(
        [*(each.position for each in last.pods), *(pod.manifest for pod in waiting)]
    )
    ignored = ("nodeName",) if last.ref.kind == POD.name else ("nodeName", "schedulingGroup")
    earlier = {each.key: _spec_without(ignored, manifests[each.position]) for each in last.pods}
    distinct = list({repr(each): each for each in earlier.values()}.values())
    found: dict[str, tuple[tuple[FieldChange, ...], list[Pod]]] = {}
    for pod in waiting:
        present = _spec_without(ignored, manifests[pod.manifest])
        candidates = [earlier[pod.key]] if pod.key in earlier else distinct[:MAX_RUNS]
        for fields in min((written_differences(POD.name, each, present) for each in candidates), key=len):
            _, pods = found.setdefault(repr(fields), (fields, []))
            pods.append(pod)
    for fields, pods in found.values():
        change = _change_at(case.cluster.event(pods[0].manifest), POD.name, case.ref, fields, last.ref)
        yield structs.replace(change, bare_pods=tuple(pod.key for pod in pods))


def _spec_without(ignored: Sequence[str], pod: Mapping[str, Any]) -> Manifest:
    return {"spec": {name: value for name, value in pod["spec"].items() if name not in ignored}}


# Undoing


def undo_job_changes(later: Case, changes: Sequence[Change]) -> Case | None:
    """Return the whole job's Case on a copy on which the fields of `changes` have their old values.

    None if the cluster refuses them, or if the job would become too small for the PodGroup of its user.
    """
    if not changes:
        return later
    later = case_of_whole_job(later)
    undone = later.after_edits(job_undo_edits(later, changes))
    if undone is None or undone.job.wanted is None or later.job.wanted is None:
        return undone
    groups = (undone.state.groups.get(each.key) for each in later.job.groups if not _follows_job(later, each))
    is_too_small = any(undone.job.wanted < each.min_count <= later.job.wanted for each in groups if each)
    return None if is_too_small else undone


def job_undo_edits(case: Case, changes: Sequence[Change]) -> tuple[Edit, ...]:
    """Return the edits that submit the job again with the old values of `changes`."""
    case = case_of_whole_job(case)
    edits: list[Edit] = []
    of_job: list[FieldChange] = []
    for change in changes:
        rewrite = partial(_undo_fields, change.fields)
        if change.kind == POD.name:
            edits.append(RecreateObjects(change.bare_pods, (), rewrite))
        elif change.kind == POD_GROUP.name and change.fields[0].path == _MIN_COUNT:
            edits.append(ChangeObject(change.kind, change.ref.key, rewrite))
        elif change.kind == POD_GROUP.name:  # its other fields are immutable
            edits.append(RecreateObjects((), ((change.kind, change.ref.key),), rewrite))
        elif change.kind == _CRON_JOB.name:
            of_job += (structs.replace(each, path=each.path[len(_JOB_TEMPLATE) :]) for each in change.fields)
        else:
            of_job += change.fields
    if of_job:
        edits += (*_edits_of_job(case, of_job), *_edits_of_cron_job(case, of_job))
    return tuple(edits)


def _edits_of_job(case: Case, fields: Sequence[FieldChange]) -> Iterator[Edit]:
    run = present_run(case)
    if run is None or run.declared is None:
        return
    of_gang = _edit_of_minimum(case, run, fields)
    if of_gang is not None:
        yield of_gang
    if of_gang is not None and all(map(is_gang_minimum, fields)):
        # The Pods stay, since nothing else ties a gang by labels to its job.
        fields = [each for each in fields if "labels" not in each.path]
    else:
        yield from _resubmission_edits(case)
    yield ChangeObject(run.declared.name, run.ref.key, partial(_undo_fields, fields))


def _edits_of_cron_job(case: Case, fields: Sequence[FieldChange]) -> Iterator[Edit]:
    """A CronJob's missing Pods come from its own template."""
    if any(top.declared is _CRON_JOB and top.facts for top in case.job.parts[:1]):
        of_template = [structs.replace(each, path=(*_JOB_TEMPLATE, *each.path)) for each in fields]
        yield ChangeObject(_CRON_JOB.name, case.ref.key, partial(_undo_fields, of_template))


def _edit_of_minimum(case: Case, run: JobPart, fields: Sequence[FieldChange]) -> Edit | None:
    """Return the edit by which the job's only gang follows the old minimum or size; None if it stays."""
    groups = [each for each in case.job.groups if each.kind == POD_GROUP.name and each.policy == "gang"]
    if len(groups) != 1 or run.reader is None or not _follows_job(case, groups[0]):
        return None
    manifest = deepcopy(dict(run.manifest or {}))
    _undo_fields(fields, manifest)
    if (facts := facts_if_valid(run.reader, manifest)) is None:
        return None
    stated = (parse_gang_minimum(str(each.before)) for each in fields if is_gang_minimum(each))
    minimum = facts.minimum or next(stated, None) or _size_of(facts)
    is_changed = any(map(is_gang_minimum, fields)) or _size_of(facts) != _size_of(run.facts)
    if not is_changed or not 0 < minimum < groups[0].min_count:
        return None
    field = FieldChange(_MIN_COUNT, minimum, groups[0].min_count)
    return ChangeObject(POD_GROUP.name, groups[0].key, partial(_undo_fields, [field]))


def _size_of(facts: JobFacts | None) -> int:
    return 0 if facts is None else sum(role.number for role in facts.roles)


def _resubmission_edits(case: Case) -> list[Edit]:
    """Return the edits that submit the job again. A service that runs only loses its waiting Pods."""
    run = present_run(case)
    if run is None or run.reader is None:
        return []
    if run.reader.rolls_out and case.job.bound:
        return [DeleteObject(POD.name, pod.key) for pod in case.job.pending]
    return [SubmitAgain(run.reader.declared.name, run.ref.key)]


def _undo_fields(fields: Sequence[FieldChange], manifest: Manifest) -> None:
    for field in fields:
        undo_field(manifest, field)
