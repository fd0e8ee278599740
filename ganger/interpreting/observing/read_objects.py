"""The part of an observer for what is only read: declared kinds, the trouble of Pods, and Events."""

from collections.abc import Callable, Generator, Iterator
from typing import Any, Final, NamedTuple

import msgspec

from ganger.domain.events import ObjectGone, ObjectObserved
from ganger.interpreting.observing.event_slots import EventSlots
from ganger.interpreting.observing.journal import Journal
from ganger.interpreting.observing.lasting_conditions import LastingConditions
from ganger.interpreting.observing.read_object_check import check_read_object
from ganger.interpreting.workloads.failed_conditions import quote_condition
from ganger.interpreting.workloads.jobs.reader import JobReader
from ganger.interpreting.workloads.jobs.summaries import ParsedJob, parse_and_summarize_job
from ganger.interpreting.workloads.needed_kinds import EVENTS
from ganger.interpreting.workloads.read_kinds.field_selection import (
    encode_within_size_limit,
    pick_declared_fields,
)
from ganger.interpreting.workloads.read_kinds.pod_status import (
    POD_STATUS,
    extract_failed_conditions,
    extract_trouble_status,
)
from ganger.interpreting.workloads.reporters.kubelet import HOOK
from ganger.interpreting.workloads.trimming.declaration import ReadKind
from ganger.interpreting.workloads.trimming.observed_manifests import digest_of, to_indexable_key
from ganger.interpreting.workloads.trimming.trimmed_objects import EventObjectRef, Source, TrimmedPod

MAX_OWNER_DEPTH: Final = 8
"""The limit for an owner chain, which can be a cycle."""


class _LoggedObject(NamedTuple):
    """The uid and digest of an object as last logged. Persisted: do not change the fields."""

    uid: str
    digest: bytes


