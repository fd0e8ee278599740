"""A job that `whatif` deletes frees all capacity and quota that it uses."""

import json

import pytest

from support.commands.cli_world import Ganger
from support.objects.build import group
from support.objects.job_objects import NODE, pod
from support.questions.asking import named_case, report
from support.questions.creating import job, spec_of, thing


def _under_a_quota():
    old, quota = job(spec_of({"cpu": "1"}), 1, name="old"), {"requests.cpu": "1"}
    cap = thing("ResourceQuota", "cap", spec={"hard": quota}, status={"hard": quota, "used": quota})
    return [NODE, cap, old, pod("old-0", old), job(spec_of({"cpu": "1"}), 1)]


@pytest.fixture
def whatif(tmp_path, capsys, monkeypatch):
    def run(objects, *words):
        file = tmp_path / "cluster.json"
        file.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))
        return Ganger(capsys, monkeypatch)("whatif", "--from", str(file), *words)

    return run


@pytest.mark.parametrize(
    ("objects", "deleted"),
    [
        pytest.param(report("two-half-started"), "job/team-bh/rival", id="nodes"),
        pytest.param(named_case("own-queue-full"), "jobs/n02/old", id="quota of Kueue"),
        pytest.param(_under_a_quota(), "job/team/old", id="a ResourceQuota"),
    ],
)
def test_deleting_a_job_starts_the_job_waiting_for_its_nodes_or_quota(whatif, objects, deleted):
    jobs = json.loads(whatif(objects, "--delete", deleted, "-o", "json").out)["jobs"]
    started = [each["job"] for each in jobs if each["effect"] == "starts"]
    assert len(started) == 1, jobs
    assert any(name in started[0] for name in ("tune", "train"))


def test_deleting_a_namespace_stops_all_its_jobs(whatif):
    told = json.loads(whatif(report("two-half-started"), "--delete", "ns/team-bh", "-o", "json").out)
    assert {each["job"]: each["effect"] for each in told["jobs"]} == {
        f"Job/team-bh/{name}": "stops" for name in ("rival", "tune")
    }


def test_deleting_a_namespace_lists_each_job_of_a_shared_pod_group(whatif):
    jobs = [job(spec_of(), 1, name=name) for name in "ab"]
    pods = [pod(f"{each['metadata']['name']}-0", each) for each in jobs]
    for each in pods:
        each["spec"]["schedulingGroup"] = {"podGroupName": "both"}
    objects = [
        NODE,
        thing("Namespace", "team", namespace=""),
        group("both", 2, namespace="team"),
        *jobs,
        *pods,
    ]
    told = json.loads(whatif(objects, "--delete", "ns/team", "-o", "json").out)
    assert [(each["job"], each["effect"], each["entities"]) for each in told["jobs"]] == [
        (f"Job/team/{name}", "stops", ["PodGroup/team/both"]) for name in "ab"
    ]


def test_deleting_an_unknown_job_exits_2_and_suggests_similar_names(whatif):
    code, out, err = whatif(_under_a_quota(), "--delete", "job/olt", "-n", "team")
    assert (code, out) == (2, "")
    assert err.endswith("similar: job/old\n")


def test_a_job_that_gets_only_some_of_its_pods_starts_in_part(whatif):
    spec = spec_of({"cpu": "1"})
    old, new = job(spec, 1, name="old"), job(spec, 2)
    small = NODE | {"status": NODE["status"] | {"allocatable": {"cpu": "1", "pods": "9"}}}
    pods = [pod("old-0", old), pod("new-0", new), pod("new-1", new)]
    for each in pods:
        each["spec"] = each["spec"] | {"containers": spec["containers"]}
    for each in pods[1:]:
        each["spec"].pop("nodeName")
        each["status"] = {"phase": "Pending"}
    told = whatif([small, old, new, *pods], "--delete", "job/team/old").out
    assert "let some Pods of Job team/train start" in told
    assert "Still waiting" in told
