"""A change that was made in a real Kueue leads to the same in `whatif`."""

import gzip
import json
from copy import deepcopy

import pytest

from support.commands.cli_world import Ganger
from support.paths import DATA

NAMED = DATA / "saved_clusters" / "quota" / "named"
GPU, QUEUE = "nvidia.com/gpu", "kueue.x-k8s.io/queue-name"


def edit(kind, name, *path, to):
    """Sets a field of the object whose name ends with `name`. `to` may be a function of the old value."""

    def change(objects):
        found = deepcopy(
            next(o for o in objects if o["kind"] == kind and o["metadata"]["name"].endswith(name))
        )
        holder = found
        for step in path[:-1]:
            holder = holder[step]
        holder[path[-1]] = to(holder[path[-1]]) if callable(to) else to
        return found

    return change


def queue(*path, to, name="-a"):
    return edit("ClusterQueue", name, "spec", *path, to=to)


def gpus(field, amount, kind="ClusterQueue", name="-a"):
    def raised(resources):
        return [{**each, field: amount} if each["name"] == GPU else each for each in resources]

    return edit(kind, name, "spec", "resourceGroups", 0, "flavors", 0, "resources", to=raised)


def cover(resource):
    def covering(group):
        group["coveredResources"].append(resource)
        group["flavors"][0]["resources"].append({"name": resource, "nominalQuota": "100Gi"})
        return group

    return queue("resourceGroups", 0, to=covering)


def node(**labels):
    def change(objects):
        new = deepcopy(next(each for each in objects if each["kind"] == "Node"))
        new["metadata"] = {"name": "new", "labels": {**new["metadata"]["labels"], **labels}}
        return new

    return change


def flavor(objects):
    there = {each["metadata"]["name"]: each for each in objects if each["kind"] == "ResourceFlavor"}
    listed = next(each for each in objects if each["kind"] == "ClusterQueue")["spec"]["resourceGroups"][0]
    (name,) = {each["name"] for each in listed["flavors"]} - there.keys()
    return {**next(iter(there.values())), "metadata": {"name": name}, "spec": {}}


DEACTIVATE = edit("Workload", "", "spec", "active", to=False)
REMEDIES = {
    "admitted-to-flavor-without-nodes": [node(pool="n33-h100")],
    "borrower-may-not-preempt": [queue("preemption", "borrowWithinCohort", to={"policy": "LowerPriority"})],
    "borrowing-limit": [gpus("borrowingLimit", 4)],
    "clusterqueue-held": [queue("stopPolicy", to="None")],
    "cohort-borrowing-limit": [gpus("borrowingLimit", 4, "Cohort", "dept")],
    "excluded-resource": [DEACTIVATE],
    "flavor-missing": [flavor],
    "flavor-taint": [edit("ResourceFlavor", "h100", "spec", "tolerations", to=[{"operator": "Exists"}])],
    "greedy-pod-sets-preempting": [queue("resourceGroups", 0, "flavors", to=lambda each: each[::-1])],
    "larger-than-quota": [gpus("nominalQuota", 12)],
    "lent-no-reclaim": [queue("preemption", "reclaimWithinCohort", to="Any")],
    "limitrange-default": [cover("memory")],
    "localqueue-missing": [edit("Job", "train", "metadata", "labels", QUEUE, to="a")],
    "namespace-resourcequota": [edit("ResourceQuota", "", "spec", "hard", to={f"requests.{GPU}": 8})],
    "namespace-selector-missing": [queue("namespaceSelector", to={})],
    "own-queue-full": [DEACTIVATE],
    "prefers-hopeless-preemption": [queue("flavorFungibility", "preference", to="BorrowingOverPreemption")],
    "priority-class-missing": [
        edit("Job", "train", "metadata", "labels", "kueue.x-k8s.io/priority-class", to="high")
    ],
    "priority-without-preemption": [queue("preemption", "withinClusterQueue", to="LowerPriority")],
    "quota-and-flavor-nodes-short": [gpus("nominalQuota", 16), node(pool="n34-h100")],
    "reclaim-only-lower": [queue("preemption", "reclaimWithinCohort", to="Any")],
    "resource-not-covered": [cover("rdma/ib")],
    "split-over-flavors": [gpus("nominalQuota", 12)],
    "strict-head-of-line": [queue("queueingStrategy", to="BestEffortFIFO")],
    "strict-neighbour-blocks-borrowing": [queue("preemption", "reclaimWithinCohort", to="Any", name="-b")],
    "topology-rack-too-small": [node(**{"kubernetes.io/hostname": "new"})],
}


