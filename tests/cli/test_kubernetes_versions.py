"""Clusters of Kubernetes 1.35 to 1.38. The dumps in `versions/` are synthetic, after k8s.io/api."""

import json
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path

import pytest
from msgspec.structs import replace

from ganger.domain.kube.kinds import NAMESPACE, NODE, POD, kind_of
from ganger.domain.state.snapshots.codec import decode_state, encode_state
from support.api_servers.changing_api_server import ChangingApiServer
from support.api_servers.scripted_api_server import write_kubeconfig
from support.commands.record_process import RecordProcess
from support.objects import build
from support.paths import DATA
from support.running.observed import added, observed

DUMPS = DATA / "kubernetes_versions"
LACKS_A_GPU = "needs 3 nodes with 1 nvidia.com/gpu, and there are only 2"
GANGS = [
    ("k135-below-minimum", "Gated", "2 of 3 members exist"),
    ("k135-lacks-gpus", "Unschedulable", LACKS_A_GPU),
    ("k136-priority", "Unschedulable", LACKS_A_GPU),
    ("k136-disruption-mode", "Unschedulable", LACKS_A_GPU),
    ("k138-five-levels", "Unschedulable", LACKS_A_GPU),
]


def read_dump(name):
    return json.loads((DUMPS / f"{name}.json").read_text())["items"]


def of_kind(objects, kind):
    return [each for each in objects if each["kind"] == kind]


def write_dump(objects):
    Path("dump.json").write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))
    return "dump.json"


def with_kubelets(objects, *versions):
    for node, version in zip(of_kind(objects, "Node"), versions, strict=False):
        node["status"]["nodeInfo"] = {"kubeletVersion": version}
    return objects


def why(ganger, *options):
    return json.loads(ganger("why", "train", "-o", "json", *options).out)


def rules_of(name, evidence):
    return {"kubernetes": f"1.{name[2:4]}", "cluster": f"1.{name[2:4]}", "evidence": evidence}


def assert_verdict(answer, verdict, text):
    assert answer["verdict"] == verdict
    assert text in "; ".join((*(each["text"] for each in answer["findings"]), answer["note"]))
    assert answer["agrees"] is (True if verdict == "Unschedulable" else None)


@contextmanager
def serving(name) -> Iterator[ChangingApiServer]:
    """An API server with a dump. As in a real one, the items of its lists name no kind and no version."""
    kinds = {}
    with ChangingApiServer().running() as server:
        server.version = {"gitVersion": f"v1.{name[2:4]}.1-eks-1a2b3c"}
        for each in read_dump(name):
            served = replace(kind_of(each), versions=(each.pop("apiVersion").rpartition("/")[2],))
            server.put(kinds.setdefault(each.pop("kind"), served), each)
        server.kinds = [NAMESPACE, *kinds.values()]
        yield server


@pytest.mark.parametrize(("name", "verdict", "text"), GANGS)
def test_why_explains_gangs_of_each_version_from_a_dump(ganger, name, verdict, text):
    answer = why(ganger, "-f", write_dump(read_dump(name)))
    assert_verdict(answer, verdict, text)
    assert answer["rules"] == rules_of(name, "apiVersions")


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize(("name", "verdict", "text"), GANGS)
def test_why_explains_gangs_of_each_version_from_an_api_server(ganger, folder, name, verdict, text):
    with serving(name) as server:
        told = ganger("why", "train", "-o", "json", "--kubeconfig", str(write_kubeconfig(folder, server.url)))
    assert_verdict(json.loads(told.out), verdict, text)
    assert json.loads(told.out)["rules"] == rules_of(name, "server")
    assert f"API server is 1.{name[2:4]}, ganger uses the rules of Kubernetes 1.{name[2:4]}.\n" in told.err


@pytest.mark.slow(ci_one_in=3)
@pytest.mark.parametrize(("name", "verdict", "text"), GANGS)
def test_why_explains_gangs_of_each_version_from_a_recording(ganger, folder, name, verdict, text):
    with serving(name) as server, closing(RecordProcess(server.url, "ganger.db", folder)) as recorder:
        server.has_watch_list = name == "k135-lacks-gpus"
        recorder.start("--keep", "all" if name == "k136-disruption-mode" else "scheduling")
        recorder.wait_for_note(f" kinds, {len(read_dump(name)) + 1} objects, ")
        assert recorder.stop() == 0
    answer = why(ganger)
    assert_verdict(answer, verdict, text)
    assert answer["rules"] == rules_of(name, "server")


