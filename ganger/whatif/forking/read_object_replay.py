"""Replays in a fork the recorded changes of read-only objects, such as jobs, quotas and queues."""

from typing import Any

import msgspec
from msgspec.structs import replace

from ganger.domain import events as ev
from ganger.domain.events.envelope import canonical_json
from ganger.domain.state.state import State
from ganger.interpreting.workloads.read_kinds.events import KUBE_EVENT
from ganger.interpreting.workloads.read_kinds.kueue import KUEUE_WORKLOAD
from ganger.interpreting.workloads.read_kinds.pod_status import POD_STATUS


class ReadObjectReplayer:
    """Tells a user's edit from a new status by the record's previous version, which lacks the fork's change.

    Statuses and Events are dropped. Only Kueue's Workloads get their status, since the fork also has the Pods
    that followed from it. `begin` is the State at the point of the fork.
    """

    def __init__(self, begin: State) -> None:
        self._recorded = {
            (kind, key): each.body
            for kind, stored in begin.read_objects.items()
            for key, each in stored.items()
        }
        self.first_edits: dict[str, int] = {}
        """When the record first edits or deletes an object, by subject. That replaces the fork's version."""

    def events_for(
        self, state: State, change: ev.ObjectObserved | ev.ObjectGone, at: int
    ) -> list[ev.Payload]:
        """Return the events that repeat `change`, of the time `at`, in a fork with this State."""
        existing = state.read_objects.get(change.kind, {}).get(change.key)
        previous = self._recorded.pop((change.kind, change.key), None)
        if isinstance(change, ev.ObjectGone):
            self.first_edits.setdefault(ev.subject_of_read_object(change), at)
            return [] if existing is None else [change]
        if change.kind in (KUBE_EVENT.name, POD_STATUS.name):
            return []
        self._recorded[change.kind, change.key] = bytes(change.object)
        manifest = msgspec.json.decode(change.object)
        has_status = change.kind == KUEUE_WORKLOAD.name
        status = manifest.get("status", {}) if has_status else {}
        if previous is None:
            return [_with_manifest(change, manifest, status)]
        if existing is None:
            return []  # the fork's change has deleted it
        if {**msgspec.json.decode(previous), "status": {}} != {**manifest, "status": {}}:
            self.first_edits.setdefault(ev.subject_of_read_object(change), at)
            return [_with_manifest(change, manifest, status)]
        return [_with_manifest(change, existing.manifest, status)] if has_status else []


def _with_manifest(change: ev.ObjectObserved, manifest: dict[str, Any], status: Any) -> ev.ObjectObserved:
    return replace(change, object=msgspec.Raw(canonical_json({**manifest, "status": status})))
