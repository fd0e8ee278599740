"""Undoes changes on a copy of the cluster."""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Sequence
from typing import Any, Final

import msgspec

from ganger.domain.errors import Refused
from ganger.domain.events import PAYLOADS, Payload
from ganger.domain.events.envelope import canonical_json
from ganger.domain.events.observed_events import ObjectGone, ObjectObserved
from ganger.domain.kube.kinds import PERSISTENT_VOLUME, PERSISTENT_VOLUME_CLAIM
from ganger.domain.kube.uids import uid_for_name
from ganger.interpreting.admission.configuration.write import dump_configuration
from ganger.interpreting.describing.field_changes import undo_field
from ganger.interpreting.describing.operations import is_deletion_mark
from ganger.interpreting.findings.changes import SCHEDULER_CONFIGURATION, Action, Change
from ganger.interpreting.findings.edits import Configure, Manifest, ShrinkPod
from ganger.why.blame.last_run import undo_job_changes
from ganger.why.blame.old_pods import restoring_edits
from ganger.why.case.case import Case
from ganger.worker.object_views import record_of

type ObjectKey = tuple[str, str]
"""The kind and the key of an object."""
OBJECT_ACTIONS: Final = (Action.CREATED, Action.UPDATED, Action.DELETED)


def changes_by_object(changes: Iterable[Change]) -> dict[ObjectKey, list[Change]]:
    """Group the creations, updates and deletions by their object, each list with the newest first."""
    by_object = defaultdict(list)
    for change in sorted(changes, key=lambda change: -change.position):
        if change.action in OBJECT_ACTIONS:
            by_object[change.kind, change.ref.key].append(change)
    return dict(by_object)


def manifest_without(manifest: Manifest | None, changes: Iterable[Change]) -> Manifest | None:
    """Return an object as it would be without `changes`, the newest first. None is an absent object."""
    manifest = msgspec.to_builtins(manifest)  # a deep copy, and much faster than `deepcopy`
    for change in changes:
        if change.action is Action.CREATED:
            manifest = None
        elif change.action is Action.DELETED:
            manifest = msgspec.to_builtins(change.manifest)
        elif manifest is not None:
            for field in change.fields:
                undo_field(manifest, field)
    return manifest


def current_manifests(case: Case, objects: Collection[ObjectKey]) -> dict[ObjectKey, Manifest | None]:
    """Return each object as it is in `case`; None if it does not exist."""
    state = case.state
    records = {each: record for each in objects if (record := record_of(state, *each))}
    logged = case.manifests_at([record.manifest for record in records.values()])
    manifests: dict[ObjectKey, Manifest | None] = dict.fromkeys(objects)
    for kind, key in objects:
        if kind == SCHEDULER_CONFIGURATION:
            manifests[kind, key] = dump_configuration(state.config)
        elif (kind, key) in records:
            manifests[kind, key] = dict(logged[records[kind, key].manifest])
        elif (stored := state.read_objects.get(kind, {}).get(key)) is not None:
            manifests[kind, key] = stored.manifest
    return manifests


def added_pods(changes: Iterable[Change]) -> set[str]:
    """Return the keys of the Pods by which services grew, and of the surplus Pods of rollouts."""
    return {key for change in changes for key in (change.pods if change.adds_pods else change.surplus)}


def shrinking_edits(changes: Iterable[Change], removed: Collection[str]) -> list[ShrinkPod]:
    """Return the edits that give larger Pods their old size, except the `removed` Pods."""
    return [
        ShrinkPod(key, str(change.fields[0].path[-1]), change.fields[0].before)
        for change in changes
        if change.enlarges_pods
        for key in change.pods
        if key not in removed
    ]


