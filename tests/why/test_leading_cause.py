"""The cause that leads is the one whose removal would start the job."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from ganger.domain.kube.wording import plural
from ganger.testing.manifests import group, node, pod
from ganger.testing.memory_cluster import MemoryCluster
from ganger.testing.memory_log import MemoryLog
from support.questions.analysis import analysis_of
from support.questions.asking import answer, codes, named_case, report

TAINT = {"key": "reserved", "effect": "NoSchedule"}
POOL = {"pool": "a"}
TRAITS = ("resources", "cordons", "taints", "affinity")


def cluster(*nodes):
    """For each of `nodes` one with 8 GPUs, and with what it names in the way. `small` has no GPUs."""
    for number, traits in enumerate(nodes):
        yield node(
            f"n{number}",
            gpu=None if "small" in traits else 8,
            labels={} if "affinity" in traits else POOL,
            taints=[TAINT] if "taints" in traits else [],
            unschedulable="cordons" in traits,
        )
        if "resources" in traits and "small" not in traits:
            yield pod(f"old-{number}", gpu=8, node=f"n{number}")


def job(size):
    if size == 1:
        return [pod("train", gpu=8, nodeSelector=POOL)]
    members = (pod(f"train-{number}", gpu=8, nodeSelector=POOL, group="train") for number in range(size))
    return [group("train", size), *members]


def leading(nodes, size):
    log = MemoryLog(*cluster(*nodes), *job(size)).decide()
    return analysis_of(log, f"{'Pod' if size == 1 else 'PodGroup'}/default/train").cause.kind


def starts(nodes, size):
    state = MemoryCluster(*cluster(*nodes), *job(size)).settle().state
    return all(each.node for each in state.pods.values())


@pytest.mark.parametrize(
    ("nodes", "size", "cause"),
    [
        pytest.param(["small", "small", "small", "taints"], 1, "taints", id="free GPUs behind a taint"),
        pytest.param(["resources", "affinity", "affinity", "affinity"], 1, "resources", id="a full pool"),
        pytest.param(["resources", "taints", "taints"], 1, "resources", id="its own nodes become free"),
        pytest.param(["small", "small", "affinity"], 1, "affinity", id="a pool without GPUs"),
        pytest.param(["cordons", "affinity", "affinity"], 1, "cordons", id="a cordoned pool"),
        pytest.param(["taints resources", "affinity"], 1, "taints", id="a full pool behind a taint"),
        pytest.param(["affinity taints", "affinity taints", "affinity small"], 1, "affinity", id="no pool"),
        pytest.param(["", "", "cordons"], 3, "cordons", id="the last node of a gang is cordoned"),
        pytest.param(["", "", "cordons"], 4, "resources", id="that node would not be enough"),
        pytest.param(["", "resources", "taints", "taints"], 3, "taints", id="free nodes would not be enough"),
    ],
)
def test_expected_cause_leads_when_nodes_fail_for_different_reasons(nodes, size, cause):
    assert leading(nodes, size) == cause


@given(st.lists(st.sets(st.sampled_from((*TRAITS, "small")), max_size=2), min_size=1, max_size=6), st.data())
def test_leading_cause_is_one_whose_removal_starts_the_job(nodes, data):
    """Except for a selector that selects a node which is large enough: its user wants that node."""
    size = sum(not each for each in nodes) + data.draw(st.integers(1, 2))
    enough = {cause for cause in TRAITS if starts([each - {cause} for each in nodes], size)}
    if any(each.isdisjoint({"affinity", "small"}) for each in nodes):
        enough.discard("affinity")
    assert leading(nodes, size) in (enough or TRAITS)


def stuck_code(nodes, size, load=(), restart="Never"):
    """The code of the gang if it is stuck, while the nodes with the numbers in `load` have further Pods."""
    busy = (pod(f"load-{each}", gpu=8, node=f"n{each}", restartPolicy=restart) for each in load)
    told = answer([*cluster(*nodes), *busy, *job(size)], "PodGroup/default/train")
    assert told.outlook == "stuck"
    return told.findings[0].code


@pytest.mark.parametrize(
    ("nodes", "size", "code"),
    [
        pytest.param(["", "cordons", "cordons"], 3, "cordons", id="the rest of its pool is cordoned"),
        pytest.param(["", "taints", "cordons"], 2, "cordons", id="a cordon passes sooner than a taint"),
        pytest.param(["", "taints", "taints", "cordons"], 3, "taints", id="one uncordon is not enough"),
        pytest.param(["", "cordons", "affinity"], 3, "resources", id="its pool is too small"),
        pytest.param(["small", "affinity", "affinity"], 2, "affinity", id="its pool has no GPUs"),
    ],
)
@pytest.mark.parametrize("restart", ["Never", "Always"])
def test_code_of_a_job_that_exceeds_empty_nodes_is_the_same_under_any_load(nodes, size, code, restart):
    large = [number for number, traits in enumerate(nodes) if traits != "small"]
    loads = [(), large, *([each] for each in large)]
    assert {stuck_code(nodes, size, load, restart) for load in loads} == {f"scheduling.{code}"}


@pytest.mark.parametrize("load", [(), [0], [1], [0, 1]])
def test_code_of_a_job_whose_port_a_service_has_does_not_depend_on_jobs_that_end(load):
    service, (gang, *members) = pod("service", node="n0"), job(2)
    for each in (service, *members):
        each["spec"]["containers"][0]["ports"] = [{"containerPort": 80, "hostPort": 80}]
    busy = (pod(f"load-{each}", gpu=8, node=f"n{each}", restartPolicy="Never") for each in load)
    told = answer([*cluster("", ""), service, *busy, gang, *members], "PodGroup/default/train")
    assert (told.outlook, told.findings[0].code) == ("stuck", "scheduling.ports")


def test_taint_is_leading_cause_if_free_gpus_are_on_tainted_nodes():
    told = answer(report("taint"), "Job/team-bi/tune")
    assert codes(told)[0] == ("scheduling.taints", "blocks")
    summary, without_gpus = told.findings[0].clauses
    assert "gpu-a, gpu-b have the taint reserved:NoSchedule" in summary
    assert without_gpus.startswith("cpu-a, cpu-b, cpu-c have no nvidia.com/gpu")


def test_first_remedy_for_full_pool_does_not_drop_node_selector():
    told = answer([*cluster("resources", "affinity", "affinity"), *job(1)], "Pod/default/train", forks=50)
    assert codes(told)[0] == ("scheduling.resources", "blocks")
    assert told.would_help[0].kind != "dropConstraint"


def test_gpus_excluded_by_pod_affinity_count_only_as_free_elsewhere():
    [shape] = answer(report("pod-affinity"), "Job/team-ee/tune").shapes
    gpus = shape.resources[0]
    assert (gpus.free_on_best_node, gpus.free_in_cluster, gpus.free_elsewhere) == ("0", "0", "16")


def test_the_flavor_that_has_set_a_selector_is_named():
    told = answer(named_case("admitted-to-flavor-without-nodes"), "Job/n33/train")
    assert (
        "Kueue has admitted it to flavor n33-h100, which sets the selector pool=n33-h100"
        in told.findings[0].text
    )


def test_an_admitted_workload_is_not_gated():
    told = answer(named_case("greedy-pod-sets"), "PodGroup/n29/train")
    assert (told.verdict, told.note) == ("Pending", "its Workload is admitted; it has no Pods")


def test_too_small_rack_gets_exactly_one_add_node_remedy():
    told = answer(named_case("topology-rack-too-small"), "Job/n32/train", forks=200)
    assert [each.proved for each in told.would_help if each.kind.startswith("addNode")] == [True]


def test_plural_handles_words_that_end_in_s():
    assert list(map(plural, ("Endpoints", "DeviceClass", "status"))) == [
        "Endpoints",
        "DeviceClasses",
        "statuses",
    ]
