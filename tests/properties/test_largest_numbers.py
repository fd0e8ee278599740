"""No number in a manifest sizes a list or a loop: every question is answered under caps on memory and cpu."""

import json
import os
import subprocess
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator
from functools import partial
from itertools import chain
from pathlib import Path

import pytest
import yaml

from ganger.domain.errors import GangerError
from ganger.testing import manifests
from ganger.testing.manifests import GPU, budget, child_composite, composite, group_with_pods, node, pod
from ganger.testing.memory_cluster import MemoryCluster
from support.commands import cli_world
from support.commands.forking import python
from support.objects.build import Manifest
from support.objects.gang_jobs import gang_jobs, nodes_in_racks
from support.objects.job_objects import NODE, TEMPLATE, batch_job, condition, new_job
from support.objects.largest_numbers import INT32, INT64, NumberField, number_fields, with_number
from support.objects.sample_jobs import SAMPLES
from support.objects.saved_inputs import SavedInput
from support.objects.trees import rack
from support.paths import DATA, REPO
from support.questions import capped
from support.questions.asking import named_case
from support.questions.capped import AskedCluster
from support.questions.creating import spec_of, thing
from support.suite.rounds import SIZE, rounds
from tests.why.checks.test_causes_and_remedies import CLAIMS, HALF, PARALLEL, node_with, stateful_set
from tests.why.checks.test_never_and_rollouts import gang, member_of, rollout


def stored_gangs() -> list[Manifest]:
    spread = {"maxSkew": 1, "minDomains": 1, "topologyKey": "rack", "whenUnsatisfiable": "DoNotSchedule"}
    return [
        *(node(f"n{index}", gpu=8, labels={"rack": f"r{index}"}) for index in range(2)),
        manifests.priority_class("high", 100),
        budget("low", labels={"app": "low"}, minAvailable=1),
        pod("low", cpu=6, labels={"app": "low"}, terminationGracePeriodSeconds=30, activeDeadlineSeconds=900),
        *group_with_pods("train", 2, [4, 4], pods={"gpu": 1, "topologySpreadConstraints": [spread]}),
        *group_with_pods("urgent", 1, [8], pods={"priorityClassName": "high"}, priorityClassName="high"),
    ]


def stored_tree() -> list[Manifest]:
    return [
        *(node(f"n{index}", labels={"rack": f"r{index}"}) for index in range(2)),
        composite("root", 1),
        child_composite("replica", 2, parent="root"),
        *group_with_pods("a", 2, [6, 6], parent="replica", **rack()),
        *group_with_pods("b", 1, [6], parent="replica", **rack()),
    ]


def stored_tree_with_spare_group() -> list[Manifest]:
    """`b` has no minimum to raise, so the tree is tried although `a` lacks Pods."""
    return [
        node("n", labels={"rack": "r"}),
        composite("root"),
        *group_with_pods("a", 2, [6, 6], parent="root", **rack()),
        *group_with_pods("b", None, [10], parent="root"),
    ]


def stored_claims() -> list[Manifest]:
    files = (REPO / "examples" / "claims" / name for name in ("cluster.yaml", "train.yaml"))
    objects = [each for file in files for each in yaml.safe_load_all(file.read_text())]
    template = next(each for each in objects if each["kind"] == "ResourceClaimTemplate")
    template["spec"]["spec"]["devices"]["requests"][0]["exactly"]["count"] = 1
    return objects


def sample_job(kind: str) -> list[Manifest]:
    job = SAMPLES[kind](2, 8)
    return [*nodes_in_racks(1), *job.written, *job.children]


def job_with_gang(name: str) -> list[Manifest]:
    block = {"schedulingPolicy": {"gang": {}}}
    return [*nodes_in_racks(1, minor=37), *gang_jobs(2, 2, 2, block)[name][0]]


def rollout_of_gang() -> list[Manifest]:
    return [*rollout(2, new_spec=member_of("g")), gang("g", 2)]


def half_started_sets() -> list[Manifest]:
    spec = spec_of({GPU: "1"}, {GPU: "1"})
    sets = (stateful_set(name, spec, HALF, replicas=4) for name in ("train", "other"))
    return [node_with("4"), *chain.from_iterable(sets)]


def set_with_claims() -> list[Manifest]:
    job = new_job("StatefulSet", replicas=2, template=TEMPLATE, volumeClaimTemplates=CLAIMS, **PARALLEL)
    return [NODE, job, thing("ResourceQuota", "disks", spec={"hard": {"persistentvolumeclaims": "1"}})]


def with_finished_job(objects: list[Manifest], **spec: int) -> list[Manifest]:
    """Add a Job whose Pods are gone. `plan` needs a job that has ended."""
    times = {"startTime": "2026-01-01T01:00:00Z", "completionTime": "2026-01-01T02:00:00Z"}
    return [*objects, batch_job("done", status=times | condition("Complete"), **spec)]


def saved(name: str) -> list[Manifest]:
    path, _, case = name.partition(":")
    return SavedInput(DATA / path, case).objects()