@pytest.fixture
def whatif(tmp_path, capsys, monkeypatch):
    def run(case, changes, *options, file="after"):
        dump, change = tmp_path / "cluster.json", tmp_path / "change.json"
        dump.write_bytes(gzip.decompress((NAMED / case / f"{file}.json.gz").read_bytes()))
        objects = json.loads(dump.read_text())["items"]
        items = [each(objects) for each in changes]
        change.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": items}))
        return Ganger(capsys, monkeypatch)("whatif", "-f", str(change), "--from", str(dump), *options)

    return run


@pytest.mark.slow(one_in=13)
@pytest.mark.parametrize("file", ["after", "after-v1beta1"])
@pytest.mark.parametrize("case", REMEDIES)
def test_predicted_admission_after_remedy_matches_recorded_kueue_outcome(whatif, case, file):
    then = json.loads((NAMED / case / "truth.json").read_text())["remedy"]["then"]
    code, out, err = whatif(case, REMEDIES[case], "-o", "json", file=file)
    assert code == 1, err
    (told,) = (each for each in json.loads(out)["admissions"] if "train" in each["workload"])
    told["victims"] = {key.partition("/")[2]: reason for key, reason in told["victims"].items()}
    fields = ("reserved", "flavors", "counts", "victims")
    assert [told[each] for each in fields] == [then[each] for each in fields]
    assert told["fits"] or not then["podsRunning"], told["because"]


def test_text_output_names_the_admitted_and_the_preempted_job(whatif):
    _, out, _ = whatif("lent-no-reclaim", REMEDIES["lent-no-reclaim"])
    assert "would be preempted by Job n04/train (InCohortReclamation)" in out
    assert (
        "Job n04/train would get quota of n04-h100 in ClusterQueue n04-a for 2 Pods\n  It would start" in out
    )


def test_raised_quota_is_reserved_but_job_does_not_fit_without_nodes(whatif):
    _, out, _ = whatif("quota-and-flavor-nodes-short", [gpus("nominalQuota", 16)], "-o", "json")
    assert [(each["reserved"], each["fits"]) for each in json.loads(out)["admissions"]] == [(True, False)]


@pytest.mark.parametrize(("pods", "starts"), [(1, True), (2, False)])
def test_new_job_in_kueue_starts_only_within_the_available_quota(whatif, pods, starts):
    def job(objects):
        new = edit("Job", "train", "spec", "parallelism", to=pods)(objects)
        return {**new, "metadata": {"name": "new", "namespace": "n05", "labels": {QUEUE: "a"}}}

    _, out, _ = whatif("borrowing-limit", [job], "-o", "json")
    assert [each["starts"] for each in json.loads(out)["submitted"]] == [starts]


def test_unknown_kueue_version_makes_admission_unknown(whatif):
    change = edit("ClusterQueue", "-a", "apiVersion", to="kueue.x-k8s.io/v2")
    _, out, _ = whatif("borrowing-limit", [change], "-o", "json")
    (told,) = json.loads(out)["admissions"]
    assert told["reserved"] is None
    assert "kueue.x-k8s.io/v2" in told["because"]


def test_cluster_queue_with_unknown_strategy_is_rejected(whatif):
    _, _, err = whatif("borrowing-limit", [queue("queueingStrategy", to="Lottery")])
    assert 'spec.queueingStrategy: Unsupported value: "Lottery"' in err


def test_cluster_queue_with_invalid_quantity_is_rejected(whatif):
    _, _, err = whatif("borrowing-limit", [gpus("nominalQuota", "many")])
    assert "nominalQuota: Invalid value: 'many': must be a quantity" in err
