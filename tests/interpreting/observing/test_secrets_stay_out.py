"""No secret of an object gets into the store, unless all is to be kept."""

import json
import re
from contextlib import closing
from functools import cache
from pathlib import Path
from typing import Any

import pytest
import zstandard
from sqlalchemy import select

from ganger.domain.events import Keep, NotUnderstood
from ganger.domain.kube.kinds import CLAIM_KINDS, KINDS, POD
from ganger.interpreting.observing.observer import Observation
from ganger.interpreting.workloads.gang_systems.registry import ADAPTERS
from ganger.interpreting.workloads.trimming.trimmed_objects import decode_without_nulls
from ganger.store import tables
from ganger.store.engine import Store, open_store
from ganger.store.log_reader import LogReader
from ganger.worker import folded_log
from support.objects.claim_kinds import example
from support.running.observed import FOREIGN, RECORDINGS, added, read_changes
from support.running.record_writing import (
    cluster_of,
    event_keys,
    listed_pod,
    observations_of,
    seen,
    writer_of,
)

PLACES = ("annotation", "applied", "args", "command", "env", "probe", "volume", "claim")
"""Where a Pod or a template has a secret. Other objects have the first two."""

RARE_KINDS: list[dict[str, Any]] = [
    {
        "apiVersion": "scheduling.k8s.io/v1beta1",
        "kind": "Workload",
        "metadata": {"name": "a", "namespace": "a"},
        "spec": {"podGroupTemplates": [{"name": "a", "schedulingPolicy": {"basic": {}}}]},
    },
    {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "a"}},
    {"apiVersion": "scheduling.k8s.io/v1", "kind": "PriorityClass", "metadata": {"name": "a"}, "value": 1},
    {
        "apiVersion": "policy/v1",
        "kind": "PodDisruptionBudget",
        "metadata": {"name": "a", "namespace": "a"},
        "spec": {},
    },
    *(example(kind.name) for kind in CLAIM_KINDS),
]


def _with_secrets(value: Any, kind: str) -> Any:
    """`value` with a secret at each of PLACES, at any depth."""
    if isinstance(value, list):
        return [_with_secrets(each, kind) for each in value]
    if not isinstance(value, dict):
        return value
    made = {key: _with_secrets(each, kind) for key, each in value.items()}
    secret = {place: f"hunter2-{kind}-{place}" for place in PLACES}
    if "metadata" in made:
        made["metadata"].setdefault("annotations", {}).update(
            {
                "token": secret["annotation"],
                "kubectl.kubernetes.io/last-applied-configuration": secret["applied"],
            }
        )
    if "containers" in made:
        runs = {
            "args": [secret["args"]],
            "command": [secret["command"]],
            "env": [{"name": "TOKEN", "value": secret["env"]}],
            "livenessProbe": {"exec": {"command": [secret["probe"]]}},
        }
        made["containers"][0] |= runs
        for field in ("initContainers", "ephemeralContainers"):
            made[field] = [{"name": field.lower(), "image": "i", **runs}]
        made["volumes"] = [
            {"name": "v", "csi": {"driver": "d", "volumeAttributes": {"key": secret["volume"]}}},
            {"name": "w", "ephemeral": {"volumeClaimTemplate": {"spec": {"volumeName": secret["claim"]}}}},
        ]
    return made


@cache
def _observations() -> list[Observation]:
    """An object of each kind, and two that cannot be read."""
    paths = sorted([*RECORDINGS.glob("*.jsonl"), *FOREIGN.rglob("*.jsonl*")])
    changes = [*(change for path in paths for change in read_changes(path)), *added(*RARE_KINDS)]
    by_kind = {(each.api_group, each.kind): each.object for each in observations_of(changes)}
    assert {(kind.group, kind.name) for kind in KINDS} <= by_kind.keys()
    assert all(adapter.kinds & by_kind.keys() for adapter in ADAPTERS if adapter.kinds)
    bodies = [
        *map(decode_without_nulls, by_kind.values()),
        listed_pod("a/type", {"priority": "x"}),
        listed_pod("a/value", {"overhead": {"cpu": "x"}}),
    ]
    return [seen(_with_secrets(body, body["kind"])) for body in bodies]


def _secrets_in_record(path: Path, keep: Keep) -> set[str]:
    """Return the secrets in the files, the log lines, and the decompressed snapshots and pages."""
    with closing(open_store(str(path), create=False, durable=False)) as store:
        log = LogReader(store, "c")
        events = writer_of(log, keep=keep).write(_observations(), {})
        unread = [each.payload.key for each in events if isinstance(each.payload, NotUnderstood)]
        assert unread == ["a/type", "a/value"]
        parts = [each.line for each in log.read()]
        with store.read_transaction() as connection:
            for table in (tables.snapshots, tables.recorder_pages):
                bodies = [body for body in connection.execute(select(table.c.body)).scalars() if body]
                assert bodies
                parts += map(zstandard.decompress, bodies)
    parts += [file.read_bytes() for file in path.parent.glob(f"{path.name}*")]
    return {found.decode() for part in parts for found in re.findall(rb"hunter2-([\w-]*)", part)}


@pytest.fixture(autouse=True)
def _early_snapshots(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(folded_log, "SNAPSHOT_EVERY", 2)


def test_by_default_the_store_has_no_secret(sqlite_path: Path) -> None:
    assert _secrets_in_record(sqlite_path, "scheduling") == set()


def test_keep_all_stores_secrets_of_every_kind_and_field(sqlite_path: Path) -> None:
    expected = {f"{kind.name}-{place}" for kind in KINDS for place in PLACES[:2]}
    expected |= {f"{kind}-{place}" for kind in ("Pod", "Workload") for place in PLACES}
    assert expected <= _secrets_in_record(sqlite_path, "all")


def test_keep_all_is_noted_in_log_and_emits_events_only_for_changes(sqlite_store: Store) -> None:
    log = LogReader(sqlite_store, "c")
    pods = [
        listed_pod("a/p", resourceVersion="1"),
        listed_pod("a/p", resourceVersion="2", managedFields=[{"manager": "kubelet"}]),
        listed_pod("a/p", {"nodeName": "n"}),
        listed_pod("a/p", {"nodeName": "n"}, annotations={"note": "new"}),
    ]
    assert event_keys(writer_of(log, keep="all").write(list(map(seen, pods)), {})) == [
        "PodAdded a/p",
        "PodPlaced ",
        "PodUpdated a/p",
    ]
    assert json.loads(next(log.read()).line)["payload"]["keep"] == "all"
    shown = cluster_of(log).get_object(POD, "a/p")
    assert shown is not None
    assert shown["metadata"]["annotations"] == {"note": "new"}
