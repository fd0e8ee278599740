"""A taint may mark a fault: the cause names it, and the remedy is a repair, never a toleration."""

import pytest

from ganger.counterfactuals.search_budget import SearchBudget
from ganger.domain.kube.phrase import Ref
from ganger.why.question import why_job
from support.objects.build import composite, group, node, pod
from support.objects.gpu_cluster import GpuCluster, job, nodes
from support.objects.trees import group_with_pods, topology_constraint
from support.questions.asking import answer, in_log, named_case

XID = {"key": "example.com/gpu-xid", "value": "79", "effect": "NoSchedule"}
POOL = {"key": "dedicated", "value": "inference", "effect": "NoSchedule"}
NOT_READY = {"key": "node.kubernetes.io/not-ready", "effect": "NoSchedule"}
LEAVING = {"key": "cloud.google.com/impending-node-termination", "effect": "NoSchedule"}
BAD = "n32-h100-2"
UNTAINT, UNCORDON = f"kubectl taint node {BAD} example.com/gpu-xid:NoSchedule-", f"kubectl uncordon {BAD}"


def native():
    racks = [node(f"n32-h100-{n}", gpu=8, labels={"rack": f"n32-rack{n // 2}"}) for n in range(4)]
    pods = [pod(f"train-{n}", gpu=8, group="train") for n in range(3)]
    return [*racks, group("train", 3, **topology_constraint("rack")), *pods], "PodGroup/default/train"


def under_kueue():
    return named_case("topology-rack-too-small"), "Job/n32/train"


def ask_why(make, spec, *more, rack="n32-rack0"):
    """The job needs three nodes in one rack. The node `BAD` gets `spec`, and moves to `rack`."""
    objects, subject = make()
    bad = next(each for each in objects if each["metadata"]["name"] == BAD)
    bad["spec"], bad["metadata"]["labels"]["rack"] = spec, rack
    return answer([*objects, *more], subject, forks=60)


def kinds(told):
    return [kind for each in told.would_help for kind in each.kind.split("+")]


@pytest.mark.parametrize("make", [native, under_kueue])
class TestRack:
    @pytest.mark.slow(one_in=4)
    @pytest.mark.parametrize(
        ("spec", "words", "commands"),
        [
            ({"taints": [XID]}, "has the taint example.com/gpu-xid=79:NoSchedule", [UNTAINT]),
            ({"unschedulable": True}, "is cordoned", [UNCORDON]),
            ({"taints": [XID], "unschedulable": True}, "has the taint", [UNTAINT, UNCORDON]),
            ({"taints": [NOT_READY]}, "is not ready", []),
        ],
    )
    def test_faulty_or_cordoned_node_is_named_and_first_remedy_reopens_it(self, make, spec, words, commands):
        told = ask_why(make, spec)
        rack = (
            "the best rack, n32-rack0, has only 2 that it can use"
            if make is native
            else f"in rack n32-rack0, {BAD}"
        )
        assert rack in told.findings[0].text
        assert f"{BAD} {words}" in told.findings[0].text
        first = told.would_help[0]
        assert (BAD in first.change, first.proved, list(first.commands)) == (True, True, commands)
        assert "tolerate" not in kinds(told)
        assert not any("which tolerations" in each.text for each in told.findings)

    @pytest.mark.slow(one_in=2)
    @pytest.mark.parametrize("taints", [[POOL], [POOL, XID], [LEAVING]])
    def test_non_fault_taint_is_named_but_no_remedy_removes_it(self, make, taints):
        told = ask_why(make, {"taints": taints})
        assert taints[0]["key"] in told.findings[0].text
        assert "untaint" not in kinds(told)

    @pytest.mark.slow(one_in=2)
    def test_the_taint_is_named_while_the_rack_is_busy(self, make):
        told = ask_why(make, {"taints": [XID]}, pod("other", gpu=8, node=BAD))
        assert XID["key"] in told.findings[0].text

    @pytest.mark.slow(one_in=2)
    def test_the_taint_is_no_cause_in_a_rack_that_is_too_small(self, make):
        assert XID["key"] not in ask_why(make, {"taints": [XID]}, rack="n32-rack1").findings[0].text


