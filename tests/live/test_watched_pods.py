"""A Pod that is read in one pass gives the same events as one that is read step by step."""

import json

import pytest

from ganger.domain.log.events import Keep
from ganger.live.api_server.watched_pods import pod_in
from ganger.live.observer import Observation, Observer
from scripted_api_server import recorded_body

LINE = b'{"type":"ADDED","object":{"metadata":{"name":"a","resourceVersion":"7"}}}'


@pytest.mark.parametrize("keep", ["scheduling", "all"])
def test_the_events_are_the_same(keep: Keep) -> None:
    fast, plain = Observer(keep=keep), Observer(keep=keep)
    lines = [line for line in recorded_body("watch/watch-list").splitlines() if b"BOOKMARK" not in line]
    assert lines
    for line in lines:
        sent, found = json.loads(line), pod_in(line)
        assert found is not None
        version, seen = found
        assert version == sent["object"]["metadata"]["resourceVersion"]
        expected = list(plain.observe(Observation(sent["type"], "", "Pod", sent["object"]), 1))
        assert list(fast.observe(seen, 1)) == expected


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
def test_other_lines_are_left_to_the_plain_way(old: bytes, new: bytes) -> None:
    assert pod_in(LINE) is not None
    assert pod_in(LINE.replace(old, new)) is None
