"""Remedies come in the order of their harm, and follow the rules of the job's scheduler."""

import gzip
import json
from copy import deepcopy

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from ganger.counterfactuals.search_budget import SearchBudget
from ganger.domain.kube.phrase import Ref
from ganger.history.lookup.jobs import all_jobs
from ganger.store.log_reader import LogReader
from ganger.why.question import why_job
from support.objects.build import node, pod
from support.paths import DATA
from support.questions.asking import REPORTS, answer, case_of, named_case, report
from support.questions.creating import thing
from support.running.binding_world import BindingWorld
from support.running.observed import refused
from support.suite.rounds import rounds

CASES = json.loads(gzip.decompress((DATA / "saved_clusters" / "remedies" / "cases.json.gz").read_bytes()))
SAVED = {
    **{name: lambda each=each: each["items"] for name, each in CASES.items()},
    **{each.name: lambda each=each: report(each.name) for each in sorted(REPORTS.glob("*/"))},
    **{
        name: lambda name=name: named_case(name) for name in ("own-queue-full", "priority-without-preemption")
    },
}


def helps(objects, subject="Job/default/train"):
    return answer(objects, subject, forks=300).would_help


def assert_harmless_first(remedies):
    reclaims = [each for each in remedies if each.level == 1 and "reclaimWithinCohort" in each.change]
    if reclaims:  # it comes before new nodes, but not before a quota that is enough by itself
        later = remedies[remedies.index(reclaims[0]) :]
        assert not any(each.kind == "raiseQuota" and each.proved and not each.loses for each in later)
    remedies = [each for each in remedies if each not in reclaims]
    stops = [bool(each.loses or each.evicts or each.kind == "delete") for each in remedies if each.level == 1]
    others = stops[1:] if remedies[:1] and remedies[0].kind == "delete" else stops  # a deadlock or a leftover
    assert others == sorted(others), [each.change for each in remedies]


@pytest.mark.slow(one_in=8, ci_one_in=3)
@pytest.mark.parametrize("name", SAVED)
def test_remedies_that_stop_pods_rank_last_in_saved_clusters(name):
    with case_of(SAVED[name](), "Job/default/any") as case:
        for job in all_jobs(case.cluster, case.state, None):
            assert_harmless_first(
                why_job(case.cluster, job, now=case.now, budget=SearchBudget(100)).would_help
            )


@settings(max_examples=rounds(8, full=100), deadline=None)
@given(st.lists(st.tuples(st.integers(1, 8), st.booleans()), min_size=1, max_size=3), st.integers(1, 8))
def test_remedies_that_stop_pods_rank_last_in_random_clusters(used, asked):
    objects = [pod("train", gpu=asked)]
    for number, (gpus, is_cordoned) in enumerate(used):
        objects.append({**node(f"n{number}", gpu=8), "spec": {"unschedulable": is_cordoned}})
        objects.append(pod(f"other-{number}", gpu=gpus, nodeName=f"n{number}"))
    assert_harmless_first(helps(objects, "Pod/default/train"))


def test_no_change_scheduler_remedy_for_fractional_gpu_job():
    assert "changeScheduler" not in [each.kind for each in helps(CASES["kai-binder-reservation"]["items"])]


def test_delete_remedy_targets_pod_not_its_kai_generated_pod_group():
    (deletion,) = (each for each in helps(CASES["kai-fragmentation"]["items"]) if each.loses)
    assert deletion.change == "delete Pod small-0"


@pytest.mark.parametrize(
    ("other", "offered"),
    [
        pytest.param({"queue": "vision"}, [], id="another Queue"),
        pytest.param({"queue": "research"}, ["75"], id="the same Queue"),
        pytest.param({"queue": "research", "preemptibility": "non-preemptible"}, [], id="not preemptible"),
        pytest.param(
            {"queue": "research", "priorityClassName": "build-preemptible"}, [], id="no quota for 100"
        ),
    ],
)
def test_kai_priority_remedy_needs_preemptible_victim_in_same_queue(other, offered):
    objects = [each for each in deepcopy(CASES["kai-was-reclaimed"]["items"]) if each["kind"] != "Event"]
    for each in objects:
        if each["kind"] == "PodGroup" and each["metadata"]["name"].startswith("pg-other"):
            each["spec"] |= other
    assert [each.after for each in helps(objects) if each.kind == "raisePriority"] == offered


def test_remedy_for_preempted_job_waits_for_preemptor_and_stops_no_job():
    remedies = helps(CASES["kai-was-reclaimed"]["items"])
    assert "wait for Job other to finish" in [each.change for each in remedies]
    assert not any(each.loses for each in remedies)


def test_listed_objects_and_scheduler_store_give_same_remedies(sqlite_store):
    world = BindingWorld(LogReader(sqlite_store, "real"), {"a": 2, "b": 1})
    for name, size in (("old", 2), ("train", 3)):
        world.add_gang(name, size)
        world.run()
    nodes = [
        thing("Node", name, namespace="", status={"allocatable": {"cpu": str(cpu), "pods": "99"}})
        for name, cpu in world.nodes.items()
    ]
    message = "0/2 nodes are available: 2 Insufficient cpu."
    pods = [
        each if each["spec"].get("nodeName") else refused(each, message)
        for each in world.server.pods().values()
    ]
    stored = why_job(world.cluster, Ref("PodGroup", "ns", "train"), budget=SearchBudget(300)).would_help

    def figures(remedies):
        return [
            (each.kind, each.after, [(lost.subject, lost.pods) for lost in each.loses]) for each in remedies
        ]

    assert any(each.loses for each in stored)
    assert figures(helps([*nodes, *pods], "PodGroup/ns/train")) == figures(stored)
