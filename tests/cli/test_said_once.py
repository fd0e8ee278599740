"""Each answer has a cause once, and the list of all jobs has the same cause."""

import json

import pytest

from support.objects.build import composite, group, node, pod
from support.objects.job_objects import batch_job, owned
from support.paths import DATA

COPIES = DATA / "copies"


def saved(path, objects):
    path.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))
    return str(path)


def words_of(result):
    return " ".join(result.out.split())


@pytest.mark.parametrize("asked", ["job/tune", "-A"])
def test_lack_of_a_rack_is_said_once_although_two_stages_find_it(ganger, asked):
    said = words_of(ganger("why", asked, "-n", "asr", "-f", str(COPIES / "kueue-rack.json.gz")))
    assert said.count("in one rack, and the best rack, hr1, has only 1") == 1


def test_taint_that_closes_the_topology_of_kueue_is_said_once(ganger, tmp_path):
    job = batch_job("new", template={"spec": pod("new", gpu=8, restartPolicy="Never")["spec"]})
    job["metadata"] = {"name": "new", "namespace": "asr", "labels": {"kueue.x-k8s.io/queue-name": "main"}}
    files = "-f", saved(tmp_path / "job.json", [job]), "--from", str(COPIES / "kueue-rack.json.gz")
    assert words_of(ganger("whatif", *files)).count("have the taint") == 1


def test_whatif_does_not_repeat_its_headline(ganger):
    files = "-f", str(COPIES / "cause-twice-job.json"), "--from", str(COPIES / "cause-twice.json.gz")
    assert words_of(ganger("whatif", *files)).count("it needs 3 nodes") == 1


def test_whatif_answers_once_for_a_tree_with_more_jobs_than_searches(ganger, tmp_path):
    tree = [composite("top", 2)]
    for name in "ab":
        reference = {"workloadName": "job", "templateName": name}
        tree.append(group(name, 3, parentCompositePodGroupName="top", workloadRef=reference))
        tree += (pod(f"{name}-{number}", gpu=8, group=name) for number in range(3))
    change = saved(tmp_path / "change.json", [*tree, pod("alone")])
    cluster = saved(tmp_path / "cluster.json", [node(f"n{number}", gpu=8) for number in range(5)])
    said = words_of(ganger("whatif", "-f", change, "--from", cluster))
    assert "6 Pods of CompositePodGroup default/top would not start" in said
    assert said.count("needs 6 nodes") == said.count("Would help") == 1
    assert "reached its limit" not in said
    assert "Pod default/alone would start" in said


def test_first_member_of_a_submitted_gang_does_not_miss_the_later_members(ganger, tmp_path):
    change = saved(tmp_path / "change.json", [group("g", 2), pod("a", group="g"), pod("b", group="g")])
    said = words_of(ganger("whatif", "-f", change, "--from", saved(tmp_path / "pods.json", [pod("old")])))
    assert said.startswith("Cannot tell whether 2 Pods of PodGroup default/g would start: no Node was read")


@pytest.mark.parametrize("size", [1, 2])
def test_list_counts_daemon_sets_as_why_does_and_a_pipe_gets_the_whole_cause(ganger, tmp_path, size):
    metadata = {"name": "agent", "namespace": "default", "uid": "agent"}
    daemon_set = {"apiVersion": "apps/v1", "kind": "DaemonSet", "metadata": metadata}
    daemon = owned(pod("agent-0", cpu=6_000, nodeName="n0"), daemon_set) | {"status": {"phase": "Running"}}
    gang = [group("fit", size), *(pod(f"fit-{number}", cpu=60_000, group="fit") for number in range(size))]
    file = saved(tmp_path / "cluster.json", [node("n0", cpu=64), daemon, *gang])
    cause = json.loads(ganger("why", "podgroup/fit", "-f", file, "-o", "json").out)["findings"][0]["text"]
    assert "58" in cause
    assert cause in ganger("why", "-A", "-f", file).out
