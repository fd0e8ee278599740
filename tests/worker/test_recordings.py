"""ganger beside recordings of a real Kubernetes 1.37.2: the same facts, the same outcome."""

from pathlib import Path

import pytest

from ganger.store.engine import Store
from support.comparing.recorded import (
    FOLDER,
    Ganger,
    Recorded,
    batches,
    compared_events,
    plain_pods,
    read_recording,
    recorded_events,
)

RECORDINGS = sorted(FOLDER.glob("*.jsonl")) + sorted(FOLDER.glob("generic-workload/*.jsonl"))

SEEN_HALF_WAY = {"composite-two-of-three": {"default/rep-b-0", "default/rep-b-1"}}
"""Pods that were refused in a cycle that did not know all members yet, of which ganger has none."""


def _name(path: Path) -> str:
    return path.relative_to(FOLDER).with_suffix("").as_posix()


def compare_with_recording(store: Store, path: Path) -> None:
    """Feed the recording to ganger batch by batch. Raises AssertionError at the first difference."""
    observations = read_recording(path)
    recorded, ganger = Recorded(), None
    for facts, followed in batches(observations):
        ganger = ganger or Ganger(store, _name(path), facts[0].at)
        ganger.import_facts(facts)
        for observation in followed:
            recorded.follow(observation)
        assert ganger.rest() == recorded.rest()
    assert ganger is not None
    half_way = SEEN_HALF_WAY.get(_name(path), set())
    told = {
        each for each in recorded_events(observations) if each.type == "Normal" or each.pod not in half_way
    }
    assert compared_events(ganger.events(), plain_pods(observations)) == told


@pytest.mark.slow(one_in=5)
@pytest.mark.parametrize("path", RECORDINGS, ids=_name)
def test_ganger_reaches_same_state_and_events_as_recorded_kubernetes(sqlite_store: Store, path: Path) -> None:
    compare_with_recording(sqlite_store, path)


@pytest.mark.parametrize("path", sorted(FOLDER.glob("generic-workload/*.jsonl")), ids=_name)
def test_feature_gates_change_only_wrapping_of_recorded_events(path: Path) -> None:
    alone, all_gates = read_recording(path), read_recording(FOLDER / path.name)
    assert recorded_events(alone)
    assert recorded_events(alone) == recorded_events(all_gates)
