"""`whatif` says of a manifest what `why` says of the job after its submission."""

import re

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from ganger.interpreting.workloads.jobs.registry import READERS
from ganger.testing.manifests import node, pod
from support.objects.busy_clusters import BusyCluster, busy_clusters
from support.objects.sample_jobs import OWN_KIND, SAMPLES
from support.questions.asking import answer
from support.questions.submitting import as_written, whatif_submit, without_job
from support.suite.rounds import rounds


@pytest.mark.slow
@settings(max_examples=rounds(2, full=100), deadline=None)
@given(busy_clusters(waiting=(1, 2, 5, 12)))
@example(BusyCluster(299, waiting=1))  # the Pods of a Job in Kueue fit only in turn
@example(BusyCluster(16138, waiting=5))  # only a search finds that its Pods can run in turn
@example(BusyCluster(820, waiting=2))  # a job is ahead of its second Pod, but not of its first
@example(BusyCluster(10203, waiting=12))  # the jobs ahead depend on which running job is waited for
@example(BusyCluster(158, waiting=2))
def test_whatif_of_newest_waiting_job_gives_same_verdict_and_cause_as_why(cluster):
    job = cluster.waiting[-1]
    before = answer(cluster.objects, job.subject, forks=200)
    others, written = without_job(cluster, job)
    after = whatif_submit(others, written)
    assert (before.started, after.starts) == (False, False)
    assert after.findings[0].code == before.findings[0].code
    # `why` also says if the job only has to wait, but gives no outlook if the scheduler disagrees.
    shorter, longer = (before, after) if before.findings[0].agrees is False else (after, before)
    assert shorter.findings[0].summary in longer.findings[0].summary
    part, whole = (each.findings[0].standing or "" for each in (shorter, longer))
    if not job.is_gang and job.pods > 1 and before.findings[0].stage == "scheduling":
        # `why` counts the jobs ahead of such a Job's next Pod, and `whatif` those ahead of all its Pods.
        part, whole = (re.sub(r" behind (at least )?\d+ jobs?", "", each) for each in (part, whole))
    assert part in whole


WITHOUT_TEMPLATES = {"Workflow.argoproj.io"}


def nodes_to_add(told):
    return {each.for_job for each in told.would_help if each.kind == "addNodes" and each.proved}


def proved_remedy_kinds(told):
    return {each.kind for each in told.would_help if each.proved}


@pytest.mark.slow(one_in=30, ci_one_in=7)
@pytest.mark.parametrize(
    "kind", sorted({OWN_KIND, *(each.declared.name for each in READERS)} - WITHOUT_TEMPLATES)
)
@settings(max_examples=rounds(1, full=4), deadline=None)
@given(size=st.integers(2, 6), gpus=st.sampled_from([4, 8]), nodes=st.integers(1, 3))
@example(size=3, gpus=8, nodes=2)
@example(size=3, gpus=8, nodes=1)
def test_whatif_and_why_agree_on_cause_and_nodes_to_add_for_each_job_kind(kind, size, gpus, nodes):
    """The nodes have 8 GPUs each, so arithmetic judges both answers."""
    sample, lacking = SAMPLES[kind](size, gpus), -(-size * gpus // 8) - nodes
    cluster = [node(f"n{each}", cpu="64", memory="512Gi", gpu=8) for each in range(nodes)]
    probes = (pod("probe", node="n0", namespace=each) for each in ("team", "kube-system"))
    cluster += [each | {"status": {"phase": "Running"}} for each in probes]
    after = whatif_submit(cluster, list(map(as_written, sample.written)))
    assert after.starts is (lacking <= 0), after
    if lacking > 0:
        without_pods = answer([*cluster, *sample.written], after.subject, forks=200)
        pods = [each for each in sample.children if each["kind"] == "Pod"]
        for index, each in enumerate(pods[: nodes * 8 // gpus]):
            each["spec"]["nodeName"], each["status"] = f"n{index % nodes}", {"phase": "Running"}
        before = answer([*cluster, *sample.written, *sample.children], after.subject, forks=200)
        assert after.findings[0].code == before.findings[0].code
        counted = f"needs {size} nodes with 8 nvidia.com/gpu, and there (is|are) only {nodes}$"
        if gpus == 4:
            counted = f"{size} Pods with 4 nvidia.com/gpu each, and only {2 * nodes} will fit"
        if kind in ("Job.batch", "CronJob.batch"):
            counted += f"|(next Pod|one more Pod, it) needs (a|1 more) node with {gpus} nvidia.com/gpu free"
        assert re.search(counted, after.cause)
        assert re.search(counted, before.findings[0].summary)
        # For a Job without indexes, `why` tests the next Pod, and `whatif` all Pods.
        is_in_turn = kind in ("Job.batch", "CronJob.batch") and lacking > 1
        assert (nodes_to_add(after), nodes_to_add(before)) == ({lacking}, {1 if is_in_turn else lacking})
        assert is_in_turn == any("starts some" in e.change for e in before.would_help if e.kind == "addNodes")
        assert proved_remedy_kinds(after) >= proved_remedy_kinds(before) | proved_remedy_kinds(without_pods)
        # No operator runs here. So `why` offers a change of the Pods that an operator composes without proof.
        assert proved_remedy_kinds(after) <= {
            each.kind for each in (*before.would_help, *without_pods.would_help)
        }
