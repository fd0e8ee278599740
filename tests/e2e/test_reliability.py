"""What docs/reference/reliability.md promises, with real servers; `make soak` does more of it, for longer."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from support.objects.build import node, pod
from support.running.api_world import PODS
from support.soak import kills, mixed, outages, pauses, poison, starve
from support.soak.acknowledged import Acknowledged
from support.soak.clients import watching, writing
from support.soak.harness import Harness
from support.suite.rounds import rounds

pytestmark = pytest.mark.slow


@pytest.fixture
def harness(tmp_path: Path, request: pytest.FixtureRequest) -> Iterator[Harness]:
    return Harness(tmp_path, lambda: request.getfixturevalue("postgres"), forked=True)


def test_killed_server_loses_no_acknowledged_write(harness: Harness) -> None:
    store, acknowledged = harness.new_file_store(), Acknowledged()
    kills.kill(harness, store, acknowledged)
    harness.check(store, acknowledged)
    assert harness.figures.broken == []


def test_other_replica_accepts_writes_while_leader_process_is_paused(
    harness: Harness, postgres_url: str
) -> None:
    store = f"{postgres_url}&options=-c%20idle_in_transaction_session_timeout%3D1s"
    with (
        harness.serving(store) as leader,
        harness.serving(store) as other,
        writing(leader, Acknowledged(), harness.random),
        pauses.paused(harness, leader),
    ):
        pauses.write(harness, other)
    assert harness.figures.broken == []


@pytest.mark.parametrize("outage", [outages.refuse, outages.be_read_only])
def test_scheduling_and_watches_resume_after_postgresql_outage(
    harness: Harness, postgres_url: str, outage: outages.Outage
) -> None:
    with harness.serving(postgres_url) as server, watching(server) as (watch,):
        server.post("/api/v1/nodes", node("n"))
        server.post(PODS, pod("p", annotations={"ganger.dev/run-seconds": "1"}))  # ends during the outage
        outage(harness.postgres(), 2)
        uid = harness.start_gang(server, outages.MOST_S, "after an outage")
        harness.wait(lambda: uid in watch.heard, outages.MOST_S, "until a watch tells of it")
    assert harness.figures.broken == []


def test_malformed_requests_do_not_disrupt_concurrent_writers(harness: Harness) -> None:
    acknowledged = Acknowledged()
    with harness.serving("ganger.db") as server, writing(server, acknowledged, harness.random):
        poison.send_bodies(harness, server, rounds(poison.TYPES[:2], full=poison.TYPES))
        poison.send_objects(harness, server, rounds(15, full=50))
    assert harness.figures.broken == acknowledged.defects == []


def test_gangs_are_bound_while_two_servers_are_busy(harness: Harness) -> None:
    with (
        harness.database() as store,
        mixed.serving_full_cluster(harness, store, 2, nodes=30, waiting=2) as load,
    ):
        load.measure(100, with_readers=True)
    assert harness.figures.broken == []


def test_health_probes_are_answered_during_expensive_queries(harness: Harness) -> None:
    starve.run(harness, pods=500, questions=20)
    assert harness.figures.broken == []
