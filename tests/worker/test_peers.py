import os
import subprocess
import sys

import pytest
from hypothesis import given
from hypothesis import strategies as st

from ganger.worker import peers
from ganger.worker.peers import TTL_S, Peers, has_local_process_ended, new_process_name

TIMEOUT_S = 60


def _name_of(process: int) -> str:
    host, machine, _, last = new_process_name().split("/")
    return f"{host}/{machine}/{process}/{last}"


def _dead_pid() -> int:
    ended = subprocess.Popen([sys.executable, "-c", ""])
    ended.wait(TIMEOUT_S)
    return ended.pid


def test_process_name_is_unique_on_each_call() -> None:
    assert new_process_name() != new_process_name()


@pytest.mark.skipif(peers.machine_id() is None, reason="processes cannot be told apart here")
def test_has_ended_is_true_only_for_dead_process_on_this_machine() -> None:
    assert has_local_process_ended(_name_of(_dead_pid()))
    assert not has_local_process_ended(new_process_name())
    assert not has_local_process_ended(_name_of(1)), "there is one, whose signals belong to somebody else"


def test_process_on_cloned_machine_is_not_assumed_ended() -> None:
    """It has the same host name, and the same inode for its namespace of process ids."""
    host, machine, _, last = new_process_name().split("/")
    boot, _, namespace = machine.rpartition("-")
    other = f"{host}/{boot[::-1]}-{namespace}/{_dead_pid()}/{last}"
    assert not has_local_process_ended(other)


@pytest.mark.parametrize("name", ["", "another", "host/machine/1", "host/machine/x/y"])
def test_malformed_process_name_is_not_assumed_ended(name: str) -> None:
    assert not has_local_process_ended(name)


def test_no_process_is_assumed_ended_without_machine_id(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(peers, "machine_id", lambda: None)
    name = new_process_name()
    assert name.split("/")[1:3] == ["unknown", str(os.getpid())]
    assert not has_local_process_ended(_name_of(_dead_pid()))


@given(
    st.floats(0, 1e9),
    st.lists(st.tuples(st.floats(0, 2 * TTL_S), st.sampled_from([None, 1, 2]))),
)
def test_peer_counts_as_gone_once_heartbeat_is_unchanged_for_ttl(
    begin: float, looks: list[tuple[float, int | None]]
) -> None:
    now = begin
    others = Peers(lambda: now)
    last: tuple[int | None, float] | None = None
    for passed, beat in looks:
        now += passed
        if last is None or last[0] != beat:
            last = (beat, now)
        assert others.has_process_ended("other", beat) == (now - last[1] >= TTL_S)
