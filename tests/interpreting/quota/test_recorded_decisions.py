"""The model decides as Kueue 0.17.8 did when the Workload `train` came to a random tree of queues."""

import gzip
import json

import pytest

from ganger.interpreting.quota.cycles import run_until_settled
from ganger.interpreting.workloads.queues.kueue.reading import quota_objects
from support.objects.quota_trees import predict_admission
from support.paths import DATA
from support.questions.asking import case_of

RECORDED = json.loads(gzip.decompress((DATA / "kueue_decisions.json.gz").read_bytes()))
# The victims queued again before Kueue retried their preemptor, and took the quota back: a race.
VICTIMS_CAME_FIRST = {"random-084"}


def as_recorded(held, victims):
    return {
        "reserved": held is not None,
        "flavors": held.flavors if held else {},
        "counts": held.counts if held else {},
        "victims": {one.workload.partition("/")[2]: one.reason for one in victims},
    }


@pytest.mark.slow(one_in=12, ci_one_in=3)
@pytest.mark.parametrize("name", RECORDED)
def test_first_and_final_admission_match_recorded_kueue_decisions(name):
    recorded = RECORDED[name]
    key = f"{recorded['namespace']}/train"
    with case_of(recorded["objects"], "workload/train") as case:
        objects = quota_objects(case.state)

    answer = predict_admission(objects, objects.workloads[key])
    assert answer.outcome != "unknown"
    assert as_recorded(answer if answer.outcome == "admitted" else None, answer.victims) == recorded["first"]

    settled = run_until_settled(objects)
    victims = [one for one in settled.evicted if one.by == key]
    at_rest = as_recorded(settled.objects.workloads[key].reservation, victims)
    assert (at_rest == recorded["final"]) == (name not in VICTIMS_CAME_FIRST), at_rest
