"""`whatif` does not call a change harmless if it has not seen all that follows from it."""

import json

import pytest
from sqlalchemy import update

from ganger.domain.kube.times import SECOND, rfc3339_micro
from ganger.history.times.moments import Moment
from ganger.store.tables import events
from ganger.testing.manifests import node, pod
from ganger.whatif.whatif import whatif
from support.commands.cli_world import Ganger
from support.objects.build import VIRTUAL_START_US
from support.objects.submitted_jobs import cluster_of, cron_job_of, job, thing
from support.running.advising import Advising


@pytest.fixture
def ask(tmp_path, capsys, monkeypatch):
    def run(*words):
        team = thing("v1", "Namespace", "team", namespace="")
        objects = cluster_of(team, cron_job_of(job(1, 1), "nightly", "team"))
        (tmp_path / "dump.json").write_text(
            json.dumps({"apiVersion": "v1", "kind": "List", "items": objects})
        )
        return Ganger(capsys, monkeypatch)("whatif", "--from", str(tmp_path / "dump.json"), *words)

    return run


def test_exit_code_is_2_if_the_deadline_stops_the_simulation(ask):
    assert ask("--cordon", "n1").code == 0
    assert ask("--cordon", "n1", "--deadline", "0").code == 2


def test_exit_code_is_2_if_the_deadline_leaves_only_next_runs_untested(ask, monkeypatch):
    monkeypatch.setattr("ganger.whatif.whatif._SHARE_FOR_NEXT_RUNS", -1)
    result = ask("--cordon", "n1", "-o", "json")
    answer = json.loads(result.out)
    assert (result.code, answer["complete"], answer["nextRunsCutOff"]) == (2, True, True)


def test_deleted_namespace_ends_the_runs_of_its_idle_cron_jobs(ask):
    text = ask("--delete", "namespace/team").unwrapped
    assert "keep CronJob team/nightly from starting again" in text
    assert "The next run of CronJob team/nightly could not start: Namespace team would be deleted" in text


@pytest.mark.parametrize(("span_s", "is_reached"), [(None, True), (60, True), (15, False)])
def test_simulation_ends_before_a_damaged_event_that_it_reaches(sqlite_store, span_s, is_reached):
    record = Advising(sqlite_store, node("n1"))
    begin = Moment(record.cluster.position, VIRTUAL_START_US)
    record.see(pod("before"), after_us=10 * SECOND)
    damaged = record.cluster.position + 1
    for name in ("damaged", "after"):
        record.see(pod(name), after_us=10 * SECOND)
    with sqlite_store.write_transaction() as connection:
        connection.execute(update(events).values(line=b"{}").where(events.c.position == damaged))
    answer = whatif(record.cluster, lambda _: [], at=begin, span_us=span_s and span_s * SECOND)
    assert (answer.complete, answer.damaged_at or None) == (not is_reached, damaged if is_reached else None)
    assert answer.until == rfc3339_micro(VIRTUAL_START_US + (10 if is_reached else 15) * SECOND)
    assert answer.recorded.requests == 1
