"""ganger says what a dump or a recording leaves out, and does not judge what it has not read."""

from collections.abc import Callable
from pathlib import Path

import pytest

from ganger.counterfactuals.search_budget import SearchBudget
from ganger.domain.kube.kinds import POD, POD_GROUP, Kind
from ganger.why.answer.explanation import Explanation
from ganger.why.question import why
from support.objects.build import node, pod
from support.questions.findings_text import findings_text
from support.running.observed import RECORDINGS, Change, added, observed, read_changes

LACKS_GPUS = read_changes(RECORDINGS / "gang-lacks-gpus.jsonl")
UNTIL_REFUSED = next(
    number
    for number, change in enumerate(LACKS_GPUS, 1)
    if change["object"]["metadata"]["name"] == "llm-0"
    and change["object"].get("status", {}).get("conditions")
)


def _explained(
    folder: Path, leave_out: Callable[[Change], bool], *, listed: bool = False, kind: Kind = POD_GROUP
) -> Explanation:
    changes = [change for change in LACKS_GPUS[:UNTIL_REFUSED] if not leave_out(change)]
    with observed(folder, changes, listed=listed) as cluster:
        name = "default/llm" if kind is POD_GROUP else "default/llm-0"
        return why(cluster, kind, name, budget=SearchBudget(20))


@pytest.mark.parametrize("listed", [False, True], ids=["watched", "listed"])
@pytest.mark.parametrize("kind", [POD_GROUP, POD], ids=lambda kind: kind.name)
def test_why_answers_cannot_tell_if_no_node_was_read(listed: bool, kind: Kind, tmp_path: Path) -> None:
    told = _explained(tmp_path, lambda change: change["object"]["kind"] == "Node", listed=listed, kind=kind)
    assert told.scheduler is not None
    assert "cannot confirm" in findings_text(told)
    assert "no Node was read. Save them with `kubectl get nodes" in findings_text(told)
    assert (told.agrees, told.not_judged) == (None, ("unreadNodes",))
    assert (told.cause, told.proof, told.shapes) == (None, None, ())
    assert [(each.kind, each.proved) for each in told.would_help] == [("readWarning", False)]


def test_why_answers_cannot_tell_if_pod_group_was_not_read(tmp_path: Path) -> None:
    told = _explained(tmp_path, lambda change: change["object"]["kind"] == "PodGroup", listed=True, kind=POD)
    assert told.scheduler is not None
    assert "cannot confirm" in findings_text(told)
    assert "PodGroup default/llm was not read" in findings_text(told)
    assert told.agrees is None


def test_why_notes_that_unread_pods_of_other_namespaces_may_use_capacity(tmp_path: Path) -> None:
    refused = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": "0/1 nodes"}
    changes = added(node("n1", gpu=2), {**pod("web", gpu=1), "status": {"conditions": [refused]}})
    with observed(tmp_path, changes, listed=True) as cluster:
        told = why(cluster, POD, "default/web")
    assert "the Pods of other namespaces, which were not read, may decide" in findings_text(told)
    assert told.agrees is None
