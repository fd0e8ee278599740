"""A fork of a random cluster at a random position equals the original unless it is changed."""

import shutil
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from itertools import count
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from ganger.domain.kube.kinds import kind_named
from ganger.domain.state.snapshots.codec import encode_state
from ganger.exporting.log_window import batch_boundary_after
from ganger.history.times.moments import resolve_moment
from ganger.replay.replay import StoredLog, replay
from ganger.store.engine import open_store
from ganger.testing.actions import Action, Wait, perform
from ganger.testing.strategies import CLASSES, WAITS, actions, node_manifests
from ganger.whatif.forking.forks import create_forks, run_forks_in_lockstep
from ganger.whatif.whatif import whatif
from ganger.worker.batch import RequestOutcome
from ganger.worker.object_views import as_admission_object, record_of
from support.objects.build import Manifest
from support.running.live_cluster import Live


class ActionTarget:
    """Applies generated actions to a cluster in a store."""

    def __init__(self, live: Live) -> None:
        self.live = live

    def apply(self, manifests: Sequence[Manifest]) -> list[RequestOutcome]:
        return self.live.cluster.apply(manifests)

    def delete(self, kind: str, key: str, *, grace: int | None = None) -> RequestOutcome:
        (outcome,) = self.live.cluster.delete([(kind_named(kind), key)], grace=grace)
        return outcome

    def stored(self, kind: str, key: str) -> Manifest | None:
        cluster = self.live.cluster
        record = record_of(cluster.state, kind, key)
        return None if record is None else as_admission_object(record, cluster.manifest_at(record.manifest))


@pytest.fixture(scope="module")
def new_live(sqlite_template: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Callable[[], Live]]:
    """Makes empty clusters under virtual time."""
    names = count(1)
    path = shutil.copy(sqlite_template, tmp_path_factory.mktemp("forks") / "ganger.db")
    store = open_store(str(path), create=False, durable=False)
    yield lambda: Live(store, f"cluster-{next(names)}")
    store.close()


@dataclass(frozen=True)
class Downtime:
    """Time passes while no worker runs."""

    milliseconds: int


Step = Action | Wait | Downtime


def _run(live: Live, nodes: list[Manifest], steps: list[Step]) -> None:
    live.apply(*CLASSES, *nodes)
    for step in steps:
        match step:
            case Wait():
                live.worker.advance(live.clock, live.clock.now() + step.milliseconds * 1000)
            case Downtime():
                live.clock.advance_to(live.clock.now() + step.milliseconds * 1000)
            case _:
                perform(step, ActionTarget(live))
    live.worker.advance(live.clock, live.clock.now())


NODES = st.lists(node_manifests(), max_size=3, unique_by=lambda node: str(node["metadata"]["name"]))
STEPS = st.lists(
    st.one_of(actions(), WAITS, st.builds(Downtime, st.sampled_from([1, 700, 5000]))), max_size=15
)


@given(NODES, STEPS, st.data())
def test_whatif_without_changes_finds_no_difference_and_writes_nothing(
    new_live: Callable[[], Live], nodes: list[Manifest], steps: list[Step], data: st.DataObject
) -> None:
    live = new_live()
    _run(live, nodes, steps)
    before = live.cluster.log.head()
    position = data.draw(st.integers(0, before.position))

    found = whatif(live.cluster, lambda _: [], at=resolve_moment(live.cluster, str(position)))

    assert found.same
    assert found.complete
    assert found.recorded is None or not found.recorded.elsewhere
    assert live.cluster.log.head() == before


@given(NODES, STEPS, st.data())
def test_log_of_a_fork_replays_to_the_same_decisions_and_state(
    new_live: Callable[[], Live], nodes: list[Manifest], steps: list[Step], data: st.DataObject
) -> None:
    live = new_live()
    _run(live, nodes, steps)
    head = live.cluster.log.head().position
    position = batch_boundary_after(live.cluster.log, data.draw(st.integers(0, head)))
    (fork,) = create_forks(live.cluster, resolve_moment(live.cluster, str(position)), 1, head=head)

    run_forks_in_lockstep([fork])

    assert replay(StoredLog(fork.branch)).same
    assert encode_state(fork.cluster.state_at(fork.state.position)) == encode_state(fork.state)