class ReadObserver:
    """Logs changes of objects that explain waits but are not scheduled, such as jobs and Events."""

    def __init__(
        self,
        journal: Journal,
        parents_of: Callable[[str], tuple[str | None, str | None]],
        *,
        is_snapshot: bool,
    ) -> None:
        self._parents_of, self._is_snapshot = parents_of, is_snapshot
        self._lasting = LastingConditions(journal)
        self._told = journal.open_dict("read", tuple[str, str], _LoggedObject)
        """By the name of a declaration, and key."""
        self._owners = journal.open_dict("owners", str, str)
        """`Job/train`, by the subject of an object that it owns."""
        self.hooked = journal.open_dict("hooked", str, str)
        """The uids of the Pods that wait for a container with a postStart hook, by key."""
        self.events = EventSlots(journal, self._history_subjects_of)

    def known_keys(self, api_group: str, kind: str) -> Iterator[str]:
        if (api_group, kind) in EVENTS:
            yield from self.events
        else:
            name = f"{kind}.{api_group}".removesuffix(".")
            yield from (key for each, key in self._told if each == name)

    def observe(
        self, declared: ReadKind, reader: JobReader | None, source: Source, version: str
    ) -> Generator[ObjectObserved | ObjectGone, None, tuple[str, ParsedJob | None]]:
        """Yield the log events for a changed object; return its key and the parsed job, if it is one.

        Errors from `pick_declared_fields` are passed on.
        """
        key, uid, owner, body = pick_declared_fields(declared, source, version)
        job = None if reader is None else parse_and_summarize_job(reader, body)
        if not self._is_logged_unchanged(declared, key, uid, body := job.body if job else body):
            yield from self._log_object(declared, key, uid, body, self._owner_chain_subjects(key, owner))
            if owner is None:
                self._owners.pop(f"{declared.kind.name}/{key}")
            else:
                self._owners[f"{declared.kind.name}/{key}"] = owner
        return key, job

    def log_pod_status(
        self, key: str, pod: TrimmedPod, source: Source, at: int, *, is_new: bool, has_conditions: bool
    ) -> Iterator[ObjectObserved | ObjectGone]:
        """Yield the events that log or clear the status of a Pod with trouble or with failed conditions."""
        status, uid = extract_trouble_status(pod, source) or {}, pod.metadata.uid
        failed = []
        if "conditions" not in status:
            failed = extract_failed_conditions(pod, source, has_conditions=has_conditions)
        if failed and not self._is_snapshot:
            since = _first_transition(failed, at) if is_new else at
            failed = self._lasting.conditions_to_log(key, uid, {**status, "conditions": failed}, since, at)
        else:
            self._lasting.note_recovery(key)
        if failed:
            status["conditions"] = failed
        if status:
            yield from self._log_pod_status(key, uid, status)
        elif self._told.get((POD_STATUS.name, key)) is not None:
            yield from self.drop(POD_STATUS, key)

    def log_lasting_conditions(self, at: int) -> Iterator[ObjectObserved | ObjectGone]:
        for key, uid, status in self._lasting.take_due(at):
            yield from self._log_pod_status(key, uid, status)

    def _log_pod_status(
        self, key: str, uid: str, status: dict[str, Any]
    ) -> Iterator[ObjectObserved | ObjectGone]:
        namespace, _, name = key.partition("/")
        named = {"name": name, "namespace": namespace, "uid": uid}
        body = encode_within_size_limit({"metadata": named, "status": status})
        if not self._is_logged_unchanged(POD_STATUS, key, uid, body):
            check_read_object(POD_STATUS.name, key, body)
            yield from self._log_object(POD_STATUS, key, uid, body, self._pod_group_and_owner_subjects(key))
            if HOOK.encode() in body:
                self.hooked[key] = uid

    def drop(self, declared: ReadKind, key: str) -> Iterator[ObjectGone]:
        if (told := self._told.pop((declared.name, key))) is not None:
            self._owners.pop(f"{declared.kind.name}/{key}")
            if declared is POD_STATUS:
                self.hooked.pop(key)
            yield ObjectGone(key=key, kind=declared.name, uid=told.uid)

    def forget_pod(self, key: str) -> Iterator[ObjectGone]:
        self._lasting.forget(key)
        return self.drop(POD_STATUS, key)

    def _is_logged_unchanged(self, declared: ReadKind, key: str, uid: str, body: bytes) -> bool:
        return self._told.get((declared.name, key)) == (uid, digest_of(body))

    def _log_object(
        self, declared: ReadKind, key: str, uid: str, body: bytes, about: tuple[str, ...]
    ) -> Iterator[ObjectObserved | ObjectGone]:
        if (told := self._told.get((declared.name, key))) is not None and told.uid != uid:
            yield from self.drop(declared, key)
        self._told[declared.name, key] = _LoggedObject(uid, digest_of(body))
        yield ObjectObserved(about=about, key=key, kind=declared.name, object=msgspec.Raw(body), uid=uid)

    def _history_subjects_of(self, about: EventObjectRef) -> tuple[str, ...]:
        if about.kind == "Pod":
            return self._pod_group_and_owner_subjects(about.key)
        return self._owner_chain_subjects(about.key, f"{about.kind}/{about.name}")

    def _pod_group_and_owner_subjects(self, key: str) -> tuple[str, ...]:
        group, owner = self._parents_of(key)
        return (
            f"Pod/{key}",
            *([f"PodGroup/{group}"] if group else []),
            *self._owner_chain_subjects(key, owner),
        )

    def _owner_chain_subjects(self, key: str, first: str | None) -> tuple[str, ...]:
        """Return `Kind/namespace/name` for the object `first` and for each known owner above it."""
        namespace = key[: key.find("/") + 1]
        subjects: list[str] = []
        while first is not None and len(subjects) < MAX_OWNER_DEPTH:
            kind, _, name = first.partition("/")
            subjects.append(to_indexable_key(f"{kind}/{namespace}{name}"))
            first = self._owners.get(subjects[-1])
        return tuple(dict.fromkeys(subjects))


def _first_transition(conditions: list[dict[str, Any]], default: int) -> int:
    return min(quote_condition(each, "").said.since or default for each in conditions)
