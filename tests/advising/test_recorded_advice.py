"""All recordings of real schedulers go through the recorder's writer, and the advice has their texts."""

from collections.abc import Callable
from pathlib import Path

import pytest

from ganger.domain.events import DIFFERS, Advised
from ganger.domain.kube.messages import GATED_MESSAGE
from ganger.domain.state.conditions import pod_condition_messages
from ganger.replay.replay import StoredLog, replay
from ganger.simulate.scenarios import normalize_message, strip_composite_group_wording
from ganger.store.engine import Store
from support.running.advising import Advising
from support.running.observed import FOREIGN, NATIVE, RECORDINGS, FirstRefusal, first_refusals, read_changes

Rule = Callable[[FirstRefusal, str, Advising], bool]
"""Whether it explains why the text of the advice differs."""


def _gated(real: FirstRefusal, _: str, record: Advising) -> bool:
    """The API server wrote the condition: there was no attempt."""
    return real.message == GATED_MESSAGE and not record.advice


def _names_the_parent(real: FirstRefusal, text: str, _: Advising) -> bool:
    """A listed difference: ganger has the text of Kubernetes 1.38."""
    return (
        text.startswith("parent composite pod group") and strip_composite_group_wording(text) == real.message
    )


def _equal_nodes(real: FirstRefusal, text: str, _: Advising) -> bool:
    """Of equal candidates for preemption, Kubernetes takes any, and ganger the smaller name."""
    return text == real.message.replace("on node n3", "on node n1")


def _members_were_coming(real: FirstRefusal, _: str, record: Advising) -> bool:
    """A race: the scheduler did not know all members yet. Then it bound the Pod where ganger had advised."""
    advised = {place.pod: place.node for place in record.advice[0].places}
    return advised[real.pod] == record.cluster.state.pods[real.pod].node


OTHER_TEXTS: dict[str, dict[str, Rule]] = {
    "scheduling-gate": {"default/tas-1": _gated},
    "generic-workload/scheduling-gate": {"default/tas-1": _gated},
    "composite-rejected": dict.fromkeys(("default/left-0", "default/left-1"), _names_the_parent),
    "composite-two-of-three": dict.fromkeys(("default/rep-b-0", "default/rep-b-1"), _members_were_coming),
    "preemption-takes-whole-gang": {"default/solo": _equal_nodes},
}


def _messages_by_pod(advice: list[Advised]) -> dict[str, str]:
    return {pod: text for each in advice for pods, _, text in pod_condition_messages(each) for pod in pods}


def _recording_name(path: Path) -> str:
    return path.relative_to(RECORDINGS).with_suffix("").as_posix()


@pytest.mark.slow(one_in=7)
@pytest.mark.parametrize("path", NATIVE, ids=_recording_name)
def test_advice_messages_match_recorded_kube_scheduler_messages(sqlite_store: Store, path: Path) -> None:
    record, changes, written = Advising(sqlite_store), read_changes(path), 0
    others = {}
    for real in first_refusals(changes):
        record.write(changes[written : real.changes])
        written, text = real.changes, _messages_by_pod(record.advice).get(real.pod, "")
        if text not in (real.message, normalize_message(real.message, plain=True)):
            others[real] = text
    record.write(changes[written:])
    rules = OTHER_TEXTS.get(_recording_name(path), {})
    assert {real.pod for real in others} == rules.keys()
    assert [real for real, text in others.items() if not rules[real.pod](real, text, record)] == []
    assert DIFFERS not in {each.agreement for each in record.advice}
    assert replay(StoredLog(record.cluster.log)).same


def test_only_7_of_47_recorded_refusals_are_listed_as_differing() -> None:
    assert sum(len(first_refusals(read_changes(path))) for path in NATIVE) == 47
    assert sum(len(OTHER_TEXTS.get(_recording_name(path), ())) for path in NATIVE) == 7


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize("path", sorted(FOREIGN.glob("*/*")), ids=_recording_name)
def test_advice_never_disagrees_with_recorded_third_party_schedulers(sqlite_store: Store, path: Path) -> None:
    record = Advising(sqlite_store)
    advice = record.write(read_changes(path))
    assert DIFFERS not in {each.agreement for each in advice}
    assert replay(StoredLog(record.cluster.log)).same
