"""The effects of all steps, applied in order, give the queue and the quorums after each batch."""

import gzip
import lzma
from contextlib import closing

import msgspec
import pytest
from hypothesis import given, settings

from ganger import fold, queue_of, quorum_of
from ganger.replay.replay import ArchivedLog, StoredLog
from ganger.replay.steps import LogView, fold_steps
from ganger.store.catalog import stream_names
from ganger.store.engine import open_store
from ganger.store.log_reader import LogReader
from ganger.testing.lines import as_replay_source, events_of, initial_state_of
from ganger.testing.strategies import MACHINE_ACTIONS, memory_clusters
from support.paths import DATA, REPO
from support.suite.rounds import rounds

RELEASE = DATA / "releases/739d8f84"


def lane_at(entry, time):
    """Return the lane and the end of the backoff, after time alone has passed."""
    if entry.lane != "backoff" or time < entry.due:
        return entry.lane, entry.due
    return "unschedulable" if entry.waits_for_change else "active", None


def assert_effects_rebuild_queue_and_quorums(source):
    stored = {each.position: each for each in source.events()}
    events = events_of(source)
    state = initial_state_of(source)
    latest = {}
    for step in fold_steps(initial_state_of(source), stored.values(), LogView(stored.get)):
        fold(state, events[step.position - 1 : step.last_position])
        assert step.happened
        assert all(each.text for each in step.effects)
        latest |= {each.subject: each for each in step.effects}
        queue = queue_of(state)
        assert {
            name: (*lane_at(entry, step.time), entry.priority, entry.pods, entry.attempts)
            for name, each in latest.items()
            if (entry := each.queue)
        } == {
            each.entity: (each.lane, each.due, each.priority, each.pods, each.attempts)
            for each in queue
            if each.lane != "binding"
        }, step
        binding = {each.entity: each.pods for each in queue if each.lane == "binding"}
        assert {name: each.binding for name, each in latest.items() if each.binding} == binding, step
        assert {
            name: msgspec.structs.asdict(each.quorum) for name, each in latest.items() if each.quorum
        } == {
            each.subject: msgspec.structs.asdict(quorum_of(state, each.subject))
            for each in (*state.groups.values(), *state.composites.values())
        }, step
    assert state.position == len(events)


@settings(max_examples=rounds(10, ci=60, full=1000))
@given(memory_clusters(min_size=15, asked=MACHINE_ACTIONS))
def test_effects_of_a_random_log(cluster):
    assert_effects_rebuild_queue_and_quorums(as_replay_source(cluster))


@pytest.mark.slow(one_in=4)
@pytest.mark.parametrize(
    "path",
    [*sorted(REPO.glob("examples/incidents/*.jsonl")), DATA / "changes/day.jsonl.zst"],
    ids=lambda path: path.name,
)
def test_effects_of_a_saved_log(path):
    assert_effects_rebuild_queue_and_quorums(ArchivedLog(path))


@pytest.mark.parametrize("name", ["ganger.db.gz", "gpu-schedule.db.xz", "gpu-simulated.db.xz"])
def test_effects_with_claims_other_schedulers_and_a_real_api_server(name, tmp_path):
    packer = gzip if name.endswith(".gz") else lzma
    (tmp_path / "ganger.db").write_bytes(packer.decompress((RELEASE / name).read_bytes()))
    with closing(open_store(tmp_path / "ganger.db", create=False)) as store:
        assert stream_names(store)
        for stream in stream_names(store):
            assert_effects_rebuild_queue_and_quorums(StoredLog(LogReader(store, stream)))
