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


def gpu_totals(moment: TimelineMoment) -> tuple[int, int, int]:
    """Return the allocatable, used and awaited GPUs."""
    found = moment.resources[GPU]
    return found.allocatable, found.in_use, found.waiting


def test_timeline_samples_resources_gangs_and_pods_at_each_step(live: Live) -> None:
    live.wait(10).delete("Pod/default/early", grace=0).settle().wait(10)

    found = build_timeline(live.cluster, points=8)

    assert found.step_seconds == 5
    assert [(each.time, gpu_totals(each)) for each in found.moments] == [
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
    assert (gpu_totals(moments[0]), gpu_totals(moments[-1])) == ((0, 0, 8), (8, 8, 0))


def test_timeline_shows_extended_resource_offered_only_by_device_class(sqlite_store: Store) -> None:
    serving = {"apiVersion": "resource.k8s.io/v1", "kind": "DeviceClass", "metadata": {"name": "gpu"}}
    live = Live(sqlite_store).apply({**serving, "spec": {"extendedResourceName": GPU}}, pod("a", gpu=1))
    assert gpu_totals(build_timeline(live.cluster).moments[-1]) == (0, 0, 1)


# The samples are those of folding every moment


def folded_totals(live: Live, moment: TimelineMoment) -> Totals:
    return totals_of(live.cluster.state_at(moment.position))


def totals_in(moment: TimelineMoment) -> tuple[object, ...]:
    amounts = {name: (each.allocatable, each.in_use, each.waiting) for name, each in moment.resources.items()}
    return amounts, moment.gangs.running, moment.gangs.waiting, moment.pods.running, moment.pods.waiting


def totals_tuple(totals: Totals) -> tuple[object, ...]:
    amounts = {name: (each.allocatable, each.in_use, each.waiting) for name, each in totals.resources.items()}
    return amounts, totals.gangs_running, totals.gangs_waiting, totals.pods_running, totals.pods_waiting


def play_random_hours(live: Live, seed: int) -> None:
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


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(rounds(1, full=3)))
def test_each_timeline_sample_equals_totals_of_state_at_its_position(
    sqlite_store: Store, seed: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("ganger.worker.past_totals.MIN_EVENTS_PER_SAMPLE", 20)
    live = Live(sqlite_store)
    play_random_hours(live, seed)
    last = live.cluster.state.at
    assert len(live.cluster.past_totals.load_samples(1, live.position, every=SAMPLE_INTERVAL_US)) > 5
    random = Random(seed)
    for _ in range(8):
        begin, end = sorted(random.randint(VIRTUAL_START_US, last) for _ in "ab")
        span = [Moment(live.cluster.log.position_at(time), time) for time in (begin, end)]

        found = build_timeline(live.cluster, *span, points=random.choice([2, 5, 40]))

        for moment in found.moments:
            assert moment.position == live.cluster.log.position_at(parse_rfc3339(moment.time))
            assert totals_in(moment) == totals_tuple(folded_totals(live, moment))
        assert build_timeline(live.cluster, *span, points=40) == build_timeline(
            live.cluster, *span, points=40
        )


def test_timeline_caches_the_totals_it_computes_for_a_gap_in_the_log(live: Live) -> None:
    live.wait(3 * 3600).apply(pod("late", gpu=1))
    assert live.cluster.past_totals.load_samples(1, live.position, every=SAMPLE_INTERVAL_US) == []

    build_timeline(live.cluster)

    *_, kept = live.cluster.past_totals.load_samples(1, live.position, every=SAMPLE_INTERVAL_US)
    assert (kept.at, kept.next_at) == (
        VIRTUAL_START_US + 10 * SECOND,
        VIRTUAL_START_US + (3 * 3600 + 10) * SECOND,
    )


def test_first_open_of_a_log_caches_correct_totals_samples(
    sqlite_store: Store, monkeypatch: pytest.MonkeyPatch
) -> None:
    """As after an import: all is folded anyway, so the totals are counted, too."""
    monkeypatch.setattr("ganger.worker.past_totals.MIN_EVENTS_PER_SAMPLE", 20)
    monkeypatch.setattr("ganger.worker.folded_log.WAYPOINT_EVERY", 100)
    live = Live(sqlite_store)
    play_random_hours(live, 1)
    with sqlite_store.write_transaction() as connection:
        for cache in ("samples", "snapshots"):
            connection.exec_driver_sql(f"DELETE FROM {cache}")

    opened = Live(sqlite_store)

    kept = opened.cluster.past_totals.load_samples(1, opened.position, every=SAMPLE_INTERVAL_US)
    assert len(kept) > 5
    assert all(each.totals == totals_of(opened.cluster.state_at(each.position)) for each in kept)


def test_cached_sample_with_digest_of_another_log_is_ignored(live: Live) -> None:
    live.wait(3600).apply(pod("late", gpu=1)).wait(10)
    before = build_timeline(live.cluster)
    *_, kept = live.cluster.past_totals.load_samples(1, live.position, every=SAMPLE_INTERVAL_US)
    wrong = kept._replace(totals=Totals({}, 9, 9, 9, 9))
    live.cluster.past_totals.save_samples([wrong])
    assert build_timeline(live.cluster) != before  # it is believed as long as it belongs to this log

    with live.cluster.log.store.write_transaction() as connection:
        connection.exec_driver_sql("UPDATE samples SET digest = x'00'")

    assert build_timeline(live.cluster) == before


def test_cluster_with_few_events_caches_no_totals_samples(live: Live) -> None:
    for each in range(5):
        live.wait(600).apply(pod(f"p{each}"))

    assert live.position < MIN_EVENTS_PER_SAMPLE
    assert live.cluster.past_totals.load_samples(1, live.position, every=SAMPLE_INTERVAL_US) == []


# Which time


def time_range(found: Timeline) -> tuple[str, str]:
    return found.moments[0].time, found.moments[-1].time


@pytest.mark.parametrize(
    ("idle", "begin", "end"),
    [
        pytest.param(3600, 0, 3610, id="a young log"),
        pytest.param(23 * 3600, 0, 23 * 3600 + 10, id="not much has happened today"),
        pytest.param(86_400 * 30, 0, 10, id="a log that ended long ago"),
    ],
)
def test_default_range_ends_now_or_at_last_event_of_a_long_idle_log(
    live: Live, idle: int, begin: int, end: int
) -> None:
    assert time_range(build_timeline(live.wait(idle).cluster)) == (at(begin), at(end))


def test_default_range_of_a_longer_log_is_the_last_day(live: Live) -> None:
    live.wait(3 * 86_400).apply(pod("late"))

    found = build_timeline(live.cluster, points=13)

    assert found.step_seconds == 7200
    assert time_range(found) == (at(2 * 86_400 + 7200), at(3 * 86_400 + 10))


def test_explicit_start_gives_range_up_to_now_even_if_log_is_long_idle(live: Live) -> None:
    live.wait(86_400 * 30)

    found = build_timeline(live.cluster, until(live, 86_400 * 30 - 3600))

    assert time_range(found) == (at(86_400 * 30 - 3600), at(86_400 * 30 + 10))


def test_range_that_starts_before_the_log_is_clamped_to_log_start(live: Live) -> None:
    assert time_range(
        build_timeline(live.cluster, Moment(0, VIRTUAL_START_US - 86_400 * SECOND), until(live, 5))
    ) == (at(0), at(5))


def test_range_with_end_before_start_is_rejected(live: Live) -> None:
    with pytest.raises(BadRequest, match=r"00:00:02.* is before the start, .*00:00:05"):
        build_timeline(live.cluster, until(live, 5), until(live, 2))


# A gang


def timeline_of(live: Live, subject: str, since: Moment | None = None, end: Moment | None = None) -> Timeline:
    kind, _, key = subject.partition("/")
    return build_timeline(live.cluster, since, end, about=(kind_named(kind), key))


def node_users(found: Timeline) -> list[tuple[str, str, str, str | None]]:
    return [(each.workload or each.object, each.amount, each.since, each.until) for each in found.held]


def test_gang_timeline_lists_attempts_and_jobs_that_used_the_nodes(live: Live) -> None:
    """`brief` comes later, starts first and is deleted, as is `early`; `late` still runs."""
    live.wait(10).apply(pod("brief", gpu=4)).settle().wait(10).delete("Pod/default/brief", grace=0)
    live.apply(pod("late", gpu=2)).settle().wait(10).delete("Pod/default/early", grace=0).settle().wait(10)

    found = timeline_of(live, "PodGroup/default/big")

    assert found.object == "PodGroup/default/big"
    assert time_range(found) == (at(10), at(50))
    assert {each.outcome for each in found.attempts} == {"unschedulable"}
    assert found.attempts[0].time == at(10)
    assert node_users(found) == [
        ("Pod/default/early", "8", at(0), at(40)),
        ("Pod/default/brief", "4", at(20), at(30)),
        ("Pod/default/late", "2", at(30), None),
    ]


def test_timeline_of_started_gang_spans_its_creation_to_its_start(live: Live) -> None:
    live.wait(10).delete("Pod/default/early", grace=0).settle().wait(100)

    found = timeline_of(live, "PodGroup/default/big")

    assert time_range(found) == (at(10), at(20))
    assert found.attempts[-1].outcome == "scheduled"
    assert node_users(found) == [("Pod/default/early", "8", at(0), at(20))]


def test_gang_timeline_omits_attempts_and_jobs_outside_the_range(live: Live) -> None:
    live.wait(10).apply(pod("brief", gpu=4)).settle().wait(10).delete("Pod/default/brief", grace=0).wait(30)

    found = timeline_of(live, "PodGroup/default/big", until(live, 40), until(live, 50))

    assert (found.attempts, node_users(found)) == ((), [("Pod/default/early", "8", at(0), None)])


def test_timeline_of_pod_scheduled_at_once_lists_no_blocking_jobs(live: Live) -> None:
    found = timeline_of(live, "Pod/default/early")

    assert [each.outcome for each in found.attempts] == ["scheduled"]
    assert found.held == ()


def test_timeline_of_unknown_object_raises_not_found(live: Live) -> None:
    with pytest.raises(NotFound, match='"none" not found'):
        build_timeline(live.cluster, about=(POD_GROUP, "default/none"))


@pytest.mark.parametrize("order", [(0, 1), (1, 0)])
def test_holder_has_nodes_until_its_last_pod_leaves(sqlite_store: Store, order: tuple[int, int]) -> None:
    live = Live(sqlite_store).apply(node("n1", gpu=8), node("n2", gpu=8), *gang("first", 2)).settle()
    live.wait(10).apply(*gang("second", 2)).settle()
    for index in order:
        live.wait(100).delete(f"Pod/default/first-{index}", grace=0).settle()

    (holder,) = build_timeline(live.cluster, about=(POD_GROUP, "default/second")).held

    assert (holder.since, holder.until) == (at(0), at(210))