@pytest.mark.slow(one_in=10)
@pytest.mark.parametrize("order", [list, reversed])
@pytest.mark.parametrize(("name", "verdict", "text"), GANGS)
def test_why_explains_gangs_of_each_version_applied_in_any_order(ganger, name, verdict, text, order):
    objects = [{**each, "status": {}} if each["kind"] == "Pod" else each for each in read_dump(name)]
    classes = of_kind(objects, "PriorityClass")
    file = write_dump([*classes, *order([each for each in objects if each not in classes])])
    assert ganger("apply", "-f", file).code == 0
    assert ganger("run", "--until-settled").code == 0

    answer = why(ganger)

    assert answer["verdict"] == verdict
    assert text in f"{answer['cause'] and answer['cause']['text']} {answer['note']}"
    assert "rules" not in answer
    assert ganger("replay").code == 0


def test_deleting_an_applied_workload_deletes_its_podgroups(ganger):
    ganger("apply", "-f", write_dump(read_dump("k135-below-minimum")))
    assert "train.workers" in ganger("get", "podgroups").out
    assert ganger("delete", "workload", "train").code == 0
    assert "train.workers" not in ganger("get", "podgroups").out


def test_why_of_a_workload_explains_its_gang(ganger):
    told = ganger("why", "workload/train", "-f", write_dump(read_dump("k135-lacks-gpus")))
    assert (told.code, LACKS_A_GPU in told.unwrapped) == (1, True)


@pytest.mark.parametrize("name", ["k135-lacks-gpus", "k136-priority", "k138-counter-value-from"])
def test_a_redacted_log_gives_the_same_answer(ganger, name):
    ganger("log", "import", write_dump(read_dump(name)))
    assert ganger("log", "export", "--redact", "redacted.jsonl").code == 0
    assert ganger("--cluster", "copy", "log", "import", "redacted.jsonl").code == 0
    pods = json.loads(ganger("--cluster", "copy", "get", "pods", "-A", "-o", "json").out)["items"]
    waiting = next(each["metadata"] for each in pods if "nodeName" not in each["spec"])
    asked = "why", f"pod/{waiting['name']}", "-n", waiting["namespace"], "-o", "json"

    answer, before = json.loads(ganger("--cluster", "copy", *asked).out), why(ganger)

    for field in ("verdict", "rules", "notJudged"):
        assert answer[field] == before[field]
    assert answer["findings"][0]["code"] == before["findings"][0]["code"]
    assert answer["agrees"] is before["agrees"]


def test_each_replica_of_a_group_is_a_gang(folder):
    objects = read_dump("k135-lacks-gpus")
    for pod, replica in zip(of_kind(objects, "Pod"), "aab", strict=False):
        pod["spec"]["workloadRef"]["podGroupReplicaKey"] = replica
    with observed(folder, added(*reversed(objects))) as cluster:
        state = cluster.state
        members = {key: state.members_of(key).created_count for key in state.groups}
    assert members == {"default/train.workers.a": 2, "default/train.workers.b": 1}


@pytest.mark.parametrize("kind", ["Pod", "Workload"])
def test_observed_gang_is_deleted_with_its_pods_or_its_workload(ganger, folder, kind):
    objects = read_dump("k135-lacks-gpus")
    lines = [{"type": "ADDED", "object": each} for each in objects]
    lines += [{"type": "DELETED", "object": each} for each in of_kind(objects, kind)]
    (folder / "watch.jsonl").write_text("\n".join(map(json.dumps, lines)))
    assert ganger("log", "import", "watch.jsonl").code == 0
    assert "train.workers" not in ganger("get", "podgroups").out
    assert "PodGroupDeleted" in ganger("history", "podgroup/train.workers", "-o", "json").out


@pytest.mark.parametrize("order", [list, reversed])
def test_a_group_without_a_priority_has_that_of_its_pods(folder, order):
    with observed(folder, added(*order(read_dump("k136-priority")))) as cluster:
        group = cluster.state.groups["default/train"]
        assert group.priority == 1000
        assert decode_state(encode_state(cluster.state)).groups[group.key] == group


@pytest.mark.parametrize(("mode", "whole"), [("Pod", False), ("PodGroup", True)])
def test_1_36_disruption_mode_podgroup_disrupts_the_whole_group(folder, mode, whole):
    objects = read_dump("k136-disruption-mode")
    of_kind(objects, "PodGroup")[0]["spec"]["disruptionMode"] = mode
    with observed(folder, added(*objects)) as cluster:
        assert cluster.state.groups["default/train"].disrupted_whole is whole


def test_why_does_not_suggest_lowering_min_count_of_an_alpha_podgroup(ganger):
    answer = why(ganger, "-f", write_dump(read_dump("k136-disruption-mode")))
    assert [each["change"] for each in answer["wouldHelp"]] == ["add a node like n1"]


@pytest.mark.parametrize("name", ["k138-composite", "k138-swap-and-pids", "k135-toleration-gt"])
def test_apply_accepts_fields_of_other_versions_without_warning(ganger, name):
    told = ganger("apply", "-f", write_dump(read_dump(name)))
    assert (told.code, "unknown field" in told.err) == (0, False)


