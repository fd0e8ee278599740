"""`ganger quota` on a file, a store and a server."""

import json
from pathlib import Path

from support.commands.serving import serving

EXAMPLE = Path(__file__).resolve().parents[2] / "examples" / "clusters" / "kueue-lent.json"


def test_quota_prints_the_same_tree_from_file_store_and_server(ganger, folder):
    printed = ganger("quota", "-f", str(EXAMPLE)).out
    assert "Job research/old" in printed
    assert ganger("log", "import", str(EXAMPLE)).code == 0
    assert ganger("quota").out == printed
    assert json.loads(ganger("quota", "--at", "1", "-o", "json").out)["queues"] == []
    with serving(folder, "--no-worker") as server:
        assert ganger("quota", "--server", server.url).out == printed
        assert "team-a" not in ganger("quota", "team-b", "--server", server.url).out
    assert 'queue or cohort "team-c" not found' in ganger.error("quota", "team-c")


def test_quota_names_effective_quotas_as_not_read(ganger, folder):
    listed = json.loads(EXAMPLE.read_text())
    queue = next(each for each in listed["items"] if each["kind"] == "ClusterQueue")
    queue["status"]["effectiveQuotas"] = {"resourceGroups": []}
    (folder / "dump.json").write_text(json.dumps(listed))
    run = ganger("quota", "-f", str(folder / "dump.json"))
    assert "team-a has status.effectiveQuotas, which were not read" in " ".join((run.out + run.err).split())


def test_quota_truncates_the_job_list_unless_one_queue_is_named(ganger, folder):
    listed = json.loads(EXAMPLE.read_text())
    waiting = next(each for each in listed["items"] if each["metadata"]["name"].startswith("job-train"))
    for number in range(7):
        metadata = {"name": f"more-{number}", "namespace": "research", "uid": str(number)}
        listed["items"].append({**waiting, "metadata": metadata})
    (folder / "many.json").write_text(json.dumps(listed))
    assert "and 3 more" in ganger("quota", "-f", "many.json").out
    assert ganger("quota", "team-a", "-f", "many.json").out.count(" waiting  ") == 8
