"""What `--queues` takes: folders, other kinds, Kueue's Configuration, and flavors that name labels."""

import json

import pytest

from ganger.plan.file_load import read_load_from_file
from ganger.plan.load import CannotPlan
from ganger.plan.node_pool import with_generated_nodes
from ganger.plan.queues.jobs import QueuedJobs
from ganger.plan.queues.queue_files import loads_by_queue_set

GPU = "nvidia.com/gpu"
JOBS = "job,queue,submit_s,duration_s,gpu,cpu_milli\na,birch,0,600,4,1500\n"


def kueue(kind, name, **spec):
    return {"apiVersion": "kueue.x-k8s.io/v1beta2", "kind": kind, "metadata": {"name": name}, "spec": spec}


def queue(*resources, flavors=("plain",)):
    quotas = [{"name": each, "nominalQuota": 100} for each in resources]
    group = {"coveredResources": resources, "flavors": [{"name": x, "resources": quotas} for x in flavors]}
    return kueue("ClusterQueue", "birch", namespaceSelector={}, resourceGroups=[group])


def configuration(**fields):
    return {"apiVersion": "config.kueue.x-k8s.io/v1beta2", "kind": "Configuration", **fields}


FLAVOR, QUEUE = kueue("ResourceFlavor", "plain"), queue("cpu", GPU)
BIG = kueue("ResourceFlavor", "big", nodeLabels={"example.com/pool": "big"})


def write(path, *objects):
    path.parent.mkdir(exist_ok=True, parents=True)
    path.write_text("".join(f"---\n{json.dumps(each)}\n" for each in objects))


def load_with_queues(folder, *objects, lists_nodes=False):
    """The load with the folder `queues`, and the notes."""
    write(folder / "queues" / "all.yaml", *objects)
    (folder / "jobs.csv").write_text(JOBS)
    if lists_nodes:
        (folder / "nodes.csv").write_text("name,gpu\nn,8\n")
    load, notes = read_load_from_file(folder)[0], []
    load = load if lists_nodes else with_generated_nodes(load, {GPU: "8"})
    return loads_by_queue_set(load, [str(folder / "queues")], notes.append)["queues"], "\n".join(notes)


def test_manifests_in_a_folder_tree_merge_into_one_queue_set(tmp_path):
    write(tmp_path / "queues" / "teams" / "birch.yml", QUEUE, FLAVOR)
    write(tmp_path / "queues" / ".old" / "birch.yaml", queue("cpu"))
    (tmp_path / "queues" / "README.md").write_text("# Our queues: {")
    (tmp_path / "queues" / "kustomization.yaml").write_text("resources: [all.yaml]")
    (tmp_path / "queues" / "patch.yaml").write_text("- op: remove")
    load, notes = load_with_queues(tmp_path, FLAVOR)
    assert [each.key for each in load.queues] == ["plain", "birch"]
    assert "patch.yaml" in notes


def test_conflicting_duplicate_object_is_rejected_naming_both_files(tmp_path):
    write(tmp_path / "queues" / "other.yaml", queue("cpu"))
    with pytest.raises(CannotPlan, match=r"other.yaml, line 2: .*Duplicate.*all.yaml"):
        load_with_queues(tmp_path, FLAVOR, QUEUE)


def test_other_kinds_are_skipped_with_a_note(tmp_path):
    foreign = {"apiVersion": "serving.knative.dev/v1", "kind": "Configuration"}
    others = kueue("Topology", "hall"), kueue("WorkloadPriorityClass", "high"), foreign
    _, notes = load_with_queues(tmp_path, FLAVOR, QUEUE, *others)
    assert all(f"1 {each['kind']}" in notes for each in others)


