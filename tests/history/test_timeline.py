"""timeline: the cluster over time, and what happened to a gang meanwhile."""

from random import Random

import pytest

from ganger.domain.errors import BadRequest, NotFound
from ganger.domain.kube.kinds import POD_GROUP, kind_named
from ganger.domain.kube.times import SECOND, parse_rfc3339, rfc3339_micro
from ganger.domain.state.totals import MAX_NOT_OFFERED, Totals, totals_of
from ganger.history.timeline import Timeline, TimelineMoment, build_timeline
from ganger.history.times.moments import Moment
from ganger.store.engine import Store
from ganger.worker.past_totals import MIN_EVENTS_PER_SAMPLE, SAMPLE_INTERVAL_US
from support.objects.build import VIRTUAL_START_US, Manifest, group, node, pod
from support.running.live_cluster import Live
from support.suite.rounds import rounds

GPU = "nvidia.com/gpu"
GiB = 1 << 30


def gang(name: str, pods: int, *, gpu: int = 8) -> list[Manifest]:
    """A PodGroup that needs all of its Pods."""
    return [group(name, pods), *(pod(f"{name}-{each}", gpu=gpu, group=name) for each in range(pods))]


def at(seconds: int) -> str:
    return rfc3339_micro(VIRTUAL_START_US + seconds * SECOND)


def until(live: Live, seconds: int) -> Moment:
    now = VIRTUAL_START_US + seconds * SECOND
    return Moment(live.cluster.log.position_at(now), now)


@pytest.fixture
def live(sqlite_store: Store) -> Live:
    """Two nodes with a running Pod, and after ten seconds a gang that needs both of them."""
    live = Live(sqlite_store).apply(node("n1", gpu=8), node("n2", gpu=8), pod("early", gpu=8)).settle()
    return live.wait(10).apply(*gang("big", 2)).settle()


def told(moment: TimelineMoment) -> tuple[int, int, int]:
    """What there is, what is in use and what is waited for, of GPUs."""
    found = moment.resources[GPU]
    return found.allocatable, found.in_use, found.waiting


def test_resources_gangs_and_pods_over_time(live: Live) -> None:
    live.wait(10).delete("Pod/default/early", grace=0).settle().wait(10)

    found = build_timeline(live.cluster, points=8)

    assert found.step_seconds == 5
    assert [(each.time, told(each)) for each in found.moments] == [
        (at(0), (16, 8, 0)),
        (at(5), (16, 8, 0)),
        (at(10), (16, 8, 16)),
        (at(15), (16, 8, 16)),
        (at(20), (16, 16, 0)),
        (at(25), (16, 16, 0)),
        (at(30), (16, 16, 0)),
    ]
    third = found.moments[2]
    assert (third.gangs.running, third.gangs.waiting) == (0, 1)
    assert (third.pods.running, third.pods.waiting) == (1, 2)
    assert list(third.resources) == ["cpu", "memory", GPU]


def test_a_resource_is_shown_only_if_the_cluster_offers_it_at_some_moment(sqlite_store: Store) -> None:
    greedy = pod("greedy")
    invented = {f"a.io/r{number}": "1" for number in range(100)}
    greedy["spec"]["containers"][0]["resources"] = {"limits": invented}
    live = Live(sqlite_store).apply(node("n1"), greedy, *gang("big", 1)).settle().wait(10)
    assert len(totals_of(live.cluster.state).not_offered) == MAX_NOT_OFFERED
    assert {name for each in build_timeline(live.cluster).moments for name in each.resources} == {
        "cpu",
        "memory",
    }

    moments = build_timeline(live.apply(node("n2", gpu=8)).settle().cluster).moments

    assert {name for each in moments for name in each.resources} == {"cpu", "memory", GPU}
    assert (told(moments[0]), told(moments[-1])) == ((0, 0, 8), (8, 8, 0))


def test_a_device_class_offers_a_resource(sqlite_store: Store) -> None:
    serving = {"apiVersion": "resource.k8s.io/v1", "kind": "DeviceClass", "metadata": {"name": "gpu"}}
    live = Live(sqlite_store).apply({**serving, "spec": {"extendedResourceName": GPU}}, pod("a", gpu=1))
    assert told(build_timeline(live.cluster).moments[-1]) == (0, 0, 1)


# The samples are those of folding every moment


def folded(live: Live, moment: TimelineMoment) -> Totals:
    return totals_of(live.cluster.state_at(moment.position))


