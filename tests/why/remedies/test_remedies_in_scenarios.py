"""Each remedy for an entity that waits at the end of a scenario starts it when it is applied."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from ganger.counterfactuals.search_budget import SearchBudget
from ganger.domain.kube.phrase import Audience
from ganger.simulate.scenarios import Scenario, read_scenario, run_scenario
from ganger.store.engine import Store, open_store
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from support.paths import SCENARIOS
from support.questions.remedies import help_for, starts_after

FILES = sorted(path for folder in ("cases", "conformance") for path in (SCENARIOS / folder).rglob("*.yaml"))
DECISIONS = 400

HOPELESS = {
    "lifecycle-terminating-pending-member": "it is being deleted",
    "cycle-holds-and-is-named": "parents cannot be changed",
    "root-opens-when-two-subtrees-are-ready": "a group of a tree that has started has no Pod to go by",
}
"""Scenarios that end with something for which neither one change nor two are found."""


@pytest.fixture(scope="module")
def store(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Store]:
    store = open_store(str(tmp_path_factory.mktemp("helped") / "ganger.db"), create=True, durable=False)
    yield store
    store.close()


def ended(store: Store, scenario: Scenario, stream: str) -> tuple[Cluster, VirtualClock]:
    """The cluster of a scenario at its end."""
    run_scenario(store, scenario, stream)
    clock = VirtualClock(0)
    cluster = Cluster.open(store, stream, clock=clock)
    clock.advance_to(cluster.state.at)
    return cluster, clock


def waiting(cluster: Cluster) -> list[tuple[str, str]]:
    """Every entity that waits, but for those below a group that does not exist, and one Pod of each."""
    found: dict[tuple[str, str], None] = {}
    for entity in cluster.state.queue.entities.values():
        if entity.is_pod or cluster.state.group_of(entity.name) is not None:
            found[entity.kind, entity.key] = None
        found["Pod", next(cluster.state.pending_pods_of(entity)).key] = None
    return list(found)


@pytest.mark.slow(one_in=72, ci_one_in=10)
@pytest.mark.parametrize("path", FILES, ids=lambda path: path.relative_to(SCENARIOS).as_posix())
def test_each_offered_remedy_starts_entity_waiting_at_end_of_scenario(store: Store, path: Path) -> None:
    scenario = read_scenario(path)
    cluster, clock = ended(store, scenario, scenario.name)
    offers = 0
    for kind, key in waiting(cluster):
        help_ = help_for(
            cluster, cluster.state, kind, key, now=clock.now(), budget=SearchBudget(decisions=DECISIONS)
        )
        offers += len(help_.changes)
        for number, proved in enumerate(help_.changes):
            stream = f"{scenario.name}: {kind} {key} {number}"
            assert starts_after(*ended(store, scenario, stream), kind, key, proved), Audience().render(
                proved.phrase
            )
    assert bool(offers) != (scenario.path.stem in HOPELESS) or not waiting(cluster)
