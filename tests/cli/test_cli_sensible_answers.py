"""An answer of `why` can be forwarded unread: its cause, figures and first remedy are right."""

import json
import re
from pathlib import Path

import pytest

from ganger.domain.kube.kinds import Kind
from ganger.interpreting.workloads.read_scope import ASK_A_SERVER, describe_forbidden_kinds
from support.objects.busy_clusters import BusyCluster
from support.paths import DATA

FOLDER = DATA / "sensible_answers"
CASES = json.loads((FOLDER / "cases.json").read_text())


@pytest.mark.slow(one_in=5, ci_one_in=5)
@pytest.mark.parametrize("name", CASES)
def test_answer_has_the_right_cause_and_remedy(ganger, name):
    case = CASES[name]
    path = FOLDER / case.get("file", f"{name}.json.gz")
    code, out, _ = ganger("why", *case["ask"].split(), "-f", str(path), "--deadline", "60")
    assert code == 1
    assert [each for each in case["must"] if not re.search(each, out)] == [], out
    assert [each for each in case["must_not"] if re.search(each, out)] == [], out


def test_a_reader_who_may_not_list_jobs_is_not_sent_to_their_controller(ganger):
    cluster = BusyCluster(1, waiting=3, kueue=False, gangs=False)
    job = next(each for each in cluster.waiting if not cluster.progress[each.subject].nodes)
    items = [each for each in cluster.objects if each["kind"] != "Job"]
    for pod in cluster.of_kind("Pod"):  # ganger cannot tell why the Pods of this gang wait
        pod["metadata"]["annotations"] = {"scheduling.k8s.io/group-name": "unread"}
        pod["spec"]["schedulerName"] = "volcano"
    jobs = Kind(name="Job", group="batch", versions=(), plural="jobs")
    facts = {"time": "2026-01-02T00:00:00Z", "lacks": list(describe_forbidden_kinds({jobs: None}, ()))}
    Path("own.json").write_text(json.dumps({"kind": "List", "items": items, "ganger": facts}))
    out = ganger("why", f"job/{job.name}", "-n", job.team, "-f", "own.json").out
    assert "its Pod was rejected by volcano" in out
    assert "Would help   request less of the insufficient resource, or ask your administrator" in out
    assert ASK_A_SERVER in out.partition("Would help")[2]
    assert "kube-controller-manager" not in out
