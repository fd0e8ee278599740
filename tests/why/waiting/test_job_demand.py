"""`why` counts the GPUs of a job in cards."""

import gc
import weakref

import msgspec
import pytest

from ganger.cli.text.overview import render_unstarted_jobs
from ganger.domain.state.state import State
from ganger.interpreting.gpus.cards import CARD
from ganger.why.case.job_gpus import gpu_counter_for
from ganger.why.waiting.by_cause import JobsByCause
from ganger.why.waiting.overview import unstarted_jobs_overview
from support.objects.mixed_gpus import WAYS, job_with, node_objects
from support.questions.asking import answer
from support.running.observed import added, observed


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize("phases", [(), ("Unbound",) * 3, ("Running", "Unbound")], ids=len)
@pytest.mark.parametrize("way", WAYS)
def test_gpu_demand_counts_both_existing_and_missing_pods(way, phases, tmp_path):
    with observed(
        tmp_path, added(*node_objects(way), *job_with(way, "a", 3, *phases)), listed=True
    ) as cluster:
        (job,) = JobsByCause(cluster).refresh_jobs()
    assert job.gpus == WAYS[way].of(3) * CARD


def test_json_and_text_have_exact_gpus(tmp_path):
    with observed(tmp_path, added(*node_objects("mig"), *job_with("mig", "a", 1)), listed=True) as cluster:
        jobs = unstarted_jobs_overview(cluster, None, None)
    (job,) = msgspec.to_builtins(jobs)["items"]
    assert job["exactGpus"] == 0.142857
    assert " 0.14 " in render_unstarted_jobs(jobs).plain


def test_overview_names_resource_whose_gpu_share_is_unknown(tmp_path):
    with observed(
        tmp_path, added(*node_objects("whole"), *job_with("memory", "a", 1)), listed=True
    ) as cluster:
        jobs = unstarted_jobs_overview(cluster, None, None)
    assert jobs.items[0].unknown_shares == ("gpu-memory",)
    assert "what share of a card is behind gpu-memory" in render_unstarted_jobs(jobs).plain


def test_remedy_reports_fractional_gpus_of_pod_it_stops():
    rival = job_with("time-slices", "rival", 1, "Running")
    others = job_with("time-slices", "others", 7, *["Running"] * 7)
    objects = [*node_objects("time-slices"), *rival, *others, *job_with("time-slices", "a", 1, "Unbound")]
    stops = next(each for each in answer(objects, "Job/team/a", forks=50).would_help if each.loses)
    assert [each.exact_gpus for each in stops.loses] == [0.25]
    assert "stops 1 Pod with 0.25 GPUs" in stops.others


@pytest.mark.slow
def test_cached_gpu_counts_do_not_keep_state_alive():
    state = State()
    assert gpu_counter_for(state) is gpu_counter_for(state)
    gone = weakref.ref(state)
    del state
    gc.collect()
    assert gone() is None
