"""Replay: the same log decides the same again, and whatever was tampered with is found where it is."""

from collections.abc import Callable
from pathlib import Path

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from ganger.cli.text.replay import replay_result_lines
from ganger.domain import events as ev
from ganger.domain.cycle import decide
from ganger.domain.errors import CorruptLog, Expired
from ganger.domain.events.envelope import Envelope, canonical_json, decode_line, encode_line
from ganger.domain.events.hash_chain import GENESIS
from ganger.domain.events.upcasters import encode_event_for_append
from ganger.domain.kube.times import SECOND
from ganger.domain.reducer import fold
from ganger.domain.scheduler_version import RULES, SCHEDULER
from ganger.domain.scheduling.commit_check import is_still_valid
from ganger.domain.state.snapshots.codec import FORMAT, SNAPSHOT_FORMAT, copy_state, encode_state
from ganger.domain.state.state import State
from ganger.replay import replay as replaying
from ganger.replay.replay import ArchivedLog, StoredLog, replay
from ganger.replay.result import ReplayResult
from ganger.replay.snapshot_checker import snapshot_store_of
from ganger.store.beginnings import LogStart, StateLine
from ganger.store.chain import LogHead
from ganger.store.engine import Store
from ganger.store.errors import BadArchive
from ganger.store.files.archive import export_log
from ganger.store.files.compression import open_archive
from ganger.store.snapshots import Snapshots
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from ganger.worker.cycle_worker import Worker
from support.objects.build import VIRTUAL_START_US, event_for_manifest, group, node, pod
from support.objects.claim_users import delayed_class, disk_user, gpu_user
from support.objects.memory_clusters import Lines, MemoryCluster, lines_of
from support.objects.strategies import Action, actions, default_clusters, perform


def gangs_in_turn() -> MemoryCluster:
    """Two gangs that have to wait for each other, and a Pod that fits nowhere for a while."""
    run = {"ganger.dev/run-seconds": "20"}
    memory_cluster = MemoryCluster(
        node("n", cpu="2"),
        *[
            each
            for name in ("a", "b")
            for each in (
                group(name, 2),
                *[pod(f"{name}-{n}", cpu="1", group=name, annotations=run) for n in range(2)],
            )
        ],
        pod("big", cpu="3"),
    ).settle()
    memory_cluster.apply([node("m", cpu="4")])
    return memory_cluster.settle()


# The same again


@given(default_clusters(min_size=12))
def test_replay_of_random_log_reproduces_every_decision(memory_cluster: MemoryCluster) -> None:
    source = Lines(lines_of(memory_cluster))
    result = replay(source)
    assert result.divergence is None
    assert result.events == len(memory_cluster.events)
    assert result.attempts == sum(
        isinstance(event.payload, ev.GroupAttempted) for event in memory_cluster.events
    )
    assert result.head_hash == source.stored[-1].hash.hex()


@given(default_clusters(min_size=8), st.lists(actions(), min_size=1, max_size=3))
def test_replay_reproduces_attempt_committed_after_concurrent_writes(
    memory_cluster: MemoryCluster, meanwhile: list[Action]
) -> None:
    memory_cluster.apply(
        [group("extra", 2), *[pod(f"extra-{n}", cpu="500m", group="extra") for n in range(2)]]
    )
    decision = decide(memory_cluster.state, memory_cluster.now)
    assert decision is not None
    before = copy_state(memory_cluster.state)
    for action in meanwhile:
        perform(action, memory_cluster)
    if all(is_still_valid(decision, event, before) for event in memory_cluster.events[before.position :]):
        memory_cluster.append(*decision.payloads)
    memory_cluster.settle()
    assert replay(Lines(lines_of(memory_cluster))).same


def test_a_stored_log_and_its_archive_replay_alike(store: Store, tmp_path: Path) -> None:
    clock = VirtualClock(VIRTUAL_START_US)
    cluster = Cluster.open(store, "c", clock=clock)
    cluster.apply([node("n", cpu="2"), group("g", 2), *[pod(f"g-{n}", cpu="1", group="g") for n in range(3)]])
    Worker(cluster).settle(clock)
    path = tmp_path / "log.jsonl.zst"
    with open_archive(path, "w") as file:
        export_log(cluster.log, file)
    reached: list[int] = []
    stored, archived = replay(StoredLog(cluster.log), reached.append), replay(ArchivedLog(path))
    assert stored == archived
    head = cluster.log.head()
    assert stored == ReplayResult(same=True, events=head.position, attempts=2, head_hash=head.hash.hex())
    assert reached == [head.position]


