"""A writer keeps the table `job_periods` in a process of its own."""

import subprocess
import sys
import threading

import msgspec
import pytest

from ganger.audit.all_periods import keeper
from ganger.audit.all_periods.keeper import (
    IDLE_UPDATE_S,
    PeriodKeeper,
    UpdateRequest,
    keep_periods_in_background,
)
from ganger.audit.all_periods.stored_rows import read_current_rows
from ganger.audit.all_periods.upkeep import update_period_table
from ganger.store.period_table import PeriodTable
from support.objects.build import group, node, pod
from support.running.live_cluster import Live


@pytest.fixture
def live(sqlite_store):
    return Live(sqlite_store).apply(node("n1", gpu=8), pod("first", gpu=8)).wait(60)


@pytest.fixture
def in_this_process(live, monkeypatch):
    def update(_keeper, _request):
        update_period_table(live.cluster)
        return ""

    monkeypatch.setattr(PeriodKeeper, "_run_process", update)


def stored_names(live):
    _, rows = PeriodTable(live.cluster.log).read_rows()
    return {each["name"] for each in rows}


@pytest.mark.slow
def test_a_process_fills_the_table_quietly(live, sqlite_store, capfd, caplog):
    assert PeriodKeeper(sqlite_store, None).update_what_is_due(0) == ["default"]

    assert stored_names(live) == {"first"}
    assert (*capfd.readouterr(), caplog.text) == ("", "", "")


@pytest.mark.usefixtures("in_this_process")
def test_an_update_is_due_after_an_event_and_seldom_without_one(live, sqlite_store):
    watching = PeriodKeeper(sqlite_store, "default")
    assert PeriodKeeper(sqlite_store, "other").update_what_is_due(0) == []
    assert watching.update_what_is_due(0) == ["default"]
    assert watching.update_what_is_due(200) == []

    live.apply(group("second", 2)).wait(60)

    assert watching.update_what_is_due(210) == ["default"]
    assert stored_names(live) == {"first", "second"}
    assert watching.update_what_is_due(400) == []
    assert watching.update_what_is_due(400 + IDLE_UPDATE_S) == ["default"]


@pytest.mark.usefixtures("in_this_process")
def test_a_second_keeper_waits_until_the_first_has_stopped(live, sqlite_store):
    first, second = PeriodKeeper(sqlite_store, None), PeriodKeeper(sqlite_store, None)
    second.update_what_is_due(0)
    for now in (200, 400):
        live.apply(pod(f"at-{now}")).wait(60)
        assert first.update_what_is_due(now) == ["default"]
        live.apply(pod(f"after-{now}")).wait(60)
        assert second.update_what_is_due(now + 1) == []

    assert second.update_what_is_due(500) == ["default"]
    assert read_current_rows(live.cluster)


@pytest.mark.usefixtures("live")
def test_a_failure_is_reported_once_and_tried_again_later(sqlite_store, monkeypatch, caplog):
    monkeypatch.setattr(sys, "executable", "/no/such/python")
    watching = PeriodKeeper(sqlite_store, None)

    assert [watching.update_what_is_due(now) for now in (0, 100, 400)] == [["default"], [], ["default"]]
    assert len(caplog.messages) == 2
    assert "the periods of cluster default are behind" in caplog.messages[0]


def test_the_process_ends_with_its_parent(live, sqlite_store):
    request = msgspec.json.encode(UpdateRequest(sqlite_store.location, "default")) + b"\n"
    command = [sys.executable, "-m", "ganger.audit.all_periods.keeper_process"]

    ended = subprocess.run(command, input=request, capture_output=True, check=True)

    assert (ended.stdout, ended.stderr) == (b"", b"")
    assert PeriodTable(live.cluster.log).read_mark() is None


@pytest.mark.usefixtures("live")
def test_stopping_the_keeper_ends_its_process(sqlite_store, monkeypatch, caplog):
    started, wait_for = threading.Event(), PeriodKeeper._wait_for
    processes = []

    def noting(self, process, request):
        processes.append(process)
        started.set()
        return wait_for(self, process, request)

    monkeypatch.setattr(keeper, "LOOK_EVERY_S", 0.01)
    monkeypatch.setattr(PeriodKeeper, "_wait_for", noting)
    with keep_periods_in_background(sqlite_store):
        assert started.wait(30)

    assert [each.returncode for each in processes] == [-9]
    assert caplog.messages == []
