"""The writers of changes, from a watch or an audit log into the log, and out of it again."""

import json
from pathlib import Path

import pytest

from ganger.domain.events import NodeDeleted
from ganger.domain.events.envelope import canonical_json, encode_line
from ganger.domain.events.upcasters import EVENT_READER, encode_event_for_append
from ganger.domain.kube.times import rfc3339
from ganger.interpreting.describing.writers import writer_of
from ganger.interpreting.findings.changes import FieldChange, ListItem
from ganger.record.writer import RecordWriter
from ganger.store.log_reader import LogReader
from support.commands.cli_world import Ganger
from support.running.record_writing import cluster_of, seen

WATCH = Path(__file__).parents[2] / "data" / "managed_fields_watch.jsonl"
"""`kubectl get --watch --show-managed-fields` on Kubernetes 1.34, with the node lifecycle controller."""
STEPS = (
    "joined ready relabelled tainted cordoned cordon-taint unlabelled shrunk broken broken-taint deleted"
    " quota quota-lowered service scaled"
)


def taint(key):
    path = ("spec", "taints", ListItem((("key", key), ("effect", "NoSchedule"))))
    return FieldChange(path, None, {"key": key, "effect": "NoSchedule"})


POOL = FieldChange(("metadata", "labels", "pool"), "train", "serving")
ZONE = FieldChange(("metadata", "labels", "zone"), "z", None)
CORDON = FieldChange(("spec", "unschedulable"), None, True)
CPU = FieldChange(("status", "allocatable", "cpu"), "8", "7")
READY = FieldChange(("status", "conditions", ListItem((("type", "Ready"),)), "status"), "True", "False")
EXPECTED = [
    ("joined", None, "kubelet"),
    ("relabelled", POOL, "kubectl-label"),
    ("relabelled", FieldChange(("metadata", "labels"), {}, {"pool": "serving"}), None),
    ("tainted", taint("reserved"), "kubectl-taint"),
    ("cordoned", CORDON, "kubectl"),
    ("cordon-taint", taint("node.kubernetes.io/unschedulable"), "kube-controller-manager"),
    ("unlabelled", ZONE, None),
    ("shrunk", CPU, "device-plugin"),
    ("shrunk", FieldChange(("status", "allocatable", "pods"), "10", "9"), None),
    ("broken", READY, "health"),
    ("deleted", None, None),
    ("quota", None, "kubectl-create"),
    ("quota-lowered", FieldChange(("spec", "hard", "cpu"), "32", "16"), "kubectl-patch"),
    ("service", FieldChange(("spec", "replicas"), None, 1), "kubectl-create"),
    ("scaled", FieldChange(("spec", "replicas"), 1, 3), "kubectl"),
]


def by_step(items):
    return dict(zip(STEPS.split(), items, strict=True))


def watched():
    return by_step(map(json.loads, WATCH.read_text().splitlines()))


def named_writers(events):
    return [(step, field, writer_of(by_step(events)[step], field)) for step, field, _ in EXPECTED]


@pytest.fixture
def record(sqlite_store):
    def record_lines(*lines):
        log = LogReader(sqlite_store, "default")
        RecordWriter(cluster_of(log), "uid").write([seen(each["object"], each["type"]) for each in lines], {})
        stored = list(log.read(1))
        assert all(each.line == canonical_json(json.loads(each.line)) for each in stored)
        return [EVENT_READER.decode_event(each.type, each.line) for each in stored]

    return record_lines


@pytest.fixture
def export(tmp_path, capsys, monkeypatch):
    def import_and_export(file, *options):
        monkeypatch.chdir(tmp_path)
        ganger = Ganger(capsys, monkeypatch)
        for words in (("log", "import", str(file)), ("log", "export", "out.jsonl", *options)):
            result = ganger("--store", "ganger.db", *words)
            assert result.code == 0, result.err
        lines = [json.loads(row)["event"] for row in Path("out.jsonl").read_text().splitlines()[2:]]
        return [EVENT_READER.decode_event(each["type"], canonical_json(each)) for each in lines]

    return import_and_export