def test_swap_and_pids_resources_do_not_block_scheduling(ganger):
    ganger("apply", "-f", write_dump(read_dump("k138-swap-and-pids")))
    ganger("run", "--until-settled")
    assert why(ganger)["verdict"] == "Scheduled"


def test_why_cannot_tell_if_a_resource_slice_is_not_understood(ganger):
    answer = why(ganger, "-f", write_dump(read_dump("k138-counter-value-from")))
    assert answer["agrees"] is None
    (doubt,) = (each["text"] for each in answer["findings"] if each["code"] == "scheduling.notJudged")
    assert "cannot confirm" in doubt
    assert doubt.endswith("ganger does not understand ResourceSlice b")


@pytest.mark.parametrize(("own", "free"), [({}, "0.9"), ({"cpu": "5"}, "2.9")])
def test_node_cpu_used_by_dra_devices_is_counted_only_once(ganger, own, free):
    objects = read_dump("k138-extra-resources")
    other = of_kind(objects, "Pod")[0]
    other["spec"]["resources"] = {"requests": own}
    other["status"]["extraNodeAllocatableResources"].insert(
        0, {"containerName": "c", "requests": {"cpu": "2"}}
    )
    assert_verdict(
        why(ganger, "-f", write_dump(objects)),
        "Unschedulable",
        f"it needs a node with 4 cpu free, and no eligible node will have more than {free};",
    )


@pytest.mark.parametrize(
    ("kubelets", "finding"),
    [
        ((), "2 Pods fit"),
        (("v1.37.2", "v1.38.0"), "its nodes have no value for the label rack"),
        (("v1.37.2",), "2 Pods fit"),
    ],
)
def test_empty_label_value_is_no_topology_domain_from_1_38_on(ganger, kubelets, finding):
    file = write_dump(with_kubelets(read_dump("k138-empty-topology"), *kubelets))
    assert finding in why(ganger, "-f", file)["findings"][0]["text"]


@pytest.mark.parametrize(
    ("operator", "taint", "fits"),
    [
        ("Gt", "950", True),
        ("Gt", "1000", True),
        ("Gt", "900", False),
        ("Lt", "95", True),
        ("Lt", "950", False),
        ("Gt", "0950", False),
        ("Gt", "high", False),
    ],
)
def test_gt_and_lt_tolerations_compare_taint_values_as_numbers(ganger, operator, taint, fits):
    objects = read_dump("k135-toleration-gt")
    objects[0]["spec"]["taints"][0]["value"] = taint
    objects[1]["spec"]["tolerations"][0]["operator"] = operator
    assert why(ganger, "-f", write_dump(objects))["findings"][0]["text"].endswith("1 Pod fits on n1") is fits


@pytest.mark.parametrize(
    ("name", "kubelets", "words"),
    [
        ("k135-toleration-gt", (), "1.37 (the version is not known)"),
        ("k135-toleration-gt", ("v1.30.3+k3s1",), "1.35 (the newest kubelet is 1.30)"),
        ("k135-toleration-gt", ("v1.41.0",), "1.38 (the newest kubelet is 1.41)"),
        ("k136-priority", ("v1.34.1", "v1.35.0"), "1.36 (the groups use the API of 1.36)"),
        ("k138-empty-topology", ("v1.36.4",), "1.37 (the groups use the API of 1.37)"),
    ],
)
def test_stderr_note_says_which_versions_rules_apply_and_why(ganger, name, kubelets, words):
    told = ganger("get", "nodes", "-f", write_dump(with_kubelets(read_dump(name), *kubelets)))
    version, _, evidence = words.removesuffix(")").partition(" (")
    assert f"Because {evidence}, ganger uses the rules of Kubernetes {version}" in told.err.splitlines()[0]


@pytest.mark.slow
def test_recording_switches_rules_after_a_kubernetes_upgrade(ganger, folder):
    with serving("k138-empty-topology") as server:
        for version, finding in (("v1.37.2", "2 Pods fit"), ("v1.38.0", "its nodes have no value")):
            server.version = {"gitVersion": version}
            with closing(RecordProcess(server.url, "ganger.db", folder)) as recorder:
                recorder.start()
                recorder.wait_for_note(" kinds, 7 objects, ")
                assert recorder.stop() == 0
            assert finding in why(ganger)["findings"][0]["text"]
    assert ganger("log", "verify").code == 0


def test_why_notes_that_a_running_cluster_has_no_nodes(ganger, folder):
    with ChangingApiServer().running() as server:
        server.kinds = [NAMESPACE, NODE, POD]
        server.put(POD, build.pod("a"))
        told = ganger("why", "a", "--kubeconfig", str(write_kubeconfig(folder, server.url)))
    assert "the cluster has no Nodes\n" in told.err
