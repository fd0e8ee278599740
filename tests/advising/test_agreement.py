"""Whenever a scheduler refuses something in a recording, ganger refuses it on what there was, too."""

from pathlib import Path

import pytest

from ganger.domain.events import VerdictObserved
from ganger.domain.kube.kinds import POD, kind_named
from ganger.store.engine import Store
from ganger.why.case.same_cause import causes_in_messages
from ganger.why.question import why
from ganger.worker.cluster import Cluster
from support.objects.build import group, node, pod
from support.running.advising import Advising, refused
from support.running.observed import FOREIGN, NATIVE, RECORDINGS, first_refusals, observed, read_changes

ALL = sorted([*NATIVE, *FOREIGN.glob("*/*")])


def _first_refusals(cluster: Cluster) -> list[tuple[int, VerdictObserved]]:
    """Return the position and the verdict of each refusal at a first attempt."""
    events = (cluster.event(position) for position in range(1, cluster.state.position + 1))
    return [
        (event.position, event.payload)
        for event in events
        if isinstance(event.payload, VerdictObserved)
        and event.payload.status == "False"
        and event.payload.attempts < 2
    ]


@pytest.mark.slow(one_in=21, ci_one_in=5)
@pytest.mark.parametrize("path", ALL, ids=lambda path: path.relative_to(RECORDINGS).as_posix())
def test_why_never_disagrees_with_a_recorded_scheduler_refusal(path: Path, tmp_path: Path) -> None:
    disagreements = []
    with observed(tmp_path, read_changes(path)) as cluster:
        for position, said in _first_refusals(cluster):
            kind, _, key = said.subject.partition("/")
            told = why(cluster, kind_named(kind), key, position=position, level=0)
            if told.agrees is False:
                disagreements.append((position, said.message, told.findings[0].text))
    assert disagreements == []


@pytest.mark.slow
def test_why_shows_scheduler_message_and_own_finding_for_refused_pods(tmp_path: Path) -> None:
    count = agreed = 0
    for path in NATIVE:
        changes = read_changes(path)
        for real in first_refusals(changes):
            with observed(tmp_path, changes[: real.changes]) as cluster:
                told = why(cluster, POD, real.pod, level=0)
            assert told.scheduler is not None
            assert told.scheduler.message == real.message
            assert told.findings[0].text, real
            assert told.agrees or (told.agrees is None and not causes_in_messages([real.message])), real
            agreed += bool(told.agrees)
            count += 1
    assert (count, agreed) == (47, 43)


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize(
    ("seconds", "agrees"),
    [
        pytest.param("a b node no-a no-b", True, id="room came during the attempt"),
        pytest.param("a b, no-a, node, no-b", True, id="room came between its verdicts"),
        pytest.param("a b, node, no-a no-b", False, id="room came before the attempt"),
        pytest.param("a b, no-a no-b, node, again-b", False, id="room came before the next attempt"),
        pytest.param("a b, no-a, node, , , no-b", False, id="the verdicts are far apart"),
    ],
)
def test_refusal_is_judged_on_the_state_at_the_start_of_its_attempt(
    sqlite_store: Store, seconds: str, agrees: bool
) -> None:
    a, b = (pod(name, cpu="1", group="g") for name in "ab")
    seen = {"a": a, "b": b, "node": node("n2"), "no-a": refused(a), "no-b": refused(b)}
    seen["again-b"] = refused(b, "0/2 nodes are available: 2 Insufficient cpu.")
    record = Advising(sqlite_store, node("n1", cpu="1"), group("g", 2))
    for second in seconds.split(","):
        record.see(*(seen[word] for word in second.split()))
    assert why(record.cluster, POD, "default/b").agrees is agrees


def test_kai_cordon_message_parses_to_same_cause_as_kube_schedulers():
    assert (
        causes_in_messages(["3 node is unschedulable."])
        == causes_in_messages(["3 node(s) were unschedulable"])
        != set()
    )
