"""`why` without a name, and `queue -n`."""

import json

import pytest

from support.questions.asking import REPORTS, report


def _items(result):
    return json.loads(result.out)["items"]


def test_why_without_a_name_lists_what_has_not_started(ganger, book):
    listed = ganger("why", "-o", "json")
    assert listed.code == 1
    assert {each["job"]["name"] for each in _items(listed)} == {"big", "few", "held"}
    for item in _items(listed):
        asked = f"{item['job']['kind']}/{item['job']['name']}"
        alone = json.loads(ganger("why", asked, "-o", "json", "--deadline", "0").out)
        assert [item[each] for each in ("findings", "object")] == [alone["findings"], alone["object"]]
    assert ganger("why", "-A").out.startswith("3 jobs have not started\n")
    assert ganger.out("why", "-n", "team-a").startswith("No job in namespace team-a waits to start.")
    assert ganger.out("why", "-A", "--at", "2") == "No job waits to start.\n"
    assert "either a name or -A" in ganger.error("why", "-A", "big")


@pytest.mark.sampled(every=7)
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


def test_the_queue_of_one_namespace(ganger, book):
    whole = ganger.out("queue")
    assert "PodGroup/default/big" in ganger.out("queue", "-n", "default")
    assert ganger.out("queue", "-A", "-n", "team-a") == whole
    assert ganger("queue", "-n", "team-a") == (0, "", "Nothing waits in namespace team-a.\n")
