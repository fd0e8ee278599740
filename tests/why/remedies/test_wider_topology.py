"""A wider topology level is offered before none."""

import gzip
import json

import pytest

from support.objects.build import composite, group, node, pod
from support.paths import DATA
from support.questions.asking import answer
from support.questions.said_once import said_once_cluster

GANGS = DATA / "saved_clusters" / "gangs"
FOLD = "Job/genomics/fold"
TRAIN = "PodGroup/default/train"
RACK, ZONE = "example.com/rack", "topology.kubernetes.io/zone"
IN_RACK = {"schedulingConstraints": {"topology": [{"key": RACK}]}}


def helps(objects, subject=TRAIN):
    return answer(objects, subject, forks=300).would_help


def offered_levels(objects, subject=TRAIN):
    remedies = helps(objects, subject)
    return [
        each.after for each in remedies if each.kind == "widenTopology" and (each.proved or each.then_waits)
    ]


def gang_in_racks(size, labels):
    """Return 8 nodes in racks of 2, and a gang that needs `size` of them. `labels` has a letter per node."""
    objects = [group("train", size, **IN_RACK), *(pod(f"t{n}", gpu=8, group="train") for n in range(size))]
    for at in range(8):
        own = {key: values[at] for key, values in labels.items() if values[at] != "-"}
        objects.append(node(f"n{at}", gpu=8, labels={RACK: f"r{at // 2}", **own}))
    return objects


def topology(api, *levels):
    spec = {"levels": [{"nodeLabel": each} for each in levels]}
    return {"apiVersion": api, "kind": "Topology", "metadata": {"name": "hall"}, "spec": spec}


def test_a_zone_comes_first_and_no_constraint_is_a_detail():
    first, *others = helps(said_once_cluster("widen-the-topology"), FOLD)

    assert first.change == (
        f"recreate PodGroup genomics/fold and its Pods with the topology constraint {ZONE} instead of {RACK}"
    )
    assert (first.proved, first.level, first.before, first.after) == (True, 1, RACK, ZONE)
    assert [each.level for each in others if each.kind == "dropConstraint"] == [2]


@pytest.mark.parametrize(
    ("size", "labels", "expected"),
    [
        pytest.param(3, {ZONE: "aaaaaaaa", "block": "aaaabbbb"}, ["block"], id="the narrowest"),
        pytest.param(5, {ZONE: "aaaaaaaa", "block": "aaaabbbb"}, [ZONE], id="the narrowest that is enough"),
        pytest.param(5, {ZONE: "aaaabbbb"}, [], id="none is enough"),
        pytest.param(3, {ZONE: "aaabbbbb"}, [], id="a rack is in two zones"),
        pytest.param(3, {ZONE: "aaaabbb-"}, [], id="a rack is partly in no zone"),
        pytest.param(3, {"pool": "aaaabbbb", "time-zone": "aaaabbbb"}, [], id="no topology"),
        pytest.param(
            3,
            {
                "topology.kubernetes.io/region": "aaaabbbb",
                "topology.gke.io/zone": "aaaabbbb",
                ZONE: "aaaabbbb",
            },
            [ZONE],
            id="equal domains",
        ),
    ],
)
def test_the_level_that_is_offered(size, labels, expected):
    assert offered_levels(gang_in_racks(size, labels)) == expected


def test_a_topology_object_makes_any_label_a_level():
    objects = gang_in_racks(3, {"island": "aaaabbbb"})

    assert offered_levels([*objects, topology("kueue.x-k8s.io/v1beta2", "island", RACK)]) == ["island"]


def test_without_a_wider_level_the_constraint_is_dropped_by_default():
    first, *_ = helps(gang_in_racks(3, {}))

    assert (first.kind, first.level) == ("dropConstraint", 1)