class UndoneCopies:
    """Makes copies of `base` on which some of `changes` are undone.

    Each copy is made from the one before, so it costs only the objects in which the two differ.
    Admission is skipped: a log may keep too few fields for it, and an immutable field can be undone too.
    """

    def __init__(self, base: Case, changes: Iterable[Change]) -> None:
        self._base = base
        by_object = changes_by_object(changes)
        self._today = current_manifests(base, by_object)
        marked = [each for each, own in by_object.items() if any(map(is_deletion_mark, own))]
        self._marked = current_manifests(base.original or base, marked)
        """The objects that are being deleted. A claim has left `base` if its users have ended there."""
        self._start_again()

    def _start_again(self) -> None:
        self._trial = self._base.trial()
        self._removed_pods: set[str] = set()
        self._shrunk: set[ShrinkPod] = set()
        self._manifests = dict(self._today)
        self._undone: dict[ObjectKey, list[Change]] = {}

    def case_without(self, changes: Sequence[Change]) -> Case | None:
        """Return the job's Case without `changes`; None if the result is not valid."""
        by_object = changes_by_object(changes)
        self._undo_growths(changes)
        self._restore_objects(by_object)
        trial = self._trial.fork()
        try:
            trial.edit([*self._configuration_edits(by_object), *restoring_edits(trial.state, changes)])
        except Refused:
            return None
        case = self._base.in_trial_state(trial)
        if of_job := [change for change in changes if change.action is Action.RESUBMITTED]:
            return undo_job_changes(case, of_job)
        return case

    def _undo_growths(self, changes: Sequence[Change]) -> None:
        keys = added_pods(changes)
        shrinkings = shrinking_edits(changes, ())
        if not (keys >= self._removed_pods and self._shrunk.issubset(shrinkings)):
            self._start_again()
        self._removed_pods = keys
        live = self._trial.state.pods
        if pods := [live[key] for key in sorted(keys) if key in live]:
            self._trial.remove_pods(pods)
            self._trial.release_claims_and_reservations()
        live = self._trial.state.pods
        if edits := [each for each in shrinkings if each.key in live and each not in self._shrunk]:
            self._trial.edit(edits)
        self._shrunk = set(shrinkings)

    def _restore_objects(self, wanted: dict[ObjectKey, list[Change]]) -> None:
        events: list[Payload] = []
        for kind, key in {**self._undone, **wanted}:
            changes = wanted.get((kind, key), [])
            if kind == SCHEDULER_CONFIGURATION or changes == self._undone.get((kind, key)):
                continue
            today = self._today[kind, key]
            if today is None and any(map(is_deletion_mark, changes)):
                today = self._marked[kind, key]
            restored = manifest_without(today, changes)
            if restored != self._manifests[kind, key]:
                events.append(_event_that_replaces(kind, key, self._manifests[kind, key], restored))
                events += self._stand_in_volumes(kind, restored)
                self._manifests[kind, key] = restored
        self._trial.apply_events(events)
        self._undone = wanted

    def _stand_in_volumes(self, kind: str, claim: Manifest | None) -> Iterator[Payload]:
        """Give a restored claim a volume that every node can use, if its own volume was deleted with it."""
        if kind != PERSISTENT_VOLUME_CLAIM.name or claim is None:
            return
        name = claim.get("spec", {}).get("volumeName")
        if name and record_of(self._trial.state, PERSISTENT_VOLUME.name, name) is None:
            spec = {"claimRef": {each: claim["metadata"].get(each) for each in ("namespace", "name", "uid")}}
            volume = {"metadata": {"name": name, "uid": uid_for_name(name)}, "spec": spec}
            yield _event_that_replaces(PERSISTENT_VOLUME.name, name, None, volume)

    def _configuration_edits(self, by_object: dict[ObjectKey, list[Change]]) -> Iterator[Configure]:
        for (kind, key), changes in by_object.items():
            if kind == SCHEDULER_CONFIGURATION:
                yield Configure(manifest_without(self._today[kind, key], changes) or {})


def _event_that_replaces(kind: str, key: str, old: Manifest | None, new: Manifest | None) -> Payload:
    is_only_read = f"{kind}Added" not in PAYLOADS
    uid = (old or new or {})["metadata"].get("uid", "")
    fields: dict[str, Any] = {"key": key}
    if new is None:
        fields["uid"] = uid
        return ObjectGone(kind=kind, **fields) if is_only_read else PAYLOADS[f"{kind}Deleted"](**fields)
    fields["object"] = msgspec.Raw(canonical_json(new))
    if is_only_read:
        return ObjectObserved(kind=kind, uid=uid, **fields)
    return PAYLOADS[f"{kind}Added" if old is None else f"{kind}Updated"](**fields)
