"""Recorded watch streams: changes from outside are imported, and ganger decides the rest.

A recording is JSON lines of `{"kind", "type", "object"}`, as a watch of the API server sends them, in the
order of their resourceVersions. The actions of the recorded cluster's scheduler, kubelets and controllers are
left out: bindings, nominations, conditions, evictions, the start of Pods, finalizers of Kubernetes, Events.
So are the PriorityClasses that every cluster has.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Literal

import msgspec

from ganger.domain.errors import GangerError
from ganger.domain.events.envelope import IMPORT
from ganger.domain.kube.kinds import COMPOSITE_POD_GROUP, POD, POD_GROUP, PRIORITY_CLASS, Kind, kind_named
from ganger.domain.kube.times import parse_rfc3339
from ganger.domain.objects import TERMINAL_PHASES
from ganger.interpreting.admission.groups import PROTECTION_FINALIZER
from ganger.interpreting.admission.priority import SYSTEM_CLASSES
from ganger.worker.batch import Batch, Request
from ganger.worker.cluster import Cluster

Change = Literal["ADDED", "MODIFIED", "DELETED"]


class BadRecording(GangerError):
    """A file is not a valid recording."""


class Observation(msgspec.Struct, frozen=True):
    """One line of a recording: an object after a change, or before its deletion.

    `time` is when it was observed (RFC 3339), if the recording has it.
    """

    kind: str
    type: Change
    object: dict[str, Any]
    time: str | None = None


@dataclass(frozen=True)
class RecordedChange:
    """A change from outside; a deletion has no manifest.

    `index` is the observation's place in the recording, from 0. `at` is the latest of all times in the
    recording up to then, in microseconds (Kubernetes has whole seconds).
    """

    index: int
    at: int
    change: Change
    kind: Kind
    key: str
    manifest: dict[str, Any] | None


def facts_in(observations: Iterable[Observation]) -> Iterator[RecordedChange]:
    """The changes from outside, in order. Raises a Refused for an unknown kind."""
    asked: dict[tuple[str, str], dict[str, Any]] = {}
    leaving: set[tuple[str, str]] = set()
    at = 0
    for index, observation in enumerate(observations):
        at = max([at, *_timestamps(observation)])
        if observation.kind == "Event":
            continue
        kind = kind_named(observation.kind)
        metadata = observation.object["metadata"]
        if kind is PRIORITY_CLASS and metadata["name"] in SYSTEM_CLASSES:
            continue
        key = kind.key_of(metadata.get("namespace"), metadata["name"])
        place = kind.name, key
        manifest = _submitted_manifest(kind, observation)
        goes = observation.type == "DELETED" or "deletionTimestamp" in metadata
        if observation.type == "ADDED":
            yield RecordedChange(index, at, "ADDED", kind, key, manifest)
        elif goes and place not in leaving:
            if not _was_evicted(observation.object):
                yield RecordedChange(index, at, "DELETED", kind, key, None)
        elif observation.type == "MODIFIED" and manifest != asked.get(place):
            yield RecordedChange(index, at, "MODIFIED", kind, key, manifest)
        if observation.type == "DELETED":
            leaving.discard(place)
            asked.pop(place, None)
            continue
        if goes:
            leaving.add(place)
        asked[place] = manifest


def import_changes(
    cluster: Cluster,
    facts: Sequence[RecordedChange],
    reached: Callable[[RecordedChange], object] = lambda fact: None,
) -> list[RecordedChange]:
    """Import `facts` as one batch. Returns those whose object does not exist.

    That is possible, since ganger may have evicted other Pods than the recorded cluster. Raises a Refused,
    and imports nothing, if an object is not admitted. `reached` is called for each change before it is
    admitted.
    """

    def admit(batch: Batch) -> list[RecordedChange]:
        missing = []
        for fact in facts:
            reached(fact)
            if not _import_change(batch, fact):
                missing.append(fact)
        return missing

    (result,) = cluster.execute_requests([Request(admit)], actor=IMPORT)
    if isinstance(result, Exception):
        raise result
    return result


def _import_change(batch: Batch, fact: RecordedChange) -> bool:
    if fact.change != "ADDED" and batch.get(fact.kind.name, fact.key) is None:
        return False
    if fact.manifest is None:
        batch.delete(fact.kind, fact.key)
    else:
        batch.apply(fact.manifest, namespace=None)
    return True


def _timestamps(observation: Observation) -> list[int]:
    body = observation.object
    texts = (body["metadata"].get("creationTimestamp"), body.get("eventTime"), observation.time)
    return [parse_rfc3339(text) for text in texts if text is not None]


def _submitted_manifest(kind: Kind, observation: Observation) -> dict[str, Any]:
    """The manifest without the fields that the recorded cluster has set.

    A Pod that is added on a node was there before the recording, or was created on the node. The end of a
    Pod's work is kept, since it is not caused by a kubelet.
    """
    manifest = dict(observation.object)
    added = observation.type == "ADDED"
    ours = {"resourceVersion", "generation", "managedFields"}
    if not added:
        ours |= {"deletionTimestamp", "deletionGracePeriodSeconds"}
    metadata = {name: value for name, value in manifest["metadata"].items() if name not in ours}
    manifest["metadata"] = metadata
    finalizers = [name for name in metadata.pop("finalizers", None) or () if name != PROTECTION_FINALIZER]
    if finalizers:
        metadata["finalizers"] = finalizers
    if kind in (POD_GROUP, COMPOSITE_POD_GROUP):
        manifest.pop("status", None)
    if kind is POD:
        spec, phase = manifest.get("spec") or {}, (manifest.pop("status", None) or {}).get("phase")
        if not added and spec:
            manifest["spec"] = {name: value for name, value in spec.items() if name != "nodeName"}
        if phase in TERMINAL_PHASES or (added and "nodeName" in spec):
            manifest["status"] = {"phase": phase}
    return manifest


def _was_evicted(body: Mapping[str, Any]) -> bool:
    """Whether a scheduler deleted this Pod to preempt it."""
    conditions = (body.get("status") or {}).get("conditions") or ()
    return any(each.get("reason") == "PreemptionByScheduler" for each in conditions)
