"""A remedy knows what else happened to a node. The job needs three whole nodes of its pool."""

from copy import deepcopy
from functools import partial
from itertools import product

import pytest

from ganger.testing.manifests import GPU
from support.questions.watched_pool import POOL, answer_after, node

SLICE = "nvidia.com/mig-1g.10gb"
SOFT_TAINT = {"key": "kops.k8s.io/scheduled-for-update", "effect": "PreferNoSchedule"}


@pytest.fixture
def ask(tmp_path):
    return partial(answer_after, tmp_path)


def reporting(manifest, *, cordoned=False, **conditions):
    manifest["status"]["conditions"] = [
        {"type": name, "status": status} for name, status in conditions.items()
    ]
    if cordoned:
        manifest["spec"]["unschedulable"] = True
    return manifest


def offering(manifest, allocatable, capacity):
    status = manifest["status"]
    status |= {"allocatable": status["allocatable"] | allocatable, "capacity": status["capacity"] | capacity}
    return manifest


def commands_of(answer):
    return [command for each in answer.would_help for command in each.commands or ()]


@pytest.mark.parametrize(("sick", "is_last"), list(product(["n2", "n3"], [False, True])))
@pytest.mark.parametrize("fault", [{"GpuUnhealthy": "True"}, {"AcceleratedHardwareReady": "False"}])
def test_the_healthy_spare_comes_first_in_any_order_of_names_and_cordons(ask, sick, is_last, fault):
    (spare,) = {"n2", "n3"} - {sick}
    cordons = [reporting(node(sick), cordoned=True, **fault), reporting(node(spare), cordoned=True)]
    answer = ask(*POOL, node("n3"), *(reversed(cordons) if is_last else cordons))
    assert answer.would_help[0].commands == (f"kubectl uncordon {spare}",)
    assert f"kubectl uncordon {sick}" not in commands_of(answer)


def test_without_a_spare_the_sick_node_is_to_be_repaired_first(ask):
    answer = ask(*POOL, reporting(node("n2"), cordoned=True, GpuUnhealthy="True"))
    assert answer.changes[0].circumstances == ("n2 has the condition GpuUnhealthy=True",)
    assert answer.would_help[0].change.startswith(
        "repair node n2, which has GpuUnhealthy=True, and then uncordon"
    )
    assert "kubectl uncordon n2" not in commands_of(answer)


def test_the_conditions_of_the_working_nodes_are_no_faults(ask):
    usual = {"SysctlChanged": "True", "KernelReady": "True", "KernelDeadlock": "False"}
    nodes = [reporting(node(f"n{index}"), **usual) for index in range(3)]
    answer = ask(*nodes, reporting(node("n2"), cordoned=True, **usual))
    assert answer.changes[0].circumstances == ()
    assert answer.would_help[0].commands == ("kubectl uncordon n2",)


@pytest.mark.parametrize(
    ("neighbour", "is_shown"),
    [
        pytest.param(node("n2", contract="2027"), False, id="label that nothing selects"),
        pytest.param(
            node("n2") | {"spec": {"taints": [SOFT_TAINT]}}, False, id="taint that keeps nothing off"
        ),
        pytest.param(offering(node("n2"), {"example.com/fpga": "1"}, {}), False, id="resource of other jobs"),
        pytest.param(offering(node("n2"), {GPU: "16"}, {}), True, id="resource that the job requests"),
    ],
)
def test_another_change_of_the_node_is_shown_only_if_it_bears_on_the_job(ask, neighbour, is_shown):
    answer = ask(*POOL, neighbour, reporting(deepcopy(neighbour), cordoned=True))
    assert bool(answer.changes[0].circumstances) == is_shown


def test_the_taint_of_a_sick_node_is_not_to_be_tolerated_or_just_removed(ask):
    answer = ask(*POOL, reporting(node("n2", taint="example.com/hold"), GpuUnhealthy="True"))
    assert "tolerate" not in [each.kind for each in answer.would_help]
    assert not any("taint" in each for each in commands_of(answer))


@pytest.mark.parametrize("capacity", ["0", "8"])
def test_a_node_that_offers_other_devices_needs_no_repair(ask, capacity):
    setting = {"nvidia.com/mig.config": "all-1g.10gb"}
    split = offering(node("n2", **setting), {GPU: "0", SLICE: "56"}, {GPU: capacity, SLICE: "56"})
    answer = ask(*POOL, node("n2", **setting), offering(node("n2", **setting), {GPU: "0"}, {}), split)
    assert "nvidia.com/mig.config=all-1g.10gb" in answer.changes[0].circumstances[0]
    assert answer.would_help[0].change.startswith(
        f"configure node n2 to offer 8 {GPU} again, in place of {SLICE}"
    )
    assert not any("repair" in each.change for each in answer.would_help)


def test_a_node_that_only_lost_its_devices_needs_a_repair(ask):
    assert ask(*POOL, offering(node("n2"), {GPU: "0"}, {})).would_help[0].change.startswith("repair")
