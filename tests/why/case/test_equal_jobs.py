"""The list of all jobs shares work among them, and still finds what `why` finds for each."""

import json
from collections import Counter
from itertools import count
from types import SimpleNamespace

import pytest

from benchmarks.kueue_sweep import write_sweep
from ganger.counterfactuals.anti_affinity import AntiAffinityIndex
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.pod_affinity import REQUIRED
from ganger.domain.state.snapshots.codec import copy_state
from ganger.domain.state.state import State
from ganger.interpreting.quota.cycles import QuotaCycles
from ganger.interpreting.quota.tree import QuotaTree
from ganger.why.case.equal_jobs import representative_case
from ganger.why.checks.scheduling.no_room import PodsDoNotFitCheck
from ganger.why.question import why_job
from ganger.why.waiting import overview, time_limit
from ganger.why.waiting.many_jobs import ManyJobs
from ganger.why.waiting.overview import unstarted_jobs
from support.objects.build import group, node, pod
from support.questions.asking import codes
from support.running.observed import added, observed, refused

NO_GPU = "0/2 nodes are available: 2 Insufficient nvidia.com/gpu."


@pytest.fixture
def cluster(tmp_path):
    """Nine gangs of three kinds wait in three namespaces."""
    holder = pod("holder", gpu=4, node="n1", namespace="a") | {"status": {"phase": "Running"}}
    objects = [node("n1", gpu=8), node("n2", gpu=8), holder]
    for place in "abc":
        for name, size, gpu in (("two", 2, 8), ("three", 3, 8), ("wide", 2, 16)):
            members = (pod(f"{name}-{each}", gpu=gpu, group=name, namespace=place) for each in range(size))
            objects += [group(name, size, namespace=place), *(refused(each, NO_GPU) for each in members)]
    with observed(tmp_path, added(*objects), listed=True) as cluster:
        yield cluster


def test_job_list_has_the_same_findings_as_why_for_each_job(cluster):
    jobs = unstarted_jobs(cluster, copy_state(cluster.state), cluster.state.at, None)
    assert len(jobs) == 9
    for each in jobs:
        ref, now = Ref(each.job.kind, each.job.namespace, each.job.name), cluster.state.at
        assert each.findings == why_job(cluster, ref, now=now, level=0).findings
        single = why_job(cluster, ref, now=now)  # only that describes the jobs ahead, and the users
        assert (each.outlook, codes(each)) == (single.outlook, codes(single))
        listed, alone = each.findings[0], single.findings[0]
        assert listed.summary == alone.summary
        # An endless job has a clause of its own only where the users are not described.
        assert {clause for clause in listed.clauses if "holder" not in clause} <= set(alone.clauses)
        assert "holder" not in listed.text or "holder" in alone.text


def test_job_list_checks_equal_jobs_once_now_and_once_after_the_running_jobs(cluster, monkeypatch):
    calls, copy, run = [], State.fork, PodsDoNotFitCheck.run
    monkeypatch.setattr(State, "fork", lambda state: calls.append("copy") or copy(state))
    monkeypatch.setattr(
        PodsDoNotFitCheck, "run", lambda check, case: calls.append("check") or run(check, case)
    )
    unstarted_jobs(cluster, cluster.state, cluster.state.at, None)
    # Only the gang `two` ever fits. It is checked once more, without the endless holder.
    assert (calls.count("copy"), calls.count("check")) == (4, 5)


def test_jobs_that_are_not_checked_in_time_are_counted(cluster, monkeypatch):
    monkeypatch.setattr(time_limit, "time", SimpleNamespace(monotonic=count(1).__next__))
    jobs = overview.unstarted_jobs_overview(cluster, None, None, within_s=4)
    assert (len(jobs.items), jobs.unchecked, jobs.is_complete) == (4, 5, False)
    assert jobs.lacks[0].startswith("5 jobs ")
    assert "not checked in time" in jobs.lacks[0]


@pytest.mark.parametrize("strategy", ["BestEffortFIFO", "StrictFIFO"])
@pytest.mark.parametrize("has_free_quota", [False, True])
def test_listing_many_kueue_jobs_builds_quota_tree_and_cycles_once_for_each_state(
    strategy, has_free_quota, tmp_path, monkeypatch
):
    write_sweep(file := tmp_path / "sweep.json", 30, 1, strategy)
    objects = json.loads(file.read_text())["items"]
    objects = [each for each in objects if not (has_free_quota and "run-0" in each["metadata"]["name"])]
    built = Counter()
    for kind in (QuotaTree, QuotaCycles):
        monkeypatch.setattr(kind, "__init__", counting(kind.__init__, built))
    with observed(tmp_path, added(*objects), listed=True) as cluster:
        assert len(unstarted_jobs(cluster, cluster.state, cluster.state.at, None)) == 30
    assert built == Counter(QuotaTree=2, QuotaCycles=1 + (has_free_quota or strategy == "StrictFIFO"))


@pytest.mark.parametrize("completion_mode", ["NonIndexed", "Indexed"])
def test_suspended_jobs_that_differ_only_in_their_names_share_one_analysis(completion_mode, tmp_path):
    write_sweep(file := tmp_path / "sweep.json", 6, 1)
    objects = json.loads(file.read_text())["items"]
    for each in objects:
        each["metadata"].setdefault("creationTimestamp", "2026-01-01T00:00:00Z")
        if each["kind"] == "Job":
            each["spec"]["completionMode"] = completion_mode
    with observed(tmp_path, added(*objects), listed=True) as cluster:
        jobs = ManyJobs(cluster, cluster.state, cluster.state.at)
        cases = [jobs.case_of(Ref("Job", "team", f"wait-{number}")) for number in range(6)]
        assert {representative_case(each).ref.name for each in cases} == {"wait-0"}


def counting(init, built):
    def counted(self, *args):
        built[type(self).__name__] += 1
        init(self, *args)

    return counted


@pytest.mark.parametrize("keys", ["ab", "ba"])
def test_anti_affinity_bars_a_template_whatever_the_order_of_its_labels(tmp_path, keys):
    labels = dict.fromkeys(keys, "v")
    term = {"topologyKey": "kubernetes.io/hostname", "labelSelector": {"matchLabels": labels}}
    holder = pod("holder", node="n1", namespace="a")
    holder["spec"]["affinity"] = {"podAntiAffinity": {REQUIRED: [term]}}
    with observed(tmp_path, added(node("n1"), holder), listed=True) as cluster:
        index = AntiAffinityIndex(cluster.state)
        assert len(index.terms_barring_template("a", {"metadata": {"labels": labels}, "spec": {}})) == 1