def totals_in(moment: TimelineMoment) -> tuple[object, ...]:
    amounts = {name: (each.allocatable, each.in_use, each.waiting) for name, each in moment.resources.items()}
    return amounts, moment.gangs.running, moment.gangs.waiting, moment.pods.running, moment.pods.waiting


def shown(totals: Totals) -> tuple[object, ...]:
    amounts = {name: (each.allocatable, each.in_use, each.waiting) for name, each in totals.resources.items()}
    return amounts, totals.gangs_running, totals.gangs_waiting, totals.pods_running, totals.pods_waiting


def busy(live: Live, seed: int) -> None:
    """Some hours in which gangs and nodes come and go."""
    random = Random(seed)
    live.apply(*(node(f"n{number}", gpu=8) for number in range(4)))
    for number in range(30):
        live.apply(*gang(f"g{number}", random.randint(1, 4), gpu=random.choice([1, 4, 8])))
        live.wait(random.choice([0, 1, 40, 299, 300, 700]))
        if random.random() < 0.6:
            victim = random.choice(sorted(live.cluster.state.pods))
            live.delete(f"Pod/{victim}", grace=0)
        if random.random() < 0.1:
            live.apply(node(f"m{number}", gpu=4))
            live.wait(random.choice([1, 300]))


@pytest.mark.parametrize("seed", range(rounds(1, ci=3)))
def test_each_moment_is_as_if_the_log_were_folded_for_it(
    sqlite_store: Store, seed: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("ganger.worker.past_totals.MIN_EVENTS_PER_SAMPLE", 20)
    live = Live(sqlite_store)
    busy(live, seed)
    last = live.cluster.state.at
    assert len(live.cluster.past_totals.kept(1, live.position, every=SAMPLE_INTERVAL_US)) > 5
    random = Random(seed)
    for _ in range(8):
        begin, end = sorted(random.randint(VIRTUAL_START_US, last) for _ in "ab")
        span = [Moment(live.cluster.log.position_at(time), time) for time in (begin, end)]

        found = build_timeline(live.cluster, *span, points=random.choice([2, 5, 40]))

        for moment in found.moments:
            assert moment.position == live.cluster.log.position_at(parse_rfc3339(moment.time))
            assert totals_in(moment) == shown(folded(live, moment))
        assert build_timeline(live.cluster, *span, points=40) == build_timeline(
            live.cluster, *span, points=40
        )


def test_gaps_are_folded_once_and_then_kept(live: Live) -> None:
    live.wait(3 * 3600).apply(pod("late", gpu=1))
    assert live.cluster.past_totals.kept(1, live.position, every=SAMPLE_INTERVAL_US) == []

    build_timeline(live.cluster)

    *_, kept = live.cluster.past_totals.kept(1, live.position, every=SAMPLE_INTERVAL_US)
    assert (kept.at, kept.next_at) == (
        VIRTUAL_START_US + 10 * SECOND,
        VIRTUAL_START_US + (3 * 3600 + 10) * SECOND,
    )


def test_a_log_that_is_opened_for_the_first_time(
    sqlite_store: Store, monkeypatch: pytest.MonkeyPatch
) -> None:
    """As after an import: all is folded anyway, so the totals are counted, too."""
    monkeypatch.setattr("ganger.worker.past_totals.MIN_EVENTS_PER_SAMPLE", 20)
    monkeypatch.setattr("ganger.worker.folded_log.WAYPOINT_EVERY", 100)
    live = Live(sqlite_store)
    busy(live, 1)
    with sqlite_store.writing() as connection:
        for cache in ("samples", "snapshots"):
            connection.exec_driver_sql(f"DELETE FROM {cache}")

    opened = Live(sqlite_store)

    kept = opened.cluster.past_totals.kept(1, opened.position, every=SAMPLE_INTERVAL_US)
    assert len(kept) > 5
    assert all(each.totals == totals_of(opened.cluster.state_at(each.position)) for each in kept)


def test_a_sample_of_another_log_is_not_used(live: Live) -> None:
    live.wait(3600).apply(pod("late", gpu=1)).wait(10)
    before = build_timeline(live.cluster)
    *_, kept = live.cluster.past_totals.kept(1, live.position, every=SAMPLE_INTERVAL_US)
    wrong = kept._replace(totals=Totals({}, 9, 9, 9, 9))
    live.cluster.past_totals.save_samples([wrong])
    assert build_timeline(live.cluster) != before  # it is believed as long as it belongs to this log

    with live.cluster.log.store.writing() as connection:
        connection.exec_driver_sql("UPDATE samples SET digest = x'00'")

    assert build_timeline(live.cluster) == before


def test_samples_follow_the_events(live: Live) -> None:
    """A quiet cluster is not counted again and again."""
    for each in range(5):
        live.wait(600).apply(pod(f"p{each}"))

    assert live.position < MIN_EVENTS_PER_SAMPLE
    assert live.cluster.past_totals.kept(1, live.position, every=SAMPLE_INTERVAL_US) == []


# Which time


def ends(found: Timeline) -> tuple[str, str]:
    return found.moments[0].time, found.moments[-1].time


@pytest.mark.parametrize(
    ("idle", "begin", "end"),
    [
        pytest.param(3600, 0, 3610, id="a young log"),
        pytest.param(23 * 3600, 0, 23 * 3600 + 10, id="not much has happened today"),
        pytest.param(86_400 * 30, 0, 10, id="a log that ended long ago"),
    ],
)
def test_the_usual_time_is_the_last_day(live: Live, idle: int, begin: int, end: int) -> None:
    assert ends(build_timeline(live.wait(idle).cluster)) == (at(begin), at(end))


def test_a_day_of_a_longer_log(live: Live) -> None:
    live.wait(3 * 86_400).apply(pod("late"))

    found = build_timeline(live.cluster, points=13)

    assert found.step_seconds == 7200
    assert ends(found) == (at(2 * 86_400 + 7200), at(3 * 86_400 + 10))


def test_the_last_hours_of_a_log_that_ended_long_ago(live: Live) -> None:
    live.wait(86_400 * 30)

    found = build_timeline(live.cluster, until(live, 86_400 * 30 - 3600))

    assert ends(found) == (at(86_400 * 30 - 3600), at(86_400 * 30 + 10))


def test_before_the_log_there_is_nothing(live: Live) -> None:
    assert ends(
        build_timeline(live.cluster, Moment(0, VIRTUAL_START_US - 86_400 * SECOND), until(live, 5))
    ) == (at(0), at(5))


def test_the_end_is_not_before_the_start(live: Live) -> None:
    with pytest.raises(BadRequest, match=r"00:00:02.* is before the start, .*00:00:05"):
        build_timeline(live.cluster, until(live, 5), until(live, 2))


# A gang


def story(live: Live, subject: str, since: Moment | None = None, end: Moment | None = None) -> Timeline:
    kind, _, key = subject.partition("/")
    return build_timeline(live.cluster, since, end, about=(kind_named(kind), key))


def held(found: Timeline) -> list[tuple[str, str, str, str | None]]:
    return [(each.workload or each.object, each.amount, each.since, each.until) for each in found.held]


def test_attempts_and_which_jobs_had_the_nodes(live: Live) -> None:
    """`brief` comes later, starts first and is deleted, as is `early`; `late` still runs."""
    live.wait(10).apply(pod("brief", gpu=4)).settle().wait(10).delete("Pod/default/brief", grace=0)
    live.apply(pod("late", gpu=2)).settle().wait(10).delete("Pod/default/early", grace=0).settle().wait(10)

    found = story(live, "PodGroup/default/big")

    assert found.object == "PodGroup/default/big"
    assert ends(found) == (at(10), at(50))
    assert {each.outcome for each in found.attempts} == {"unschedulable"}
    assert found.attempts[0].time == at(10)
    assert held(found) == [
        ("Pod/default/early", "8", at(0), at(40)),
        ("Pod/default/brief", "4", at(20), at(30)),
        ("Pod/default/late", "2", at(30), None),
    ]


def test_a_gang_that_has_started(live: Live) -> None:
    live.wait(10).delete("Pod/default/early", grace=0).settle().wait(100)

    found = story(live, "PodGroup/default/big")

    assert ends(found) == (at(10), at(20))
    assert found.attempts[-1].outcome == "scheduled"
    assert held(found) == [("Pod/default/early", "8", at(0), at(20))]


def test_only_what_happened_in_the_time_asked_for(live: Live) -> None:
    live.wait(10).apply(pod("brief", gpu=4)).settle().wait(10).delete("Pod/default/brief", grace=0).wait(30)

    found = story(live, "PodGroup/default/big", until(live, 40), until(live, 50))

    assert (found.attempts, held(found)) == ((), [("Pod/default/early", "8", at(0), None)])


def test_an_object_that_never_waited_for_room(live: Live) -> None:
    found = story(live, "Pod/default/early")

    assert [each.outcome for each in found.attempts] == ["scheduled"]
    assert found.held == ()


def test_an_object_that_never_was(live: Live) -> None:
    with pytest.raises(NotFound, match='"none" not found'):
        build_timeline(live.cluster, about=(POD_GROUP, "default/none"))
