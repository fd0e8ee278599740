"""When a recorded cluster gets advice, and on which State."""

from collections.abc import Iterator
from typing import Any

import pytest
from msgspec.structs import replace

from ganger.advising import adviser, shadow_scheduler
from ganger.advising.adviser import INCOMPLETE_AFTER_US, TIME_SLICE_US, Adviser
from ganger.domain.events import Advised, PodAndNode
from ganger.domain.kube.kinds import POD
from ganger.domain.kube.times import SECOND
from ganger.domain.state.state import State
from ganger.interpreting.describing.advice import advice_on_entity
from ganger.interpreting.observing.observer import Observation
from ganger.replay.replay import StoredLog, replay
from ganger.store.engine import Store
from ganger.why.question import why
from support.objects.build import Manifest, group, node, pod
from support.questions.histories import object_history
from support.running.advising import NO_CPU, Advising, bound, refused

BIG = pod("big", cpu="9")
MEMBERS = [pod(f"g-{number}", cpu="4", group="g") for number in range(3)]


@pytest.fixture
def record(sqlite_store: Store) -> Iterator[Advising]:
    record = Advising(sqlite_store, node("n1"))
    yield record
    result = replay(StoredLog(record.cluster.log))
    assert (result.same, result.attempts) == (True, len(record.advice))


def _outcomes(advice: list[Advised]) -> list[tuple[str, str]]:
    return [(each.outcome, each.agreement) for each in advice]


def test_advice_ignores_node_added_after_the_refusal_in_same_batch(record: Advising) -> None:
    assert _outcomes(record.see(refused(BIG), node("n2", cpu="16"))) == [("unschedulable", "agrees")]


def test_advice_uses_node_added_before_the_refusal_but_binds_no_pod(record: Advising) -> None:
    (advice,) = record.see(node("n2", cpu="16"), refused(BIG))
    assert (advice.agreement, advice.places) == ("differs", (PodAndNode(node="n2", pod="default/big"),))
    assert record.cluster.state.pods["default/big"].node is None


def test_advice_names_preemption_victims_without_evicting_them(record: Advising) -> None:
    (advice,) = record.see(pod("low", cpu="8", node="n1"), refused(pod("high", cpu="8", priority=9)))
    assert advice.victims == ("default/low",)
    assert not record.cluster.state.evicted
    assert not record.cluster.state.nominated


