"""An explanation is made of the facts of an attempt: it stays the same whatever Kubernetes' texts say."""

from typing import Any

import msgspec
import pytest

from ganger.domain.cycle import decide
from ganger.domain.kube import messages
from ganger.explaining.explain import explain
from ganger.explaining.recorded_attempt import RecordedAttempt
from support.objects.build import MemoryLog, composite, group, node, pod


def explain_tree() -> dict[str, Any]:
    """Explain a refused tree of two groups, the second of which is too big."""
    under = {"parentCompositePodGroupName": "root"}
    story = MemoryLog(
        node("n", cpu="2"), composite("root", 2), group("a", 1, **under), group("b", 1, **under)
    )
    story.add(pod("a-0", cpu="1", group="a"), pod("b-0", cpu="9", group="b"))
    decision = decide(story.state, story.now)
    assert decision is not None
    story.append(*decision.payloads)
    position = story.state.position - len(decision.payloads) + 1
    recorded = RecordedAttempt(position, decision.attempt, position, decision.attempt)
    return msgspec.to_builtins(explain(story.state, "PodGroup", "default/a", now=story.now, attempt=recorded))


def test_explanation_does_not_depend_on_scheduler_message_wording(monkeypatch: pytest.MonkeyPatch) -> None:
    before = explain_tree()
    monkeypatch.setattr(messages, "parent_refused_text", lambda *_, **__: "other words")
    monkeypatch.setattr(messages, "append_preemption_result", lambda *_: "other words")
    after = explain_tree()
    assert before["cause"] is not None
    assert after != before
    assert without_messages(after) == without_messages(before)


def without_messages(told: Any) -> Any:
    """Return the explanation without Kubernetes' own texts."""
    if isinstance(told, dict):
        return {
            key: without_messages(part) for key, part in told.items() if key not in ("message", "summary")
        }
    return [without_messages(part) for part in told] if isinstance(told, list | tuple) else told