@pytest.mark.parametrize(
    ("objects", "error"),
    [
        ([kueue("Topology", "hall")], "has no ClusterQueue"),
        ([FLAVOR, kueue("ClusterQeue", "birch")], 'kind: Unsupported value: "ClusterQeue"'),
        ([FLAVOR, {**QUEUE, "apiVersion": "v1"}], 'apiVersion: Unsupported value: "v1"'),
        ([FLAVOR, {**QUEUE, "kind": ["ClusterQueue"]}], "kind: Unsupported value"),
        ([FLAVOR, queue(GPU)], "no quota for cpu.*excludeResourcePrefixes"),
        ([configuration(resources={"excludeResourcePrefixes": "cpu"})], "excludeResourcePrefixes.*list"),
        ([configuration(resources={"quotaCheckStrategy": "Off"})], "quotaCheckStrategy: Unsupported"),
        (
            [configuration(resources={"transformations": [{"input": "cpu", "outputs": {"a": "x"}}]})],
            "outputs.a",
        ),
        ([configuration(), configuration(fairSharing={})], "another Configuration"),
    ],
)
def test_invalid_queue_or_configuration_manifests_are_rejected(tmp_path, objects, error):
    with pytest.raises(CannotPlan, match=error):
        load_with_queues(tmp_path, *objects)


@pytest.mark.parametrize(
    ("resources", "counted"),
    [
        ({}, {"cpu": 1500, GPU: 4}),
        ({"excludeResourcePrefixes": ["cp"]}, {GPU: 4}),
        ({"quotaCheckStrategy": "IgnoreUndeclared"}, {GPU: 4}),
        (
            {"transformations": [{"input": GPU, "outputs": {"x.io/credits": 10}}]},
            {"cpu": 1500, GPU: 4, "x.io/credits": 40},
        ),
        (
            {
                "transformations": [
                    {"input": GPU, "strategy": "Replace", "outputs": {"x.io/credits": "500m"}},
                    {
                        "input": "cpu",
                        "strategy": "Replace",
                        "multiplyBy": GPU,
                        "outputs": {"x.io/credits": 2},
                    },
                ]
            },
            {"x.io/credits": 14},
        ),
    ],
)
def test_kueue_configuration_decides_which_resources_count_against_quota(tmp_path, resources, counted):
    load, _ = load_with_queues(tmp_path, FLAVOR, queue(*counted), configuration(resources=resources))
    assert QueuedJobs(load).workload_of(load.jobs[0], 0).pod_sets[0].requests == counted


def test_each_kueue_configuration_field_is_applied_or_listed_in_notes(tmp_path):
    fields = {
        "fairSharing": {"preemptionStrategies": ["LessThanInitialShare"]},
        "resources": {"deviceClassMappings": [{"name": "gpu"}]},
        "manageJobsWithoutQueueName": True,
        "webhook": {"port": 9443},
        "fairsharing": {},
    }
    load, notes = load_with_queues(tmp_path, FLAVOR, QUEUE, configuration(**fields))
    assert load.fair_sharing
    for name in ("fairSharing.preemptionStrategies", "resources.deviceClassMappings", *list(fields)[2:]):
        assert name in notes


@pytest.mark.parametrize(
    "around",
    [
        lambda text: {
            "apiVersion": "v1",
            "kind": "ConfigMap",
            "data": {"controller_manager_config.yaml": text},
        },
        lambda text: {"managerConfig": {"controllerManagerConfigYaml": text}},
    ],
    ids=["ConfigMap", "Helm values"],
)
def test_kueue_configuration_is_read_from_config_map_or_helm_values(tmp_path, around):
    load, _ = load_with_queues(tmp_path, FLAVOR, QUEUE, around(json.dumps(configuration(fairSharing={}))))
    assert load.fair_sharing


def test_flavor_node_labels_are_ignored_for_generated_nodes(tmp_path):
    small = kueue("ResourceFlavor", "small", nodeLabels={"example.com/pool": "small"})
    load, notes = load_with_queues(tmp_path, BIG, small, queue("cpu", GPU, flavors=("big", "small")))
    assert not any(each.node_labels for each in QueuedJobs(load).versions[0][1].flavors.values())
    assert "example.com/pool=big" in notes


def test_flavor_label_missing_on_all_nodes_gives_note_or_error(tmp_path):
    _, notes = load_with_queues(
        tmp_path, BIG, FLAVOR, queue("cpu", GPU, flavors=("plain", "big")), lists_nodes=True
    )
    assert "no node has the nodeLabels of ResourceFlavor big (example.com/pool=big)" in notes
    with pytest.raises(CannotPlan, match=r"the job a can never start: no node has .*example.com/pool=big"):
        load_with_queues(tmp_path, BIG, queue("cpu", GPU, flavors=("big",)), lists_nodes=True)
