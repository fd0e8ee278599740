"""Recorders' writers that get their observations from a test."""

import json
from collections.abc import Iterable
from typing import Any

from ganger.domain.events import Event, Keep
from ganger.interpreting.observing.observer import Change, Observation
from ganger.interpreting.workloads.needed_kinds import is_needed_kind
from ganger.record.writer import RecordWriter
from ganger.store.log_reader import LogReader
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from support.objects.build import VIRTUAL_START_US

NOW = VIRTUAL_START_US
NODE = {
    "apiVersion": "v1",
    "kind": "Node",
    "metadata": {"name": "n"},
    "status": {"allocatable": {"cpu": "8", "pods": "9"}},
}


def cluster_of(log: LogReader) -> Cluster:
    """The cluster as a new process finds it."""
    return Cluster.open(log.store, log.stream, clock=VirtualClock(NOW))


def writer_of(log: LogReader, identity: str = "uid-a", keep: Keep = "scheduling") -> RecordWriter:
    """The writer of a new process."""
    return RecordWriter(cluster_of(log), identity, keep)


def seen(body: dict[str, Any], change: Change = "ADDED") -> Observation:
    return Observation(change, body["apiVersion"].rpartition("/")[0], body["kind"], json.dumps(body).encode())


def observations_of(changes: Iterable[dict[str, Any]]) -> list[Observation]:
    """Return the observations that a recorder gets of a recording."""
    found = (seen(each["object"], each["type"]) for each in changes if "object" in each)
    return [each for each in found if is_needed_kind(each.api_group, each.kind)]


def listed_pod(key: str, spec: dict[str, Any] | None = None, **metadata: Any) -> dict[str, Any]:
    namespace, _, name = key.partition("/")
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": name, "namespace": namespace, "uid": f"uid-{name}", **metadata},
        "spec": {"containers": [{"name": "c", "image": "i"}], **(spec or {})},
    }


def event_keys(events: Iterable[Event]) -> list[str]:
    """Type and key of events about objects."""
    return [f"{type(each.payload).__name__} {getattr(each.payload, 'key', '')}" for each in events]
