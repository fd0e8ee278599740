"""A request that fails, at any step, affects only its own caller."""

from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any, cast

import msgspec
import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st
from msgspec.structs import replace

from ganger.domain import events as ev
from ganger.domain.errors import Unfoldable
from ganger.domain.kube.kinds import Kind
from ganger.domain.state.snapshots.codec import encode_state
from ganger.store.engine import Store
from ganger.store.errors import StoreFull, StoreUnavailable
from ganger.store.snapshots import Snapshots
from ganger.worker import folded_log
from ganger.worker.batch import Batch, RequestOutcome
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from ganger.worker.requests import RequestBatcher, RequestReply
from support.objects.build import VIRTUAL_START_US, node, pod
from support.stores.transactions import losing_connection

TIMEOUT_S = 60


def _raises(batch: Batch, name: str) -> RequestOutcome:
    raise RuntimeError(name)


def _raises_late(batch: Batch, name: str) -> RequestOutcome:
    batch.create(node(name), namespace=None)
    raise RecursionError(name)


def _appending(payload: Callable[[str], ev.Payload]) -> Callable[[Batch, str], RequestOutcome]:
    def admit(batch: Batch, name: str) -> RequestOutcome:
        outcome = batch.create(node(name), namespace=None)
        batch.payloads.append(payload(name))
        return outcome

    return admit


def _names_nul(batch: Batch, name: str) -> RequestOutcome:
    outcome = batch.create(pod(name), namespace=None)
    batch.payloads.append(msgspec.structs.replace(batch.payloads.pop(), node="a\0"))  # type: ignore[call-arg]
    return outcome


def _is_shown_wrongly(batch: Batch, name: str) -> RequestOutcome:
    return replace(batch.create(node(name), namespace=None), kind=cast(Kind, None))


LOST: dict[str, Callable[[Batch, str], RequestOutcome]] = {
    "is not admitted": _raises,
    "is admitted in part": _raises_late,
    "cannot be encoded": _appending(lambda name: ev.NodeDeleted(key="\ud800", uid=name)),
    "has what PostgreSQL has not": _names_nul,
    "cannot have happened": _appending(lambda name: ev.NodeDeleted(key=f"no-{name}", uid="u")),
    "cannot be read": _appending(lambda name: ev.PodAdded(key=f"default/{name}", object=msgspec.Raw(b"[]"))),
}
"""Stages at which a request can fail that leaves nothing."""
KEPT = {"cannot be shown": _is_shown_wrongly}
GOOD = {"is good": lambda batch, name: batch.create(node(name), namespace=None)}
KINDS = LOST | KEPT | GOOD


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize("kind", KINDS)
def test_failing_request_does_not_affect_others_in_its_transaction(store: Store, kind: str) -> None:
    _check_requests(store, ["is good", kind, "is good"])


@settings(suppress_health_check=[HealthCheck.function_scoped_fixture])
@given(kinds=st.lists(st.sampled_from([*KINDS, "is good"]), min_size=1, max_size=8))
def test_exactly_the_valid_requests_succeed_in_any_mix_of_faults(
    sqlite_store: Store, kinds: list[str]
) -> None:
    _check_requests(sqlite_store, kinds)


def _check_requests(store: Store, kinds: list[str]) -> None:
    cluster = Cluster.open(store, "default", clock=VirtualClock(VIRTUAL_START_US))
    before = set(cluster.state.node_records)
    names = {f"n{len(before)}-{number}": kind for number, kind in enumerate(kinds)}
    with ThreadPoolExecutor(1) as thread:
        requests = RequestBatcher(cluster, thread)
        with cluster.lock:
            futures = [
                requests.submit(lambda batch, kind=kind, name=name: KINDS[kind](batch, name))
                for name, kind in names.items()
            ]
        answers = [future.exception(TIMEOUT_S) or future.result() for future in futures]
        requests.close()
    assert [isinstance(answer, RequestReply) for answer in answers] == [kind in GOOD for kind in kinds]
    assert not cluster.state.pods
    made = {name for name, kind in names.items() if kind not in LOST}
    assert set(cluster.state.node_records) == before | made
    again = Cluster.open(store, "default", clock=VirtualClock(VIRTUAL_START_US), verify=True)
    assert encode_state(again.state) == encode_state(cluster.state)


def test_event_that_cannot_be_folded_is_rejected_and_not_logged(sqlite_store: Store) -> None:
    cluster = Cluster.open(sqlite_store, "default", clock=VirtualClock(VIRTUAL_START_US))
    cluster.apply([pod("p")])

    def impossible(batch: Any) -> None:
        batch.payloads.append(ev.NodeDeleted(key="n", uid="u"))

    with pytest.raises(Unfoldable, match=r"nothing was changed: ganger cannot apply the change: .*Node n"):
        cluster._execute_one(impossible, actor="user", dry_run=False)
    assert cluster.log.head().position == 1


def test_failed_snapshot_save_does_not_fail_the_request(
    sqlite_store: Store, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The request is durable by then."""
    monkeypatch.setattr(folded_log, "SNAPSHOT_EVERY", 1)
    cluster = Cluster.open(sqlite_store, "default", clock=VirtualClock(VIRTUAL_START_US))

    def full(*_: object) -> None:
        raise StoreFull("the disk is full")

    monkeypatch.setattr(Snapshots, "save", full)
    assert [outcome.change for outcome in cluster.apply([node("n")])] == ["created"]
    assert cluster.notes == ["no snapshot was saved at position 1: the disk is full"]


@pytest.mark.parametrize("written", [False, True], ids=["nothing was written", "all was written"])
def test_state_matches_log_after_connection_loss_during_commit(
    written: bool, store: Store, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Whoever loses the connection in a commit cannot know whether that was done."""
    cluster = Cluster.open(store, "default", clock=VirtualClock(VIRTUAL_START_US))
    cluster.apply([node("a")])
    heard: list[int] = []
    cluster.listen(lambda state, events: heard.extend(event.position for event in events))
    with monkeypatch.context() as during:
        during.setattr(cluster.log, "transaction", losing_connection(cluster.log, written=written))
        with pytest.raises(StoreUnavailable):
            cluster.apply([node("b")])
    assert heard == []
    cluster.apply([node("c")])
    assert heard == ([2, 3] if written else [2])
    assert set(cluster.state.node_records) == ({"a", "b", "c"} if written else {"a", "c"})
