"""The product beside the reference model on thousands of random small clusters.

After every batch: who is bound and where, who hopes for which node, who has to go and in which order, how
many nodes each reason has, all conditions with their texts, and which entity may be tried next. At rest:
in which lane everybody waits, and that nobody does who could start or make room for itself.
"""

from collections import Counter
from random import Random

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from ganger.domain import events as ev
from support.comparing.model_checker import CheckedCluster
from support.objects.memory_clusters import MemoryCluster
from support.objects.small_clusters import play
from support.suite.rounds import rounds


@pytest.mark.slow
@settings(max_examples=rounds(6, ci=40, full=625))
@given(seed=st.integers(0, 2**32 - 1), scarce=st.booleans())
@example(seed=16_954_250, scarce=False)  # a gang that evicts the last Pod with a rule about others
def test_every_scheduling_decision_matches_the_reference_model(seed: int, scarce: bool) -> None:
    play(Random(seed), CheckedCluster(), scarce=scarce)


def test_random_clusters_cover_the_expected_events_outcomes_and_messages() -> None:
    seen = Counter[str]()
    for seed in range(80):
        cluster = MemoryCluster()
        play(Random(seed), cluster)
        for event in cluster.events:
            seen[type(event.payload).__name__] += 1
            if isinstance(event.payload, ev.GroupAttempted):
                seen[f"{event.payload.entity.partition('/')[0]} {event.payload.outcome}"] += 1
                for found in event.payload.groups:
                    seen.update(text for text in _TEXTS if text in found.message)
    assert [what for what in (*_EVENTS, *_OUTCOMES, *_TEXTS) if not seen[what]] == []


_EVENTS = ("PodBound", "PodEvicted", "PodNominated", "PodDeleted", "NodeUpdated", "NodeDeleted")
_OUTCOMES = [
    f"{kind} {outcome}"
    for kind in ("Pod", "PodGroup", "CompositePodGroup")
    for outcome in ("scheduled", "unschedulable", "waitingOnPreemption")
] + ["PodGroup error", "CompositePodGroup error"]
_TEXTS = (
    "minCount (",
    "minGroupCount (",
    "parent composite pod group",
    "ancestor composite pod group",
    "first placement status: ",
    "0/2 placements are available",
    "no feasible placements found",
    "cannot determine domain",
    "composite pod group evaluation failed due to child error",
    "hierarchy depth 6 exceeds maximum allowed depth 5",
    "pod group preemption: found a placement for podgroup",
    "pod group preemption: ongoing preemption on nominated nodes",
    "pod group preemption: No preemption victims found",
    "pod group preemption: not eligible due to preemptionPolicy=Never.",
    "pod group preemption: pod group is unschedulable, 0/",
    "should have the same priority",
)
