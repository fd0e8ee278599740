import hashlib
import json
from typing import Any

import pytest

from support.soak.acknowledged import Change
from support.soak.log_check import WrongLog, lost_changes, overcommitted_nodes, read_events, wrong_decisions

Payload = dict[str, Any]


def added(kind: str, name: str, uid: str, **spec: Any) -> tuple[str, Payload]:
    manifest = {"metadata": {"name": name, "uid": uid}, "spec": spec}
    return f"{kind}Added", {"key": f"default/{name}", "object": manifest}


def bound(name: str, uid: str) -> tuple[str, Payload]:
    return "PodBound", {"group": "default/g", "node": "n", "pod": f"default/{name}", "uid": uid}


GANG = added("PodGroup", "g", "u0", schedulingPolicy={"gang": {"minCount": 2}})
MADE = [[GANG], [added("Pod", "a", "u1")], [added("Pod", "b", "u2")]]
STARTED = [*MADE, [bound("a", "u1"), bound("b", "u2")]]


def export(batches: list[list[tuple[str, Payload]]], *, time_step: int = 1) -> list[bytes]:
    """A log as docs/reference/log-format.md describes it."""
    lines, chain, position = [], bytes(32), 0
    for batch in batches:
        first = position + 1
        for kind, payload in batch:
            position += 1
            name = payload.get("key") or payload["pod"]
            event = {
                "at": 1_000 + time_step * position,
                "batch": first,
                "payload": payload,
                "position": position,
                "subjects": [f"{kind.removesuffix('Added').removesuffix('Deleted')}/{name}"],
                "type": kind,
            }
            line = json.dumps(event, separators=(",", ":"), sort_keys=True).encode()
            chain = hashlib.sha256(chain + line).digest()
            lines.append(b'{"hash":"%s","event":%s}\n' % (chain.hex().encode(), line))
    header = {"lastPosition": position, "headHash": chain.hex()}
    return [json.dumps(header).encode() + b"\n", *lines]


@pytest.mark.parametrize(
    ("log", "fault"),
    [
        pytest.param(export(STARTED)[:-1], "the log ends at position 4, not at 5", id="cut short"),
        pytest.param(
            [line.replace(b'"u1"', b'"u9"') for line in export(STARTED)],
            "the chain breaks at position 2",
            id="changed",
        ),
        pytest.param(export(STARTED, time_step=-1), "time goes back at position 2", id="time goes back"),
    ],
)
def test_read_events_rejects_truncated_altered_or_time_reversed_log(log: list[bytes], fault: str) -> None:
    with pytest.raises(WrongLog, match=fault):
        read_events(log)


@pytest.mark.parametrize(
    ("batches", "told"),
    [
        pytest.param(STARTED, [], id="a whole gang"),
        pytest.param(
            [*STARTED, [bound("a", "u1")]], ["default/a is bound a second time at position 6"], id="twice"
        ),
        pytest.param(
            [*MADE, [bound("a", "u1")], [bound("b", "u2")]],
            ["default/g runs with 1 of 2 Pods at 4"],
            id="half a gang",
        ),
    ],
)
def test_wrong_decisions_reports_double_bindings_and_partial_gangs(
    batches: list[list[tuple[str, Payload]]], told: list[str]
) -> None:
    assert list(wrong_decisions(read_events(export(batches)))) == told


@pytest.mark.parametrize(
    ("change", "kept"),
    [
        pytest.param(Change("Pod/default/b", "u2", 3), True, id="made"),
        pytest.param(Change("Pod/default/b", "u2", 2), False, id="another Pod at its position"),
        pytest.param(Change("Pod/default/b", "u9", 3), False, id="another Pod of its name"),
        pytest.param(Change("Pod/default/b", "u2", 3, mark="7"), False, id="without what was changed"),
        pytest.param(Change("Pod/default/b", "u2", 7), False, id="after the end"),
        pytest.param(Change("Pod/default/a", "u1", None), True, id="deleted"),
        pytest.param(Change("Pod/default/b", "u2", None), False, id="not deleted"),
    ],
)
def test_acknowledged_change_is_reported_lost_only_if_missing_from_log(change: Change, kept: bool) -> None:
    deleted = [("PodDeleted", {"group": "default/g", "key": "default/a", "uid": "u1"})]
    events = read_events(export([*STARTED, deleted]))
    assert list(lost_changes(events, [change])) == ([] if kept else [change])


@pytest.mark.parametrize(
    ("between", "is_overcommitted"),
    [
        pytest.param([], True, id="both run"),
        pytest.param(
            [("PodUpdated", {"key": "default/a", "status": {"phase": "Running"}})], True, id="running"
        ),
        pytest.param(
            [("PodUpdated", {"key": "default/a", "status": {"phase": "Failed"}})], False, id="ended"
        ),
        pytest.param([("PodDeleted", {"key": "default/a"})], False, id="deleted"),
    ],
)
def test_overcommitted_nodes_counts_the_pods_that_have_not_ended(between, is_overcommitted):
    node = ("NodeAdded", {"key": "n", "object": {"status": {"allocatable": {"cpu": "2"}}}})
    containers = [{"resources": {"requests": {"cpu": "1500m"}}}]
    pods = [added("Pod", name, name, containers=containers) for name in "ab"]
    events = read_events(export([[node], pods, [bound("a", "a")], between, [bound("b", "b")]]))

    expected = [f"n is overcommitted at position {len(events)}"] if is_overcommitted else []
    assert list(overcommitted_nodes(events)) == expected