def test_the_recorder_logs_the_manager_of_each_change(record):
    assert named_writers(record(*watched().values())) == EXPECTED


def test_a_watch_file_has_the_same_writers_and_their_times(export):
    events = export(WATCH)
    assert named_writers(events) == EXPECTED
    assert rfc3339(by_step(events)["relabelled"].at) == "2026-12-31T16:23:19Z"


def test_a_redacted_log_has_no_writers(export):
    assert {event.writers for event in export(WATCH, "--redact")} == {None}


def test_after_a_gap_the_last_writer_of_the_taints_is_not_named(record):
    lines = watched()
    _, event = record(lines["ready"], lines["cordon-taint"] | {"type": "ADDED"})
    writers = [writer_of(event, field) for field in (POOL, CORDON, taint("reserved"), None)]
    assert writers == ["kubectl-label", "kubectl", None, None]


OWNS_POOL = {"fieldsV1": {"f:metadata": {"f:labels": {"f:pool": {}}}}}


@pytest.mark.parametrize(
    "managed_fields",
    [
        pytest.param([OWNS_POOL | {"manager": "a"}, OWNS_POOL | {"manager": "b"}], id="two owners"),
        pytest.param([OWNS_POOL | {"manager": "ancient-changes"}], id="merged managers"),
        pytest.param([{"manager": "a", "fieldsV1": 3}], id="unreadable"),
        pytest.param(None, id="none"),
    ],
)
def test_an_unclear_owner_is_not_named_and_a_new_owner_is_no_event(record, managed_fields):
    lines = watched()
    lines["relabelled"]["object"]["metadata"]["managedFields"] = managed_fields
    _, event = record(lines["ready"], lines["relabelled"], watched()["relabelled"])
    assert writer_of(event, POOL) is None


@pytest.mark.parametrize(
    ("actor", "writer"),
    [("user:oidc:ada", "oidc:ada"), ("user", None), ("observer", None), ("import", None)],
)
def test_only_a_named_user_is_the_writer_of_a_request(actor, writer):
    draft = encode_event_for_append(NodeDeleted(key="n1", uid="u"), actor=actor)
    line = encode_line(draft, position=1, batch=1, at=0)
    assert b"writers" not in line
    assert writer_of(EVENT_READER.decode_event(draft.type, line), None) == writer


def test_an_audited_user_is_named_for_what_the_request_changed(export, tmp_path):
    requests = [
        ("ada", "create", None, "ready"),
        ("bob", "patch", [{"op": "replace", "path": "/metadata/labels/pool", "value": "serving"}], None),
        ("cat", "update", None, "tainted"),
        ("dan", "update", None, "cordoned"),
        ("eve", "patch", {"metadata": {"labels": {"zone": None}}}, "shrunk"),
        ("fay", "update", None, "broken-taint"),
        ("gil", "delete", None, "deleted"),
    ]
    lines = [
        {
            "auditID": user,
            "stage": "ResponseComplete",
            "verb": verb,
            "user": {"username": user},
            "objectRef": {"resource": "nodes", "name": "n1"},
            "responseStatus": {"code": 200},
            "requestReceivedTimestamp": f"2026-03-02T08:00:0{second}Z",
            "requestObject": sent,
            "responseObject": step and watched()[step]["object"],
        }
        for second, (user, verb, sent, step) in enumerate(requests)
    ]
    file = tmp_path / "audit.jsonl"
    file.write_text("".join(f"{json.dumps(line)}\n" for line in lines))

    created, after_unseen_write, cordoned, patched, updated, deleted = export(file)

    assert writer_of(created, None) == "ada"
    assert writer_of(after_unseen_write, POOL) is None
    assert writer_of(cordoned, CORDON) == "dan"
    assert writer_of(patched, ZONE) == "eve"
    assert writer_of(patched, CPU) is None
    assert writer_of(updated, READY) is None
    assert writer_of(deleted, None) == "gil"
