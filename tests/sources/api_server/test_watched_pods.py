"""A Pod that is read in one pass gives the same events as one that is read step by step."""

import json
from collections.abc import Iterable
from typing import Any

import pytest

from ganger.domain.events import Keep, NotUnderstood, Payload, PodAdded
from ganger.domain.events.envelope import canonical_json
from ganger.interpreting.observing.observer import Observation, Observer
from ganger.sources.api_server.watches import parse_pod_watch_line
from support.api_servers.scripted_api_server import recorded_body
from support.running.observed import FOREIGN, RECORDINGS, read_changes
from support.running.record_writing import listed_pod

LINE = b'{"type":"ADDED","object":{"metadata":{"name":"a","resourceVersion":"7"}}}\n'


def _line(change: str, pod: dict[str, Any]) -> bytes:
    versioned = pod | {"metadata": {"resourceVersion": "7"} | pod["metadata"]}
    return json.dumps({"type": change, "object": versioned}, separators=(",", ":")).encode() + b"\n"


def _events_of_both_parsers(lines: Iterable[bytes], keep: Keep = "scheduling") -> list[Payload]:
    fast, plain = Observer(keep=keep), Observer(keep=keep)
    told = []
    for line in lines:
        sent, found = json.loads(line), parse_pod_watch_line(line)
        assert found is not None
        version, seen = found
        assert version == sent["object"]["metadata"]["resourceVersion"]
        listed = Observation(sent["type"], "", "Pod", sent["object"])
        expected = list(plain.observe(listed, 1))
        assert list(fast.observe(seen, 1)) == expected
        assert list(fast.observe(listed, 1)) == [], "a list after a watch tells nothing again"
        told += expected
    return told


@pytest.mark.parametrize("keep", ["scheduling", "all"])
def test_fast_and_plain_pod_parsers_yield_the_same_events(keep: Keep) -> None:
    lines = recorded_body("watch/watch-list").splitlines(keepends=True)
    assert _events_of_both_parsers((line for line in lines if b"BOOKMARK" not in line), keep)


def test_fast_and_plain_parsers_agree_on_pod_conditions_of_all_recordings() -> None:
    told = _events_of_both_parsers(
        _line(each["type"], each["object"])
        for path in sorted([*RECORDINGS.glob("*.jsonl"), *FOREIGN.rglob("*.jsonl*")])
        for each in read_changes(path)
        if each.get("object", {}).get("kind") == "Pod"
    )
    assert {"PodScheduled", "DisruptionTarget"} <= {getattr(each, "condition", "") for each in told}


def test_fast_parser_yields_canonical_json_without_unread_fields() -> None:
    container = {"name": "c", "ports": [{"name": "hidden", "containerPort": 1}], "resources": {"hidden": 1}}
    spec = {
        "tolerations": [{"operator": "Exists", "key": "k"}],
        "schedulingGroup": {"podGroupName": "g"},
        "nodeName": "n",
        "containers": [container],
        "initContainers": [container],
        "affinity": None,
    }
    (added,) = _events_of_both_parsers([_line("ADDED", listed_pod("a/p", spec))])
    assert isinstance(added, PodAdded)
    manifest = bytes(added.object)
    assert manifest == canonical_json(json.loads(manifest))
    assert json.loads(manifest)["spec"].keys() == spec.keys() - {"affinity"}
    assert b"hidden" not in manifest


@pytest.mark.parametrize(
    "spec",
    [
        {"affinity": []},
        {"tolerations": [1]},
        {"containers": [{"ports": [{"hostPort": "x"}]}]},
        {"containers": [{"resources": {"requests": {"cpu": "x"}}}]},
    ],
    ids=str,
)
def test_fast_parser_reports_invalid_pod_spec_as_not_understood(spec: dict[str, Any]) -> None:
    (refusal,) = _events_of_both_parsers([_line("ADDED", listed_pod("a/p", spec))])
    assert isinstance(refusal, NotUnderstood)


@pytest.mark.parametrize(
    ("old", "new"),
    [
        pytest.param(b"ADDED", b"BOOKMARK", id="bookmark"),
        pytest.param(b'"a"', b"1", id="wrong type"),
        pytest.param(b'"a"', b'"\xff"', id="no UTF-8"),
        pytest.param(b"resourceVersion", b"uid", id="no version"),
        pytest.param(b"}}}", b'}},"more":{}}', id="a field after the object"),
        pytest.param(b"}}}", b"}}]", id="no JSON"),
        pytest.param(b",", b", ", id="spaces"),
    ],
)
def test_fast_parser_returns_none_for_unusual_or_invalid_watch_lines(old: bytes, new: bytes) -> None:
    assert parse_pod_watch_line(LINE) is not None
    assert parse_pod_watch_line(LINE.replace(old, new)) is None