def test_a_level_that_starts_it_now_is_offered_beside_one_with_which_it_waits():
    objects = gang_in_racks(4, {ZONE: "aaaaaaaa", "block": "aaaabbbb"})
    objects += (pod(f"other-{at}", gpu=8, node=f"n{at}", restartPolicy="Never") for at in (0, 4))

    widened = [(each.after, each.proved) for each in helps(objects) if each.kind == "widenTopology"]

    assert widened == [("block", False), (ZONE, True)]


def test_the_group_of_a_tree_that_is_too_large_is_widened():
    objects = [each for each in gang_in_racks(3, {ZONE: "aaaabbbb"}) if each["kind"] != "PodGroup"]
    objects += [composite("all", 2), pod("s0", gpu=8, group="small")]
    for name, size in (("small", 1), ("train", 3)):
        template = {"workloadName": "job", "templateName": name}
        objects.append(group(name, size, parentCompositePodGroupName="all", workloadRef=template, **IN_RACK))

    (wider,) = (
        each for each in helps(objects, "CompositePodGroup/default/all") if each.kind == "widenTopology"
    )

    assert (wider.subjects, wider.after, wider.proved) == ((TRAIN,), ZONE, True)


def kueue_cluster(size, levels):
    """Return a Job that requires a rack from Kueue. Both racks are in one zone, and no other job runs."""
    objects = said_once_cluster("cordon-once")
    running = [each for each in objects if each["kind"] in ("Job", "Workload", "Pod")]
    objects = [each for each in objects if each not in running or each["metadata"]["namespace"] == "genomics"]
    for each in objects:
        if each["kind"] == "Topology":
            each["spec"]["levels"] = [{"nodeLabel": level} for level in levels]
        elif each["kind"] == "ClusterQueue":
            each["spec"]["resourceGroups"][0]["flavors"][0]["resources"][0]["nominalQuota"] = "48"
        elif each["kind"] == "Job":
            each["spec"] |= {"parallelism": size, "completions": size}
        elif each["kind"] == "Workload":
            each["spec"]["podSets"][0]["count"] = size
    return objects


def test_kueue_gets_a_wider_level_of_its_topology():
    remedies = helps(kueue_cluster(4, [ZONE, RACK, "kubernetes.io/hostname"]), FOLD)

    (wider,) = (each for each in remedies if each.kind == "widenTopology")
    assert wider.change == (
        f"submit Job fold with kueue.x-k8s.io/podset-required-topology: {ZONE} instead of {RACK}"
    )
    assert (wider.proved, wider.level) == (True, 1)
    assert [each.level for each in remedies if "preferred-topology" in each.change] == [2]


def test_kueue_gets_a_wider_level_if_no_rack_is_free():
    assert offered_levels(said_once_cluster("cordon-once"), FOLD) == [ZONE]


def test_kueue_gets_no_label_that_is_no_level_of_its_topology():
    assert offered_levels(kueue_cluster(4, [RACK, "kubernetes.io/hostname"]), FOLD) == []


@pytest.mark.parametrize(("levels", "expected"), [([ZONE, RACK], [ZONE]), ([RACK], [])])
def test_kai_gets_only_a_level_of_its_topology(levels, expected):
    objects = json.loads((GANGS / "kai-topology-alias.json").read_text())["items"]
    for each in objects:
        if each["kind"] == "Node":
            each["metadata"]["labels"][ZONE] = "a"
        elif each["kind"] == "Topology":
            each["spec"]["levels"][:0] = [{"nodeLabel": level} for level in levels[:-1]]

    assert offered_levels(objects) == expected


def test_the_annotation_of_a_job_of_kai_is_widened():
    objects = json.loads(gzip.decompress((GANGS / "kai-topology-required.json.gz").read_bytes()))["items"]

    first, *_ = helps(objects, "Job/default/train")

    assert first.change == (
        "change the annotation kai.scheduler/topology-required-placement of Job train from rack to block, "
        "and submit it again"
    )
    assert first.proved