SAVED = (
    "../../examples/clusters/volcano.json",
    "sensible_answers/figure-master-only.json.gz",
    "saved_clusters/gangs/kai-topology-required.json.gz",
    "saved_clusters/gangs/kai-dra-over-limit.json.gz",
    "saved_clusters/gangs/kueue-topology.json",
    "saved_clusters/gangs/volcano-topology.json",
    "saved_clusters/quota/named/partial-admission/after.json.gz",
    "saved_clusters/quota/named/cohort-borrowing-limit/after.json.gz",
    "saved_clusters/operators/cases.json.gz:lws-surge-quota",
    "saved_clusters/autoscalers/cases.json.gz:withheld-at-limit",
    "saved_clusters/reports/second-scheduler-silent/cluster.json.gz",
    "kubernetes_versions/k138-composite.json",
    "kubernetes_versions/k135-below-minimum.json",
    "one_answer/attach-limit.json.gz",
)
STORED: dict[str, Callable[[], list[Manifest]]] = {
    "gangs": stored_gangs,
    "tree": stored_tree,
    "tree with a spare group": stored_tree_with_spare_group,
    "claims": stored_claims,
}
DUMPS: dict[str, Callable[[], list[Manifest]]] = {
    **{kind: partial(sample_job, kind) for kind in SAMPLES},
    **{f"gang of {name}": partial(job_with_gang, name) for name in gang_jobs(2, 2, 2, {})},
    "rollout": rollout_of_gang,
    "deadlock": half_started_sets,
    "kept claims": set_with_claims,
    "finished Job": lambda: with_finished_job([NODE], parallelism=2),
    "waiting Workload": lambda: with_finished_job(named_case("larger-than-quota")),
    **{name: partial(saved, name) for name in SAVED},
}


CHOSEN = ("gangs", "tree with a spare group", "deadlock", "kept claims", "finished Job", "waiting Workload")
"""Each of these has found a fault, so CI runs it."""


@pytest.mark.slow(one_in=6)
@pytest.mark.parametrize("name", CHOSEN)
def test_clusters_that_found_a_fault_are_answered_within_the_caps(name, tmp_path):
    ask_in_child_process(variants_of(name), tmp_path)


@pytest.mark.slow(one_in=70, ci_one_in=12)
@pytest.mark.parametrize("name", [name for name in (*STORED, *DUMPS) if name not in CHOSEN])
def test_largest_numbers_of_each_kind_are_answered_within_the_caps(name, tmp_path):
    ask_in_child_process(variants_of(name), tmp_path)


def test_a_huge_minimum_gets_its_cause_and_a_tested_remedy(tmp_path, capsys, monkeypatch):
    ganger = cli_world.Ganger(capsys, monkeypatch)
    memory = cli_world.MemoryCluster(tmp_path)
    memory.apply(node("n"), *group_with_pods("big", 100_000, [1, 1])).wait(1)
    memory.store.close()
    printed = ganger("why", "pg/big", "--store", str(tmp_path / "ganger.db")).out
    assert "100000 Pods, and only 2 exist" in printed
    assert "lower minCount to 2, if it can run with 2 (tested)" in printed


def test_a_huge_request_gets_its_cause_after_a_drain(tmp_path, capsys, monkeypatch):
    objects = saved("one_answer/attach-limit.json.gz")
    requests = [each for each in number_fields(objects) if each.kind == "Pod" and each.is_text]
    dump = tmp_path / "dump.json"
    dump.write_text(json.dumps({"kind": "List", "items": with_number(objects, requests, INT64)}))
    printed = cli_world.Ganger(capsys, monkeypatch)("whatif", "--drain", "att-0", "--from", str(dump)).out
    assert f"Job/att/me: it requests {INT64} {GPU}" in printed


def test_the_table_of_nodes_has_no_column_for_claimed_gpus_under_the_policy_gpu(tmp_path):
    ask_in_child_process([AskedCluster("one Pod", stored_claims()[:-3], "gpu")], tmp_path)


def ask_in_child_process(clusters: Iterable[AskedCluster], folder: Path) -> None:
    file = folder / "clusters.json"
    file.write_text(json.dumps(list(clusters)))
    environment = os.environ | {"GANGER_TRACEBACK": "1"}
    command = [*python(), capped.__file__, file]
    child = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
    assert child.returncode == 0, "\n".join([*child.stdout.splitlines()[-1:], child.stderr])


def variants_of(name: str) -> Iterator[AskedCluster]:
    objects = (STORED | DUMPS)[name]()
    for fields in dict.fromkeys(filter(None, field_sets(objects))):
        raised = ", ".join(map(str, fields))
        if name in STORED:
            for policy in rounds(["gpu"], full=["gpu", "kube-scheduler"]):
                yield AskedCluster(f"{raised}, policy {policy}", with_largest_valid(objects, fields), policy)
        else:
            for number in rounds([INT32], full=[INT32, INT64]):
                yield AskedCluster(f"{raised} at {number}", with_number(objects, fields, number))


def field_sets(objects: list[Manifest]) -> Iterator[tuple[NumberField, ...]]:
    """Yield the sets of fields to raise together. One large number can need another, or hide it."""
    fields = number_fields(objects)
    counts = tuple(each for each in fields if each.path[0] == "spec" and not each.is_text)
    made_by_controllers = {each["kind"] for each in objects if each["metadata"].get("ownerReferences")}
    yield counts
    yield tuple(each for each in counts if each.kind not in made_by_controllers)
    if SIZE == "full":
        by_section = defaultdict(list)
        for each in fields:
            by_section[each.kind, each.path[0], each.is_text].append(each)
        yield from map(tuple, by_section.values())
        yield from ((each,) for each in counts)


def with_largest_valid(objects: list[Manifest], fields: Iterable[NumberField]) -> list[Manifest]:
    """Give each field the largest value with which ganger stores the objects."""
    for field in fields:
        candidates = (with_number(objects, [field], number) for number in (INT64, INT32, 10**9))
        objects = next(filter(is_valid, candidates), objects)
    return objects


def is_valid(objects: list[Manifest]) -> bool:
    try:
        MemoryCluster(*objects)
    except GangerError:
        return False
    return True
