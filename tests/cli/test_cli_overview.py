"""`why` without a name, and `queue -n`."""

import json
import re
from pathlib import Path

import pytest
import yaml

from support.questions.asking import REPORTS, report

CLUSTERS = Path(__file__).parents[2] / "examples" / "clusters"


def _items(result):
    return json.loads(result.out)["items"]


def test_why_without_a_name_lists_jobs_that_have_not_started(ganger, memory_cluster):
    listed = ganger("why", "-o", "json")
    assert listed.code == 1
    assert {each["job"]["name"] for each in _items(listed)} == {"big", "few", "held"}
    for item in _items(listed):
        asked = f"{item['job']['kind']}/{item['job']['name']}"
        alone = json.loads(ganger("why", asked, "-o", "json", "--level", "0").out)
        assert all(item[each] == alone[each] for each in ("findings", "object", "outlook"))
    assert ganger("why", "-A").out.startswith("3 jobs have not started\n")
    empty = ganger("why", "-n", "team-a")
    assert empty.out.startswith("No job in namespace team-a is waiting to start.")
    assert (empty.code, empty.err) == (0, "found in namespace default: use -n or -A\n")
    assert ganger.out("why", "-A", "--at", "2") == "No job is waiting to start.\n"
    assert "either a name or -A" in ganger.error("why", "-A", "big")


@pytest.mark.slow(one_in=7)
@pytest.mark.parametrize("name", sorted(each.name for each in REPORTS.iterdir() if each.is_dir()))
def test_a_job_is_listed_if_it_has_not_started(ganger, folder, name):
    case = json.loads((REPORTS / name / "case.json").read_text())
    (folder / "cluster.json").write_text(
        json.dumps({"apiVersion": "v1", "kind": "List", "items": report(name)})
    )
    listed = ganger("why", "-A", "-f", "cluster.json", "-o", "json")
    asked = case["ask"][0].rpartition("/")[2]
    assert (asked in [each["job"]["name"] for each in _items(listed)]) == bool(case["exit"])
    assert listed.code == case["exit"]


def test_why_lists_jobs_in_a_table_without_truncating_names(ganger, folder):
    saved = json.dumps({"apiVersion": "v1", "kind": "List", "items": report("taint")})
    name = next(each["metadata"]["name"] for each in report("taint") if each["kind"] == "Job")
    (folder / "cluster.json").write_text(saved.replace(f'"{name}"', f'"{name}{"-long" * 11}"'))
    head, row = ganger("why", "-A", "-f", "cluster.json").out.splitlines()[2:]
    item = _items(ganger("why", "-A", "-f", "cluster.json", "-o", "json"))[0]
    assert head.split() == ["JOB", "AGE", "GPUS", "OUTLOOK", "STAGE", "CAUSE"]
    assert re.match(rf"job/\S+ +\d+[smhd]\w* +{item['exactGpus']} +stuck +scheduling +\w", row)
    assert item["exactGpus"] > 0
    assert row.split()[0].endswith("-long" * 11)


@pytest.mark.parametrize("asked", ["-A", "llm"])
def test_why_prints_the_same_data_as_yaml_and_json(ganger, asked):
    as_json, as_yaml = (
        ganger("why", asked, "-f", str(CLUSTERS / "native.json"), "-o", each).out for each in ("json", "yaml")
    )
    assert yaml.safe_load(as_yaml) == json.loads(as_json)


def test_why_answers_from_an_exported_log_as_from_the_store(ganger, memory_cluster):
    assert ganger("log", "export", "incident.jsonl.zst").code == 0
    asked = ganger("why", "podgroup/big", "-f", "incident.jsonl.zst", "--level", "0")
    assert (asked.code, asked.out) == (1, ganger("why", "podgroup/big", "--level", "0").out)
    assert "cannot be combined with other files" in ganger.error(
        "why", "-f", "incident.jsonl.zst", "-f", "incident.jsonl.zst"
    )


def test_history_story_lists_each_finding_only_once(ganger):
    story = ganger("history", "--story", "llm", "-f", str(CLUSTERS / "audit.jsonl")).out
    _, _, table = story.partition("WHAT HAPPENED")
    assert table.count("1 rejection") == 1
    assert " ".join(table.split()).count("it needs 3 nodes with 1 nvidia.com/gpu") == 1


def test_queue_filters_by_namespace_unless_all_are_requested(ganger, memory_cluster):
    whole = ganger.out("queue")
    assert "PodGroup/default/big" in ganger.out("queue", "-n", "default")
    assert ganger.out("queue", "-A", "-n", "team-a") == whole
    assert ganger("queue", "-n", "team-a") == (
        0,
        "",
        "Nothing is waiting in namespace team-a.\nfound in namespace default: use -n or -A\n",
    )
