"""Pages are sequences, events have a type and a batch, and answers become dicts."""

import json

import msgspec
import pytest

import ganger
from ganger.testing import MemoryCluster, group, node, pod
from support.paths import REPO

INCIDENT = REPO / "examples/incidents/too-few-gpus.jsonl"
GANG = "podgroup/llama-pretrain"
PAGES = {
    "history": lambda cluster: cluster.history(GANG),
    "story": lambda cluster: cluster.story(GANG),
    "rejections": lambda cluster: cluster.rejections(),
    "counts": lambda cluster: cluster.rejections(by="reason"),
    "periods": lambda cluster: cluster.periods(),
}


@pytest.fixture(scope="module")
def incident():
    with ganger.open(INCIDENT) as cluster:
        yield cluster


def logged_events(path):
    return [json.loads(line)["event"] for line in path.read_text().splitlines()[1:]]


@pytest.mark.parametrize("ask", PAGES.values(), ids=PAGES)
def test_a_page_is_a_sequence_of_its_items(incident, ask):
    page = ask(incident)
    assert len(page) == len(page.items) > 0
    assert list(page) == list(page.items) == list(reversed(page))[::-1]
    assert (page[-1], page[:2]) == (page.items[-1], page.items[:2])
    assert page[0] in page
    assert page.to_dict() == json.loads(msgspec.json.encode(page))
    assert [each.to_dict() for each in page] == page.to_dict()["items"]
    with pytest.raises(IndexError):
        page[len(page)]
    with pytest.raises(TypeError, match=r"to_dict\(\)\['items'\]"):
        page["items"]


def test_an_empty_page_is_true(incident):
    page = incident.rejections(namespace="nobody")
    assert page
    assert (len(page), list(page)) == (0, [])


def test_the_other_answers_become_dicts(incident):
    state = incident.state
    for answer in (
        incident.changes(all=True),
        incident.steps()[0],
        incident.why(GANG, at=33).findings[0],
        ganger.queue_of(state)[0],
        ganger.quorum_of(state, "research/llama-pretrain"),
    ):
        assert answer.to_dict() == json.loads(msgspec.json.encode(answer))


def test_a_reproduction_becomes_a_dict():
    found = MemoryCluster(node("n"), pod("p", gpu=1)).settle().reproduce("pod/p")
    assert found.to_dict() == {
        "dump": found.dump,
        "job": {"kind": "Pod", "namespace": "default", "name": "p"},
        "notes": list(found.notes),
        "stoppedBy": None,
    }


@pytest.mark.parametrize("path", sorted(INCIDENT.parent.glob("*.jsonl")), ids=lambda path: path.stem)
def test_an_event_has_the_type_and_the_batch_of_its_line(path):
    expected = [(each["type"], each["batch"]) for each in logged_events(path)]
    assert [(each.type, each.batch) for each in ganger.read_events(path)] == expected


def test_an_item_of_a_history_reads_like_an_event(incident):
    events = incident.events
    for item in incident.history(GANG):
        for name in ("position", "at", "type", "batch", "payload"):
            assert getattr(item, name) == getattr(events[item.event.position - 1], name)


def test_an_event_in_memory_has_the_fields_of_its_line(tmp_path):
    cluster = MemoryCluster(node("n"), group("g", 1), pod("p", group="g")).settle()
    names = ("type", "position", "at", "payload", "actor", "batch")
    lines = logged_events(cluster.export(tmp_path / "log.jsonl"))
    assert [each.to_dict() for each in cluster.events] == [{n: line[n] for n in names} for line in lines]
