"""A question about a dump is answered in memory. To write it into a store would take a quarter longer."""

import json

import pytest

from support.objects.build import group, node, pod
from support.questions.creating import job

OWNER = {"apiVersion": "batch/v1", "controller": True, "kind": "Job", "name": "train", "uid": "u"}


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize(
    ("question", "code"),
    [
        ("why", 1),
        ("why -A", 1),
        ("why job/train", 1),
        ("why job/train --level 2 -o json", 1),
        ("why train", 1),
        ("why trai", 1),
        ("why podgroup/gang", 1),
        ("why pod/member-0", 1),
        ("why gang", 1),
        ("why job/missing", 2),
        ("why pod/missing", 2),
        ("why missing", 2),
        ("get pods", 0),
        ("describe podgroup gang", 0),
        ("describe node n", 0),
        ("queue", 0),
        ("quota", 0),
        ("history podgroup/gang", 0),
        ("history job/train", 0),
        ("history job/train --story", 0),
    ],
)
def test_a_question_about_a_dump_opens_no_store(ganger, folder, monkeypatch, question, code):
    pods = [pod(f"member-{number}", gpu=8, group="gang") for number in range(2)]
    made = job(pods[0]["spec"], namespace="default")
    made["metadata"]["uid"] = "u"
    for each in pods:
        each["metadata"]["ownerReferences"] = [OWNER]
    items = [node("n", gpu=8), made, group("gang", 2), *pods]
    (folder / "dump.json").write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": items}))
    monkeypatch.setattr("ganger.store.engine.open_store", lambda *_, **__: pytest.fail("a store was opened"))
    result = ganger(*question.split(), "--from", "dump.json")
    assert result.code == code, result.err
