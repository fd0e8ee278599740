"""`ganger periods`, and the table that it fills."""

import csv
import json
import sqlite3
from contextlib import closing

import pytest

from ganger import open as open_cluster
from ganger.audit.all_periods import entries
from ganger.audit.all_periods.rows import PeriodRow
from ganger.store.tables import job_periods
from support.objects.build import node, pod
from support.paths import DATA, REPO

INCIDENT = str(REPO / "examples/incidents/too-few-gpus.jsonl")
KUEUE = str(DATA / "recordings/clusters/foreign/kueue/preempted.jsonl.zst")


def in_store(statement):
    with closing(sqlite3.connect("ganger.db", autocommit=True)) as database:
        return database.execute(statement).fetchall()


def rows_of(result):
    assert result.code == 0, result.err
    return json.loads(result.out)["items"]


@pytest.fixture
def imported(ganger):
    assert ganger("log", "import", INCIDENT).code == 0


def test_the_table_has_the_columns_of_a_row():
    assert job_periods.columns.keys() == ["cluster", "id", *PeriodRow.__struct_fields__]


def test_table_and_csv_are_as_in_the_golden_file(ganger, golden):
    words = ("periods", "-A", "-f", INCIDENT)
    golden("periods", ganger(*words).out + ganger(*words, "-o", "csv").out)


def test_json_csv_sql_and_python_have_the_same_rows(ganger):
    ganger("log", "import", KUEUE)
    with open_cluster("ganger.db") as cluster:
        in_python = cluster.periods().rows()
        jobs = {each["name"]: (each["queue"], each["exact_gpus"]) for each in cluster.report(by="job").rows()}
    assert in_store("SELECT * FROM job_periods") == []

    assert rows_of(ganger("periods", "-A", "-o", "json")) == in_python

    assert {each["name"]: (each["queue"], each["gpus"]) for each in in_python} == jobs
    assert any(each["queue"] for each in in_python)
    expected = [(each["name"], each["since"], each["seconds"], each["blockers"]) for each in in_python]
    in_csv = csv.DictReader(ganger("periods", "-A", "-o", "csv").out.splitlines())
    assert [
        (each["name"], each["since"], float(each["seconds"]), json.loads(each["blockers"])) for each in in_csv
    ] == expected
    in_sql = in_store("SELECT name, since, seconds, blockers FROM job_periods")
    assert sorted((*values, json.loads(blockers)) for *values, blockers in in_sql) == sorted(expected)
    assert in_store("SELECT position FROM job_periods_progress") == in_store("SELECT position FROM streams")


@pytest.mark.usefixtures("imported")
@pytest.mark.parametrize(
    ("words", "is_wanted"),
    [
        (["-A"], lambda _: True),
        (["-n", "research"], lambda row: row["namespace"] == "research"),
        (["llama-pretrain"], lambda row: row["name"] == "llama-pretrain"),
        (["-A", "--activity", "running"], lambda row: row["activity"] == "running"),
        (["-A", "--cause", "Scheduling.Resources"], lambda row: row["cause"] == "scheduling.resources"),
    ],
)
def test_stored_rows_give_the_answer_of_the_log(ganger, monkeypatch, words, is_wanted):
    computed = ganger("periods", *words, "-o", "json", "-f", INCIDENT)
    every = rows_of(ganger("periods", "-A", "-o", "json"))
    monkeypatch.delattr(entries, "periods_of_jobs")

    stored = ganger("periods", *words, "-o", "json")

    assert stored.out == computed.out
    assert rows_of(stored) == list(filter(is_wanted, every)) != []


@pytest.mark.usefixtures("imported")
@pytest.mark.parametrize("words", [["-n", "research"], ["llama-pretrain"], ["-A", "--since", "35"]])
def test_a_question_about_a_part_does_not_fill_the_table(ganger, words):
    assert rows_of(ganger("periods", *words, "-o", "json"))
    assert in_store("SELECT * FROM job_periods") == []


@pytest.mark.usefixtures("imported")
@pytest.mark.parametrize(
    "change",
    [
        "DELETE FROM job_periods",
        "UPDATE job_periods SET summary = 'edited'",
        "UPDATE job_periods SET blockers = 'no JSON'",
        "UPDATE job_periods_progress SET body = 'no mark'",
    ],
)
def test_the_command_mends_the_table(ganger, change):
    first, stored = ganger("periods", "-A"), in_store("SELECT * FROM job_periods ORDER BY id")
    in_store(change)

    assert ganger("periods", "-A") == first
    assert in_store("SELECT * FROM job_periods ORDER BY id") == stored


@pytest.mark.usefixtures("imported")
def test_a_restored_store_gets_the_same_rows(ganger):
    first = ganger("periods", "-A")
    assert ganger("db", "backup", "saved").code == 0
    assert ganger("--store", "restored.db", "db", "restore", "saved").code == 0
    assert ganger("--store", "restored.db", "periods", "-A") == first


def test_limit_keeps_the_first_rows_of_the_order(ganger):
    words = ("periods", "-A", "-o", "json", "-f", INCIDENT)
    every = rows_of(ganger(*words))

    newest = json.loads(ganger(*words, "--order", "newest", "--limit", "2").out)

    assert newest["items"] == [every[-1], every[-2]]
    assert newest["notes"][0] == f"These are 2 of {len(every)} periods: raise --limit."


def test_csv_keeps_a_uid_that_looks_like_a_formula_as_text(ganger):
    waiting = pod("p", gpu=8)
    waiting["metadata"]["uid"] = "=1+1"
    dump = json.dumps({"apiVersion": "v1", "kind": "List", "items": [node("n"), waiting]})

    (row,) = csv.DictReader(ganger("periods", "-f", "-", "-o", "csv", stdin=dump).out.splitlines())

    assert row["uid"] == "'=1+1"


@pytest.mark.usefixtures("imported")
def test_a_cause_that_no_wait_has_gets_a_note_with_the_causes(ganger):
    result = ganger("periods", "-A", "--cause", "resources")

    assert result.out == ""
    assert "The waits have other causes: scheduling.resources." in result.err
    assert "other causes" not in ganger("periods", "-A", "--cause", "scheduling.resources").err
    assert "other causes" not in ganger("periods", "notebook-amara", "--cause", "resources").err
