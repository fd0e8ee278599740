"""The list of all jobs shares work among them, and still finds what `why` finds for each."""

import pytest
from msgspec.structs import replace

from ganger.domain.findings.phrase import Ref
from ganger.domain.state.state import State
from ganger.queries.overview import unstarted_jobs
from ganger.queries.why.checks.scheduling.no_room import NoRoom
from ganger.queries.why.question import why_job
from support.objects.build import group, node, pod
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


def test_each_job_has_the_findings_of_why(cluster):
    jobs = unstarted_jobs(cluster, cluster.state.copy(), cluster.state.at, None)
    assert len(jobs) == 9
    for each in jobs:
        ref, now = Ref(each.job.kind, each.job.namespace, each.job.name), cluster.state.at
        assert each.findings == why_job(cluster, ref, now=now, level=0).findings
        assert each.findings == tuple(map(without_line, why_job(cluster, ref, now=now).findings))


def without_line(finding):
    """Only the answer about a single job tells of the other jobs that wait, and of the users."""
    line = [
        each
        for each in finding.clauses
        if each.startswith(("8 other jobs wait", "nvidia.com/gpu is used by"))
    ]
    clauses = tuple(each for each in finding.clauses if each not in line)
    return replace(finding, clauses=clauses, text=finding.text.replace("; ".join(["", *line]), ""))


def test_equal_jobs_are_checked_once_and_all_on_one_copy(cluster, monkeypatch):
    calls, copy, run = [], State.fork, NoRoom.run
    monkeypatch.setattr(State, "fork", lambda state: calls.append("copy") or copy(state))
    monkeypatch.setattr(NoRoom, "run", lambda check, case: calls.append("check") or run(check, case))
    unstarted_jobs(cluster, cluster.state, cluster.state.at, None)
    assert (calls.count("copy"), calls.count("check")) == (1, 2 + 3)  # the findings of `wide` name its Pod
