"""`replay --config` and the totals of `whatif` agree with two clusters that have lived the same day."""

from collections import Counter, defaultdict
from contextlib import closing
from random import Random

import pytest

from ganger.domain import events as ev
from ganger.domain.kube.times import SECOND, parse_rfc3339
from ganger.domain.state.stored_manifests import RUN_SECONDS
from ganger.history.times.moments import Moment
from ganger.report.projection import build_projection
from ganger.report.report import build_report
from ganger.testing.manifests import configuration, group, node, pod, priority_class
from ganger.whatif.configured_replay import replay_with_configuration
from ganger.whatif.whatif import whatif
from support.running.live_cluster import Live
from support.stores.empty_store import open_new_store
from support.suite.rounds import rounds

SETTINGS = [
    {},
    {"podInitialBackoffSeconds": 40, "podMaxBackoffSeconds": 80},
    {"profiles": [{"plugins": {"score": {"disabled": [{"name": "NodeResourcesFit"}]}}}]},
    {"ganger": {"policy": "gpu"}},
    {"ganger": {"policy": "gpu", "holdFactor": 0}},
    {"ganger": {"policy": "gpu", "holdFactor": 1}},
]


def play(store, name, settings, seed):
    """Submit the same jobs at the same times, whatever the cluster does with them."""
    random, live = Random(seed), Live(store, name)
    live.cluster.configure(configuration(**settings))
    live.apply(priority_class("high", 100), *(node(f"n{each}", cpu="64", gpu=8) for each in range(3)))
    for number in range(10):
        size, namespace = random.randint(1, 3), random.choice(["a", "b"])
        shared = {"namespace": namespace} | random.choice([{}, {}, {"priorityClassName": "high"}])
        run = {"annotations": {RUN_SECONDS: str(random.choice([20, 300, 3000]))}, "restartPolicy": "Never"}
        gpus = random.choice([2, 4, 8])
        members = [
            pod(f"g{number}-{each}", cpu="1", gpu=gpus, group=f"g{number}", **shared, **run)
            for each in range(size)
        ]
        live.apply(group(f"g{number}", size, **shared), *members).wait(random.choice([1, 10, 200]))
    return live.settle().cluster


def effects_by_time(cluster):
    """Read from the log what the scheduler did at each time, and for which gang."""
    effects, entity = defaultdict(Counter), None
    for event in cluster.read_all_events():
        match event.payload:
            case ev.GroupAttempted() as attempt:
                entity = attempt.entity
            case ev.PodBound() | ev.PodEvicted() | ev.PodNominated() as done:
                effects[event.at][entity, event.type, done.pod, done.node] += 1
            case ev.NodesHeld() as held:
                effects[event.at][entity, tuple((each.node, each.pods) for each in held.room)] += 1
    return effects


def configuring(settings):
    return lambda fork: [fork.configure(configuration(**settings))]


@pytest.fixture
def days(tmp_path, seed):
    own, other = Random(seed).sample(SETTINGS, 2)
    with closing(open_new_store(tmp_path / "log.db")) as store:
        yield own, play(store, "logged", own, seed), other, play(store, "other", other, seed)


@pytest.mark.parametrize("seed", range(rounds(8, ci=20, full=400)))
def test_replay_names_the_first_place_at_which_two_whole_days_part(days):
    own, logged, other, changed = days
    first, second = effects_by_time(logged), effects_by_time(changed)
    parting = min((time for time in {*first, *second} if first[time] != second[time]), default=None)
    head = logged.log.head()

    same = replay_with_configuration(logged, configuring(own))
    found = replay_with_configuration(logged, configuring(other))

    assert (same.same, same.difference) == (True, None)
    assert same.decisions >= len([each for each in first.values() if each])
    assert found.same == (parting is None)
    if parting is not None:
        differing = (first[parting] - second[parting]) + (second[parting] - first[parting])
        assert parse_rfc3339(found.difference.time) == parting
        assert found.difference.entity in {entity for entity, *_ in differing}
    assert logged.log.head() == head


@pytest.mark.parametrize("seed", range(rounds(4, ci=10, full=200)))
def test_totals_of_namespaces_are_those_of_the_reports_of_both_days(days):
    _, logged, other, changed = days
    configured = next(each for each in logged.read_all_events() if each.type == "NodeAdded")

    answer = whatif(logged, configuring(other), at=Moment(configured.position, configured.at), deadline_s=600)

    end = parse_rfc3339(answer.until)
    for side, cluster in (("without", logged), ("changed", changed)):
        cluster.clock.advance_to(max(end, cluster.clock.now()))
        rows = build_projection(cluster, None, None)
        totals = {each.namespace: getattr(each, side) for each in answer.namespaces}
        for namespace, own in totals.items():
            report = build_report(rows, since=None, until=None, by="namespace", is_shown=namespace.__eq__)
            waits = [wait for job in rows.jobs if job.namespace == namespace for wait in job.waits()]
            waited = sum((until or end) - since for since, until in waits)
            assert own.waiting_hours == pytest.approx(waited / SECOND / 3600, abs=1e-5)
            assert own.stops == sum(each.stops for each in report.stops_in_window)
            assert own.lost_gpu_hours == pytest.approx(
                sum(each.gpu_hours_lost for each in report.stops_in_window), abs=1e-5
            )
        assert {job.namespace for job in rows.jobs if job.stops} <= totals.keys()