@pytest.mark.parametrize("policy", ["gpu", "kube-scheduler"])
def test_one_repair_is_enough_where_each_of_many_racks_has_faults(policy, log):
    every = nodes(120, per_rack=4)
    for each in every[1::2][:-1]:
        each["spec"]["taints"] = [XID]
    memory = GpuCluster(*every, policy=policy).submit(
        job("train", 8, 4, of_group=topology_constraint("rack"))
    )
    told = why_job(
        in_log(memory, log), Ref.parse("PodGroup/default/train"), now=memory.now, budget=SearchBudget(12)
    )
    assert (told.findings[0].shortage.needed, told.findings[0].shortage.room) == (4, 3)
    assert "rack, r29," in told.findings[0].summary
    assert "n117 has the taint" in told.findings[0].summary
    assert told.would_help[0].change.startswith("repair node n117, then remove the taint")


def test_the_taint_is_named_for_a_tree_of_groups():
    rack = [node("a", labels={"rack": "r"}), node("b", labels={"rack": "r"}, taints=[XID])]
    tree = [
        composite("top", 2, **topology_constraint("rack")),
        *group_with_pods("x", 1, [8], parent="top"),
        *group_with_pods("y", 1, [8], parent="top"),
    ]
    assert "b has the taint" in answer([*rack, *tree], "CompositePodGroup/default/top").findings[0].text


@pytest.mark.parametrize(("taint", "expected"), [(XID, ["untaint", "addNodes"]), (LEAVING, ["addNodes"])])
def test_add_nodes_remedy_does_not_copy_fault_taint_of_model_node(taint, expected):
    told = answer([node("n", gpu=1, taints=[taint]), pod("p", gpu=1)], "Pod/default/p", forks=40)
    assert kinds(told) == expected
    assert told.would_help[-1].change == "add a node like n"


def test_a_toleration_for_a_bare_pod_ranks_below_a_new_node():
    both = [node("a", gpu=1), node("b", gpu=1, taints=[POOL])]
    told = answer([*both, pod("other", gpu=1, node="a"), pod("p", gpu=1)], "Pod/default/p", forks=40)
    assert kinds(told)[:2] == ["addNodes", "tolerate"]


def test_no_toleration_is_offered_for_fault_taint_of_kueue_flavor():
    objects = named_case("flavor-taint")
    for spec in (each.get("spec") or {} for each in objects):
        spec.update({field: [XID] for field in ("taints", "nodeTaints") if field in spec})
    assert "tolerate" not in kinds(answer(objects, "Job/n16/train", forks=40))


@pytest.mark.parametrize("spec", [{"taints": [XID]}, {"unschedulable": True}])
def test_remedy_reopens_only_the_node_in_the_pool_of_the_job(spec):
    objects = []
    for pool in "abcdefgh":
        closed, waiting = node(pool, gpu=8, labels={"pool": pool}), pod(pool, gpu=8)
        waiting["spec"]["nodeSelector"] = {"pool": pool}
        objects += [closed | {"spec": spec}, waiting]
    first = answer(objects, "Pod/default/g", forks=60).would_help[0]
    assert (first.proved, len(first.commands)) == (True, 1)
    assert " node g" in first.change


@pytest.mark.parametrize("other", [POOL | {"effect": "NoExecute"}, POOL | {"key": "spot"}])
def test_one_toleration_remedy_covers_all_taints_of_a_node(other):
    told = answer([node("n", gpu=1, taints=[POOL, other]), pod("p", gpu=1)], "Pod/default/p", forks=40)
    (found,) = (each for each in told.would_help if each.kind == "tolerate")
    assert (found.proved, "".join(found.commands).count('"key"')) == (True, 2)
