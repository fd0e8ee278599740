"""A pruned record can be redacted, and reveals no more than the same window of the whole record."""

from io import BytesIO
from pathlib import Path

import pytest

from ganger.domain.events import KindListed, PodUpdated
from ganger.domain.events.upcasters import EVENT_READER
from ganger.domain.state.snapshots.codec import encode_state
from ganger.exporting.log_window import batch_boundary_before, older_event_positions_needed
from ganger.exporting.redact import redact_log
from ganger.exporting.retention import prune
from ganger.interpreting.redaction.rebuilt_state import can_be_rebuilt
from ganger.replay.replay import StoredLog, replay
from ganger.store.engine import Store
from ganger.store.files.importing import import_log
from ganger.worker.cluster import Cluster
from support.objects.build import node, pod
from support.running.advising import Advising, bound, refused
from support.running.observed import FOREIGN, NATIVE, read_changes


def _redacted_copy(cluster: Cluster, name: str, codes: dict[str, str], after: int = 0) -> Cluster:
    """The cluster `name`, imported from a redacted export. `codes` gets its pseudonyms."""
    file, store = BytesIO(), cluster.log.store
    carried = older_event_positions_needed(cluster.log, cluster.state_at(after)) if after else ()
    codes |= redact_log(cluster.log, file, codes=codes, spool=BytesIO, after=after, carried=carried)[1]
    assert b"secret" not in file.getvalue()
    file.seek(0)
    import_log(store, name, file)
    return Cluster.open(store, name, clock=cluster.clock)


def _check_prunes(cluster: Cluster, *, step: int) -> None:
    codes: dict[str, str] = {}
    whole = _redacted_copy(cluster, "whole", codes)
    last = batch_boundary_before(cluster.log, cluster.state.position - 1)
    for cut in range(step, last + 1, step):
        prune(cluster, cut)
        for after in (0, last):
            shared = _redacted_copy(cluster, f"cut-{cut}-{after}", codes, after)
            begins = shared.log.position_before_start()
            assert begins == (after or cluster.log.position_before_start())
            assert encode_state(shared.state_at(begins)) == encode_state(whole.state_at(begins))
            assert replay(StoredLog(shared.log)).same


@pytest.mark.slow(one_in=7, ci_one_in=3)
@pytest.mark.parametrize(
    "path", [*NATIVE, *sorted(FOREIGN.glob("*/*.jsonl*"))][::8], ids=lambda path: path.stem
)
def test_pruned_recording_redacts_to_same_state_as_whole_and_replays(sqlite_store: Store, path: Path) -> None:
    record = Advising(sqlite_store)
    for change in read_changes(path):
        record.write([change])
    _check_prunes(record.cluster, step=record.cluster.state.position // 3)


@pytest.mark.slow
def test_names_known_only_from_pruned_events_are_redacted_too(sqlite_store: Store) -> None:
    host, runs = node("secret-node"), pod("secret-a", namespace="secret")
    waits = pod("secret-b", cpu="999", namespace="secret")
    record = Advising(sqlite_store, host, runs, waits)
    record.writer.write((), {}, [KindListed(kind="ResourceClaim", namespace="secret-empty")])
    record.see(bound(runs, "secret-node"), refused(waits, "a secret reason"))
    record.write({"type": "DELETED", "object": each} for each in (host, waits))
    record.see(waits)
    ended = {**bound(runs, "secret-node"), "status": {"phase": "Succeeded"}}
    record.see(ended)
    record.writer.write((), {}, [PodUpdated(key="secret/secret-a", group="secret/late", node="secret-node")])
    record.see(refused(waits))
    _check_prunes(record.cluster, step=1)


def test_state_cannot_be_rebuilt_if_any_carried_event_is_missing(sqlite_store: Store) -> None:
    record = Advising(sqlite_store, node("n1"), pod("a"))
    record.see(bound(pod("a"), "n1"))
    log, state = record.cluster.log, record.cluster.state
    stored = log.events_at_positions(older_event_positions_needed(log, state))
    events = [EVENT_READER.decode_event(each.type, each.line) for each in stored if each.type != "Advised"]
    assert can_be_rebuilt(state, events)
    for missing in events:
        assert not can_be_rebuilt(state, [each for each in events if each is not missing])


@pytest.mark.parametrize("prefix", ["", "requests.", "limits.", "count/", "OutOf", "Insufficient "])
def test_a_message_keeps_only_the_resources_of_the_log(sqlite_store: Store, prefix: str) -> None:
    offering = node("n1")
    offering["status"]["allocatable"]["vendor.example/gpu"] = "8"
    lookalikes = ("registry.secret.example/gpu", "secretive", "fast.storageclass.storage.k8s.io/secret")
    words = ", ".join(prefix + each for each in ("vendor.example/gpu", "memory", *lookalikes))
    record = Advising(sqlite_store, refused(pod("a"), f"0/1 nodes are available: {words}."))
    record.see(offering)
    (waiting,) = _redacted_copy(record.cluster, "shared", {}).state.pods.values()
    assert waiting.condition is not None
    assert f"{prefix}vendor.example/gpu, {prefix}memory, " in waiting.condition.message