def test_an_empty_log_replays(store: Store) -> None:
    assert replay(StoredLog(Cluster.open(store, "c", clock=VirtualClock(0)).log)) == ReplayResult(
        same=True, events=0, attempts=0, head_hash=GENESIS.hex()
    )


def test_replay_reports_progress_at_intervals_and_at_the_end(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(replaying, "_PROGRESS_EVERY", 4)
    reached: list[int] = []
    replay(Lines(lines_of(MemoryCluster(*[node(f"n{number}") for number in range(10)]))), reached.append)
    assert reached == [4, 8, 10]


# Tampered with


Edit = Callable[[dict], object]


def tampered(memory_cluster: MemoryCluster, kind: str, edit: Edit, *, number: int = 0) -> tuple[Lines, int]:
    """The log with one payload changed, all hashes made anew; and the position of the change."""
    lines = lines_of(memory_cluster)
    position = [event.position for event in memory_cluster.events if type(event.payload).__name__ == kind][
        number
    ]
    read = decode_line(lines[position - 1])
    payload = msgspec.json.decode(read.payload)
    edit(payload)
    lines[position - 1] = rewritten(read, payload=msgspec.Raw(canonical_json(payload)))
    return Lines(lines), position


def rewritten(read: Envelope, **fields: object) -> bytes:
    return msgspec.json.encode(msgspec.structs.replace(read, **fields))


def to_another_node(payload: dict) -> None:
    payload["node"] = "m"


@pytest.mark.parametrize(
    ("kind", "edit", "recorded", "decided"),
    [
        pytest.param("PodBound", to_another_node, b'"node":"m"', b'"node":"n"', id="another node"),
        pytest.param(
            "GroupAttempted",
            lambda payload: payload["groups"][0].update(minimum=1),
            b'"minimum":1',
            b'"minimum":2',
            id="another finding",
        ),
        pytest.param(
            "GroupAttempted",
            lambda payload: payload.update(entity="PodGroup/default/b"),
            b'"entity":"PodGroup/default/b"',
            b'"entity":"PodGroup/default/a"',
            id="another entity",
        ),
        pytest.param(
            "GroupAttempted",
            lambda payload: payload.update(snapshot=5),
            b'"snapshot":5',
            b"",  # nothing was due there
            id="another snapshot",
        ),
        pytest.param(
            "GroupAttempted",
            lambda payload: payload.update(outcome="error"),
            b'"error"',
            b'"scheduled"',
            id="another outcome",
        ),
    ],
)
def test_replay_reports_tampered_decision_at_its_log_position(
    kind: str, edit: Edit, recorded: bytes, decided: bytes
) -> None:
    source, position = tampered(with_second_node_from_the_start(), kind, edit)
    found = replay(source).divergence
    assert found is not None
    assert found.position == position
    assert found.recorded is not None
    assert recorded in bytes(found.recorded)
    assert found.decided is None or decided in bytes(found.decided)


def with_second_node_from_the_start() -> MemoryCluster:
    members = [pod(f"{name}-{n}", cpu="1", group=name) for name in ("a", "b") for n in range(2)]
    return MemoryCluster(
        node("n", cpu="4"), node("m", cpu="2"), group("a", 2), group("b", 2), *members
    ).settle()


def test_replay_detects_attempt_whose_time_was_moved_into_backoff() -> None:
    memory_cluster = MemoryCluster(node("n", cpu="1"), group("g", 1), pod("g-0", cpu="2", group="g")).settle()
    memory_cluster.apply([node("m", cpu="2")])
    memory_cluster.settle()
    source, position = tampered(
        memory_cluster,
        "GroupAttempted",
        lambda payload: payload.update(at=VIRTUAL_START_US + SECOND),
        number=1,
    )
    found = replay(source).divergence
    assert found is not None
    assert (found.position, found.attempt, found.decided) == (position, position, None)


def test_replay_detects_a_binding_missing_from_the_end_of_the_log() -> None:
    memory_cluster = MemoryCluster(
        node("n", cpu="4"), group("g", 2), *[pod(f"g-{n}", cpu="1", group="g") for n in range(2)]
    )
    memory_cluster.cycle()
    lines = lines_of(memory_cluster)
    found = replay(Lines(lines[:-1])).divergence
    assert found is not None
    assert (found.position, found.attempt, found.recorded) == (len(lines), len(lines) - 2, None)
    assert found.decided is not None
    assert b'"pod":"default/g-1"' in bytes(found.decided)


def test_replay_detects_an_extra_binding_in_a_decision() -> None:
    memory_cluster = MemoryCluster(node("n", cpu="4"), pod("a", cpu="1"), pod("x", gates=["x/y"]))
    decision = decide(memory_cluster.state, memory_cluster.now)
    assert decision is not None
    extra = ev.PodBound(pod="default/x", uid=memory_cluster.state.pods["default/x"].uid, node="n")
    memory_cluster.append(*decision.payloads, extra)
    found = replay(Lines(lines_of(memory_cluster))).divergence
    assert found is not None
    assert (found.position, found.decided) == (len(memory_cluster.events), None)


def test_replay_detects_a_binding_without_a_scheduling_attempt() -> None:
    memory_cluster = MemoryCluster(node("n", cpu="4"), pod("x", gates=["x/y"]))
    memory_cluster.append(
        ev.PodBound(pod="default/x", uid=memory_cluster.state.pods["default/x"].uid, node="n")
    )
    found = replay(Lines(lines_of(memory_cluster))).divergence
    assert found is not None
    assert (found.position, found.attempt, found.decided) == (3, 3, None)


def test_replay_detects_an_attempt_for_an_already_bound_pod() -> None:
    memory_cluster = MemoryCluster(node("n"), pod("a"))
    memory_cluster.cycle()
    again = ev.GroupAttempted(
        at=VIRTUAL_START_US,
        entity="Pod/default/a",
        number=2,
        outcome="scheduled",
        scheduler=SCHEDULER,
        snapshot=4,
    )
    lines = lines_of(memory_cluster)
    lines.append(
        encode_line(encode_event_for_append(again, actor="test"), position=5, batch=5, at=VIRTUAL_START_US)
    )
    found = replay(Lines(lines)).divergence
    assert found is not None
    assert (found.position, found.decided) == (5, None)


def committed_late(payload: ev.Payload) -> tuple[MemoryCluster, int]:
    """A log in which `payload` came between a decision for n and its commit; where that begins."""
    memory_cluster = MemoryCluster(node("m", cpu="1"), node("n", cpu="4"), pod("a", cpu="2"))
    decision = decide(memory_cluster.state, memory_cluster.now)
    assert decision is not None
    memory_cluster.append(payload)
    memory_cluster.append(*decision.payloads)
    return memory_cluster, memory_cluster.batches[-1]


@pytest.mark.parametrize(
    "payload",
    [
        pytest.param(event_for_manifest(node("n", cpu="1"), "Updated"), id="its node shrinks"),
        pytest.param(event_for_manifest(pod("x", cpu="3", node="n")), id="somebody takes its room"),
        pytest.param(ev.SchedulerConfigured(), id="the scheduler is configured"),
    ],
)
def test_replay_detects_decision_committed_after_a_conflicting_event(payload: ev.Payload) -> None:
    memory_cluster, position = committed_late(payload)
    found = replay(Lines(lines_of(memory_cluster))).divergence
    assert found is not None
    assert (found.position, found.attempt, found.decided) == (position, position, None)
    assert found.overtaken == position - 1


def test_replay_accepts_decision_committed_after_an_unrelated_event() -> None:
    memory_cluster, _ = committed_late(event_for_manifest(node("m", cpu="8"), "Updated"))
    assert replay(Lines(lines_of(memory_cluster))).same


def test_replay_applies_attempts_of_other_version_without_rechecking_them() -> None:
    source, _ = tampered(
        with_second_node_from_the_start(),
        "GroupAttempted",
        lambda payload: payload.update(scheduler="ganger/0"),
    )
    result = replay(source)
    assert result.same
    assert (result.attempts, result.elsewhere) == (1, 1)


def test_replay_against_current_rechecks_attempts_of_other_versions() -> None:
    source, position = tampered(
        with_second_node_from_the_start(),
        "GroupAttempted",
        lambda payload: payload.update(scheduler="ganger/0"),
    )
    result = replay(source, against_current=True)
    assert (result.same, result.attempts, result.versions) == (True, 2, ("ganger/0",))
    source, position = tampered(
        with_second_node_from_the_start(),
        "GroupAttempted",
        lambda payload: payload.update(scheduler="ganger/0", number=7),
    )
    found = replay(source, against_current=True).divergence
    assert found is not None
    assert found.position == position
    (different,) = found.differences
    assert (different.path, different.recorded, different.decided) == ("number", "7", "1")


@pytest.mark.parametrize(
    ("scheduler", "repeated", "earlier"),
    [
        pytest.param(f"ganger 9.9.9, rules {RULES}", True, False, id="another version with these rules"),
        pytest.param(f"ganger 0.2.0, rules {RULES - 1}", True, True, id="earlier rules"),
        pytest.param(f"ganger 0.2.0, rules {RULES + 1}", False, False, id="later rules"),
        pytest.param("ganger 0.1.0", True, True, id="before rules had a revision"),
    ],
)
def test_replay_rechecks_attempts_of_same_or_earlier_rules_but_not_later(scheduler, repeated, earlier):
    source, _ = tampered(
        with_second_node_from_the_start(),
        "GroupAttempted",
        lambda payload: payload.update(scheduler=scheduler, lean=True),
    )
    assert (replay(source).divergence is not None) == repeated
    result = replay(source, against_current=True)
    assert (result.divergence.scheduler, result.divergence.earlier_rules) == (scheduler, earlier)
    assert ("under earlier rules" in str(replay_result_lines(result))) == earlier


def test_replay_detects_event_with_same_fields_but_different_type():
    lines = lines_of(MemoryCluster(node("n"), pod("a")).decide())
    lines[-1] = lines[-1].replace(b'"type":"PodBound"', b'"type":"PodAssumed"')
    (different,) = replay(Lines(lines)).divergence.differences
    assert (different.path, different.recorded, different.decided) == ("(type)", '"PodAssumed"', '"PodBound"')


def test_replay_detects_snapshot_that_does_not_match_the_log(sqlite_store: Store) -> None:
    cluster = Cluster.open(sqlite_store, "c", clock=VirtualClock(VIRTUAL_START_US))
    cluster.apply([node("n"), pod("a")])
    snapshots = snapshot_store_of(cluster.log)
    for position, body in ((1, cluster.state_at(1)), (2, cluster.state_at(1))):
        stored = cluster.log.get(position)
        assert stored is not None
        snapshots.save(position, stored.hash, encode_state(body))
    result = replay(StoredLog(cluster.log), snapshots=snapshots)
    assert (result.same, result.divergence, result.snapshots) == (False, None, 2)
    assert [bad.position for bad in result.bad_snapshots] == [2]


# Damaged


@pytest.mark.parametrize("position", [1, 5, 9])
def test_broken_hash_chain_raises_corrupt_log_at_its_position(position: int) -> None:
    source = Lines(lines_of(gangs_in_turn()))
    source.stored[position - 1] = source.stored[position - 1]._replace(hash=bytes(32))
    with pytest.raises(CorruptLog) as caught:
        replay(source)
    assert caught.value.position == position


def test_duplicate_node_creation_raises_corrupt_log_at_its_position() -> None:
    lines = lines_of(gangs_in_turn())
    again = rewritten(decode_line(lines[0]), position=3, batch=3)
    with pytest.raises(CorruptLog, match="position 3: Node n exists already"):
        replay(Lines([*lines[:2], again]))


def test_missing_event_raises_corrupt_log_at_its_position() -> None:
    lines = lines_of(gangs_in_turn())
    with pytest.raises(CorruptLog, match="position 2: the event is missing, the next one has position 3"):
        replay(Lines([lines[0], lines[2]]))


def test_truncated_archive_raises_bad_archive(sqlite_store: Store, tmp_path: Path) -> None:
    cluster = Cluster.open(sqlite_store, "c", clock=VirtualClock(VIRTUAL_START_US))
    cluster.apply([node("n"), pod("a")])
    path = tmp_path / "log.jsonl"
    with open_archive(path, "w") as file:
        export_log(cluster.log, file)
    path.write_bytes(path.read_bytes()[:-30])
    with pytest.raises(BadArchive):
        replay(ArchivedLog(path))


@pytest.mark.parametrize("user", [disk_user("p", "x"), gpu_user("p", "x"), pod("p", cpu="99")])
@pytest.mark.parametrize("classes", [[], [delayed_class("disk")]])
def test_divergence_on_pod_with_claims_hints_at_earlier_builds(user: dict, classes: list[dict]) -> None:
    memory_cluster = MemoryCluster(node("n"), *classes, user)
    memory_cluster.append(
        ev.GroupAttempted(
            at=VIRTUAL_START_US,
            entity="Pod/default/p",
            number=1,
            outcome="scheduled",
            scheduler="ganger 0.1.0",
            snapshot=memory_cluster.state.position,
        )
    )
    result = replay(Lines(lines_of(memory_cluster)))
    has_claims = not user["spec"].keys().isdisjoint({"volumes", "resourceClaims"})
    assert not result.same
    assert ("Earlier builds" in str(replay_result_lines(result))) == (has_claims and not classes)


def test_column_that_differs_from_its_line_raises_corrupt_log_although_the_source_checks_hashes() -> None:
    source = Lines(lines_of(MemoryCluster(node("n"), node("m"))))
    source.checks_hashes = True
    source.stored[1] = source.stored[1]._replace(at=0)
    with pytest.raises(CorruptLog) as caught:
        replay(source)
    assert caught.value.position == 2


# A part of a log


@pytest.mark.parametrize(("until", "events"), [(2, 2), (3, 4), (4, 4), (5, 5), (99, 6)])
def test_replay_until_a_position_ends_with_the_batch_of_that_event(until: int, events: int) -> None:
    cluster = MemoryCluster(node("n"), pod("a")).decide().add(node("m")).add(node("o"))
    result = replay(Lines(lines_of(cluster)), until=until)
    assert (result.same, result.events) == (True, events)


def window_of(cluster: MemoryCluster, after: int) -> Lines:
    lines = lines_of(cluster)
    last = Lines(lines).stored[after - 1]
    state = encode_state(fold(State(), cluster.events[:after]))
    line = StateLine(at=last.at, format=FORMAT, position=after, state=state).canonical_line
    return Lines(lines[after:], LogStart(LogHead(after, last.hash, last.at), line))


def test_window_repeats_an_attempt_only_if_it_has_the_state_that_the_attempt_saw() -> None:
    cluster, position = committed_late(event_for_manifest(node("m", cpu="8"), "Updated"))
    seen, unseen = (replay(window_of(cluster, after)) for after in (position - 2, position - 1))
    assert (seen.same, seen.attempts, seen.unseen) == (True, 1, 0)
    assert (unseen.same, unseen.differs, unseen.attempts, unseen.unseen) == (False, False, 0, 1)


def test_replay_of_a_window_cannot_end_before_its_start() -> None:
    window = window_of(gangs_in_turn(), 3)
    assert replay(window, until=3).begins_after == 3
    with pytest.raises(Expired):
        replay(window, until=2)


def test_log_whose_attempts_are_all_of_other_rules_is_neither_the_same_nor_different() -> None:
    cluster = MemoryCluster(node("n"), pod("a")).decide()
    source, _ = tampered(cluster, "GroupAttempted", lambda payload: payload.update(scheduler="ganger/0"))
    result = replay(source)
    assert (result.same, result.differs, result.elsewhere, result.unseen) == (False, False, 1, 0)
    assert replay(tampered(cluster, "PodBound", to_another_node)[0]).differs


def test_replay_passes_over_snapshots_of_another_format_and_reports_those_of_another_log(
    sqlite_store: Store,
) -> None:
    cluster = Cluster.open(sqlite_store, "c", clock=VirtualClock(VIRTUAL_START_US))
    cluster.apply([node("n"), node("m")])
    Snapshots(sqlite_store, "c", format=1).save(1, cluster.log.hash_at(1), b"older")
    snapshots = Snapshots(sqlite_store, "c", format=SNAPSHOT_FORMAT)
    snapshots.save(2, bytes(32), encode_state(cluster.state))
    result = replay(StoredLog(cluster.log), snapshots=snapshots)
    assert (result.differs, result.snapshots) == (True, 1)
    assert [(bad.position, bad.fault) for bad in result.bad_snapshots] == [(2, "it belongs to another log")]