def test_gang_attempt_gets_one_advice_at_its_first_refused_pod(
    record: Advising, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.delattr("ganger.advising.adviser.copy_state")
    monkeypatch.delattr(State, "fork")
    record.see(group("g", 3), *MEMBERS, refused(MEMBERS[0]))
    record.see(node("n2"), *map(refused, MEMBERS[1:]))
    assert _outcomes(record.advice) == [("unschedulable", "agrees")]
    assert _outcomes(record.see(refused(MEMBERS[0], "refused again"))) == [("wouldStart", "differs")]


@pytest.mark.parametrize("restart", [False, True])
def test_repeated_refusal_gets_new_advice_only_if_the_finding_changes(
    record: Advising, restart: bool
) -> None:
    record.see(refused(BIG), group("g", 3), MEMBERS[0])
    for number in range(8):
        if restart and number == 4:
            record.adviser = Adviser(record.cluster)
        record.see(pod(f"other-{number}", cpu=1, node="n1"), refused(BIG, f"try {number}"))
    assert [each.outcome for each in record.advice] == ["unschedulable", "incomplete"]
    (advice,) = record.see(node("n2"), refused(BIG))
    assert advice.shapes[0].message.startswith("0/2 nodes")


def test_restarted_adviser_does_not_advise_again_on_an_old_refusal(record: Advising) -> None:
    record.see(refused(BIG), node("n2", cpu="16"))
    record.adviser = Adviser(record.cluster)
    assert record.see() == []


def test_a_new_pod_with_an_old_name_gets_its_own_advice(record: Advising) -> None:
    record.see(refused(BIG))
    assert len(record.see(refused({**BIG, "metadata": {**BIG["metadata"], "uid": "new"}}))) == 1


def test_gang_is_reported_incomplete_only_after_pods_stop_arriving(record: Advising) -> None:
    for each in (group("g", 4), *MEMBERS):
        assert record.see(each, after_us=4 * SECOND) == []
    for _ in range(4):
        record.see(after_us=INCOMPLETE_AFTER_US)
    assert [each.message for each in record.advice] == ["it lacks 1 Pod for its minimum of 4"]


def test_refusal_seen_while_listing_is_judged_after_all_kinds_are_listed(record: Advising) -> None:
    record.adviser.pause()
    record.writer.write([Observation("ADDED", "", "Pod", refused(BIG))], {})
    (advice,) = record.see(node("n2"))
    assert (advice.listed, advice.shapes[0].total) == (True, 2)


@pytest.mark.parametrize(("most_unseen", "listed", "nodes"), [(100, False, 1), (3, True, 2)])
def test_slow_adviser_gives_one_advice_per_call_and_defers_the_rest(
    record: Advising, monkeypatch: pytest.MonkeyPatch, most_unseen: int, listed: bool, nodes: int
) -> None:
    def slowly(*question: Any) -> Advised | None:
        record.clock.advance_to(record.clock.now() + TIME_SLICE_US)
        return advice_on_entity(*question)

    monkeypatch.setattr(shadow_scheduler, "advice_on_entity", slowly)
    monkeypatch.setattr(adviser, "MAX_BACKLOG", most_unseen)
    first = record.see(*(refused(pod(name, cpu="9")) for name in "abc"), node("n2"))
    assert [len(each) for each in (first, record.see(), record.see(), record.see())] == [1, 1, 1, 0]
    assert {(each.listed, each.shapes[0].total) for each in record.advice} == {(listed, nodes)}


@pytest.mark.parametrize(
    ("spec", "message", "expected"),
    [
        ({"volumes": [{"name": "v", "persistentVolumeClaim": {"claimName": "c"}}]}, NO_CPU, "volumes"),
        ({}, "0/1 nodes are available: 1 cannot allocate all claims.", "resourceClaims"),
        ({"schedulerName": "volcano"}, NO_CPU, "quota"),
        ({"schedulerName": "mine"}, NO_CPU, "plugins of mine"),
    ],
)
def test_refusal_involving_unmodelled_feature_is_marked_not_judged(
    record: Advising, spec: dict[str, Any], message: str, expected: str
) -> None:
    (advice,) = record.see(refused(pod("a", **spec), message))
    assert (advice.agreement, advice.not_judged) == ("notJudged", (expected,))


@pytest.mark.parametrize(
    ("after", "expected"),
    [
        pytest.param(bound(BIG, "n1"), ["Insufficient cpu"], id="too small"),
        pytest.param(
            pod("big", cpu="9", node="n1", labels={"zone": "a"}), ["Insufficient cpu"], id="with labels"
        ),
        pytest.param(bound(BIG, "n2"), [], id="fits exactly"),
        pytest.param(bound(BIG, "n3"), [], id="unknown node"),
    ],
)
def test_observed_binding_gets_advice_only_if_the_node_is_too_small(
    record: Advising, after: Manifest, expected: list[str]
) -> None:
    assert [each.message for each in record.see(node("n2", cpu="9"), BIG, after)] == expected


@pytest.mark.parametrize("step", ["Reserve", "Permit", "PreBind", "Bind"])
def test_plugin_error_after_node_selection_is_marked_not_judged(record: Advising, step: str) -> None:
    message = f'running {step} plugin "VolumeBinding": binding volumes: the object has been modified'
    assert _outcomes(record.see(refused(pod("a"), message))) == [("wouldStart", "notJudged")]
    told = why(record.cluster, POD, "default/a")
    assert (told.agrees, told.not_judged) == (None, ("volumes",))


def test_gang_pod_has_advice_in_history_and_both_verdicts_in_why(record: Advising) -> None:
    record.see(group("g", 3), *MEMBERS, *map(refused, MEMBERS))
    *_, last = object_history(record.cluster, POD, "default/g-1")
    assert last.summary.startswith("ganger finds: minCount (3) cannot be satisfied")
    told = why(record.cluster, POD, "default/g-1", level=0)
    assert (told.summary, told.agrees, bool(told.findings[0].text)) == (NO_CPU, True, True)


@pytest.mark.parametrize(
    "wrong",
    [{"outcome": "wouldStart"}, {"agreement": "differs"}, {"snapshot": 1}, {"entity": "Pod/default/b"}],
    ids=str,
)
def test_replay_reports_divergence_at_a_wrong_advice_event(
    sqlite_store: Store, wrong: dict[str, Any]
) -> None:
    record = Advising(sqlite_store, node("n1"))
    (advice,) = record.see(refused(BIG))
    (event,) = record.writer.write((), {}, [replace(advice, **wrong)])
    divergence = replay(StoredLog(record.cluster.log)).divergence
    assert divergence is not None
    assert divergence.position == event.position


@pytest.mark.parametrize("gang", ["g", None])
@pytest.mark.parametrize(("nodes", "differs"), [("aab", []), ("aaa", ["Pod/default/p2"])])
def test_topology_spread_is_checked_at_the_last_of_parallel_bindings(
    record: Advising, gang: str | None, nodes: str, differs: list[str]
) -> None:
    rule = {"maxSkew": 1, "topologyKey": "zone", "whenUnsatisfiable": "DoNotSchedule"}
    spread = [{**rule, "labelSelector": {"matchLabels": {"app": "x"}}}]
    pods = [pod(f"p{n}", group=gang, labels={"app": "x"}, topologySpreadConstraints=spread) for n in range(3)]
    record.see(*(node(zone, labels={"zone": zone}) for zone in "ab"), group("g", 3), *pods)
    assert [each.entity for each in record.see(*map(bound, pods, nodes, strict=False))] == differs
