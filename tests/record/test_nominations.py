"""The nominations of a real scheduler reserve room in the record, too."""

from itertools import product

import pytest

from ganger.domain.kube.kinds import POD
from ganger.replay.replay import StoredLog, replay
from ganger.store.engine import Store
from ganger.why.question import why
from support.objects.build import Manifest, node, pod
from support.running.advising import Advising, bound, refused


def _nominated(manifest: Manifest, to: str | None) -> Manifest:
    return {**manifest, "status": {**manifest.get("status", {}), "nominatedNodeName": to}}


def test_advice_is_unschedulable_while_node_is_nominated_to_a_preemptor(sqlite_store: Store) -> None:
    urgent = pod("urgent", cpu="4", priority=9)
    record = Advising(sqlite_store, node("n1", cpu="4"), pod("victim", cpu="3", node="n1"), urgent)
    record.see(_nominated(refused(urgent), "n1"))
    record.see(refused(pod("early", cpu="1")))
    record.see(refused(urgent))
    record.see(refused(pod("late", cpu="1")))

    assert [each.outcome for each in record.advice] == ["waitingOnPreemption", "unschedulable", "wouldStart"]
    assert replay(StoredLog(record.cluster.log)).same


@pytest.mark.parametrize(("cpu", "is_named"), [("2", True), ("5", False)], ids=["would fit", "too large"])
def test_why_names_the_nominated_pod_only_if_its_reservation_blocks(
    sqlite_store: Store, cpu: str, is_named: bool
) -> None:
    record = Advising(sqlite_store, node("n1", cpu="4"))
    for name, priority, to in (("urgent", 9, "n1"), ("low", -1, "n1"), ("lost", 9, "gone")):
        record.see(_nominated(pod(name, cpu="3", priority=priority), to))
    record.see(refused(pod("p", cpu=cpu)))

    cause = why(record.cluster, POD, "default/p").cause
    assert cause is not None
    assert ("n1 has capacity reserved for Pod default/urgent" in cause.text) is is_named


def test_state_tracks_latest_nominated_node_and_clears_it_on_binding(sqlite_store: Store) -> None:
    record, nodes = Advising(sqlite_store, node("n1")), (None, "n1", "gone")
    for number, (first, then, label) in enumerate(product(nodes, nodes, "ab")):
        name = f"p{number}"
        changed = _nominated(pod(name, labels={"x": label}), then)
        record.see(_nominated(pod(name, labels={"x": "a"}), first), changed)
        position = record.cluster.position
        record.see(changed)
        assert (record.cluster.state.pods[f"default/{name}"].nominated, record.cluster.position) == (
            then,
            position,
        )
        record.see(bound(changed, "n1"))
        assert not record.cluster.state.nominated
