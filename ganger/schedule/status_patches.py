"""Brings the status of objects on the API server to what is wanted: read, compare, patch.

The log has no echo of what ganger writes, so only the server knows whether a status differs. Each patch has
the uid and the resourceVersion of what was compared. So it cannot reach an object that has changed since,
such as a Pod that was bound, or a new object with the same name.
"""

import logging
from collections.abc import Mapping, Sequence
from concurrent.futures import Future
from dataclasses import dataclass
from http import HTTPStatus
from typing import Any, Final, Protocol

from ganger.domain.kube.times import SECOND, rfc3339
from ganger.domain.objects import StatusCondition
from ganger.schedule.api_requests import RequestSender, ServerAnswer, WriteRequest

MAX_IN_FLIGHT: Final = 8
"""Half of the connections, so that a binding finds a free one."""
INITIAL_BACKOFF_US: Final = SECOND // 4
MAX_BACKOFF_US: Final = 60 * SECOND
LATE_PATCH_US: Final = 60 * SECOND
"""For so long after its failure, a patch is expected to be stored late. The API server gives up earlier."""
RECHECK_US: Final = 5 * SECOND

log = logging.getLogger("ganger.recorder")


class DesiredStatus(Protocol):
    """The desired status of one object. Equal values stand for the same status."""

    @property
    def uid(self) -> str: ...

    @property
    def api_paths(self) -> Sequence[str]:
        """The path of the object, in each version in which it may be served."""

    def status_patch(self, found: Mapping[str, Any]) -> dict[str, Any]:
        """Return the status fields in which the live object needs a patch; empty if it is up to date."""


@dataclass
class _StatusWrite:
    wanted: DesiredStatus
    path: int = 0
    """Which of the paths is tried."""
    failures: int = 0
    due_us: int = 0
    future: Future[ServerAnswer] | None = None
    is_patch: bool = False
    patched_version: str | None = None
    """The resourceVersion that the last patch was meant for."""
    may_land_until_us: int = 0


class StatusPatches:
    """The pending status writes of one kind, such as Pods. `failures` counts refused and lost requests."""

    def __init__(self, what: str) -> None:
        self.failures = 0
        self._what = what
        self._wanted: dict[str, DesiredStatus] = {}
        self._waiting: dict[str, _StatusWrite] = {}
        self._in_flight: dict[str, _StatusWrite] = {}
        self._problems: set[int] = set()

    def set_desired(self, key: str, wanted: DesiredStatus) -> None:
        """Queue a write of an object's desired status, unless the same one is written or queued."""
        if self._wanted.get(key) != wanted:
            self._wanted[key] = wanted
            if (write := self._in_flight.get(key) or self._waiting.get(key)) is None:
                self._waiting[key] = _StatusWrite(wanted)
            elif not write.is_patch:
                write.wanted = wanted

    def cancel_write(self, key: str) -> None:
        self._wanted.pop(key, None)
        self._waiting.pop(key, None)
        if (write := self._in_flight.pop(key, None)) is not None and write.future is not None:
            write.future.cancel()

    def cancel_all_writes(self) -> None:
        for key in list(self._wanted):
            self.cancel_write(key)

    def advance(self, requests: RequestSender, now: int) -> None:
        """Handle the API server's responses, and send the status requests that are due."""
        for key, write in list(self._in_flight.items()):
            if write.future is not None and write.future.done():
                del self._in_flight[key]
                self._patch_or_retry_after_response(key, write, write.future.result(), requests, now)
        due: list[str] = []
        for key, write in self._waiting.items():
            if len(self._in_flight) + len(due) >= MAX_IN_FLIGHT:
                break
            if write.due_us <= now:
                due.append(key)
        for key in due:
            write = self._in_flight[key] = self._waiting.pop(key)
            write.future = requests.send(
                WriteRequest("GET", write.wanted.api_paths[write.path], lane=self._what)
            )

    def _patch_or_retry_after_response(
        self, key: str, write: _StatusWrite, answer: ServerAnswer, requests: RequestSender, now: int
    ) -> None:
        """Take the next step of `write`: try the next API version, retry, compare again, or patch."""
        sent, was_patch = write.wanted, write.is_patch
        write.wanted, write.is_patch = self._wanted[key], False
        if answer.code == HTTPStatus.NOT_FOUND:
            if write.path + 1 < len(sent.api_paths):
                write.path += 1
                self._waiting[key] = write
        elif not answer.ok:
            self._count_and_log_failure(answer)
            write.due_us = now + backoff_us_after_failures(write.failures)
            write.failures += 1
            if was_patch and not answer.is_permanent_refusal:
                write.may_land_until_us = now + LATE_PATCH_US
            self._waiting[key] = write
        elif was_patch:
            self._problems.clear()
            if write.wanted != sent:
                self._waiting[key] = write
        elif answer.body["metadata"].get("uid") == sent.uid and (status := sent.status_patch(answer.body)):
            patch = {
                "metadata": {"uid": sent.uid, "resourceVersion": answer.resource_version},
                "status": status,
            }
            path = f"{sent.api_paths[write.path]}/status"
            write.future = requests.send(WriteRequest("PATCH", path, patch, lane=self._what))
            write.is_patch, write.patched_version = True, answer.resource_version
            self._in_flight[key] = write
        elif answer.resource_version == write.patched_version and now < write.may_land_until_us:
            # The status is right, but an outdated patch may still replace it.
            write.due_us = now + RECHECK_US
            self._waiting[key] = write

    def _count_and_log_failure(self, answer: ServerAnswer) -> None:
        if answer.code == HTTPStatus.CONFLICT:  # the object has changed, which is no fault
            return
        self.failures += 1
        if answer.code not in self._problems:
            self._problems.add(answer.code)
            log.warning("cannot write the status of %s: %s; ganger keeps trying", self._what, answer.message)


def backoff_us_after_failures(failures: int) -> int:
    return min(INITIAL_BACKOFF_US << min(failures, 16), MAX_BACKOFF_US)


def changed_conditions(
    manifest: Mapping[str, Any], wanted: Mapping[str, StatusCondition]
) -> list[dict[str, Any]]:
    """Return the desired conditions that the manifest lacks or has with other values.

    As in kube-scheduler, lastTransitionTime changes only with the status.
    """
    changed = []
    for kind, condition in wanted.items():
        before = find_condition(manifest, kind)
        words = {"status": condition.status, "reason": condition.reason, "message": condition.message}
        if any(before.get(field, "") != value for field, value in words.items()):
            since = before.get("lastTransitionTime") if before.get("status") == condition.status else None
            whole: dict[str, Any] = {"type": kind, **words}
            whole["lastTransitionTime"] = since or rfc3339(condition.since)
            if generation := manifest["metadata"].get("generation"):
                whole["observedGeneration"] = generation
            changed.append(whole)
    return changed


def find_condition(manifest: Mapping[str, Any], kind: str) -> Mapping[str, Any]:
    """Return the condition of `manifest` with the type `kind`; empty if it has none."""
    conditions = (manifest.get("status") or {}).get("conditions") or ()
    return next((each for each in conditions if each.get("type") == kind), {})
