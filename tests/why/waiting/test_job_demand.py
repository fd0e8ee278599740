"""`why` counts the GPUs of a job in cards."""

import gc
import weakref

import msgspec
import pytest

from ganger.cli.text.overview import render_overview
from ganger.domain.gpus.cards import CARD
from ganger.domain.state.state import State
from ganger.why.case.job_gpus import gpu_counts_for
from ganger.why.waiting.by_cause import JobsByCause
from ganger.why.waiting.overview import overview_at
from support.objects.mixed_gpus import WAYS, job_with, supply
from support.questions.asking import answer
from support.running.observed import added, observed


@pytest.mark.parametrize("phases", [(), ("Unbound",) * 3, ("Running", "Unbound")], ids=len)
@pytest.mark.parametrize("way", WAYS)
def test_the_pods_that_a_job_has_and_lacks(way, phases, tmp_path):
    with observed(tmp_path, added(*supply(way), *job_with(way, "a", 3, *phases)), listed=True) as cluster:
        (job,) = JobsByCause(cluster).refresh_jobs()
    assert job.gpus == WAYS[way].of(3) * CARD


def test_programs_get_both_figures_and_people_the_exact_one(tmp_path):
    with observed(tmp_path, added(*supply("mig"), *job_with("mig", "a", 1)), listed=True) as cluster:
        jobs = overview_at(cluster, None, None)
    (job,) = msgspec.to_builtins(jobs)["items"]
    assert (job["gpus"], job["exactGpus"]) == (1, 0.142857)
    assert " 0.14 " in render_overview(jobs).plain


def test_a_share_that_is_a_guess_is_named(tmp_path):
    with observed(tmp_path, added(*supply("whole"), *job_with("memory", "a", 1)), listed=True) as cluster:
        jobs = overview_at(cluster, None, None)
    assert jobs.items[0].unknown_shares == ("gpu-memory",)
    assert "what share of a card is behind gpu-memory" in render_overview(jobs).plain


def test_a_remedy_stops_a_part_of_a_card():
    rival = job_with("time-slices", "rival", 1, "Running")
    others = job_with("time-slices", "others", 7, *["Running"] * 7)
    objects = [*supply("time-slices"), *rival, *others, *job_with("time-slices", "a", 1, "Unbound")]
    stops = next(each for each in answer(objects, "Job/team/a", forks=50).would_help if each.loses)
    assert [(each.gpus, each.exact_gpus) for each in stops.loses] == [(1, 0.25)]
    assert "stops 1 Pod with 0.25 GPUs" in stops.others


def test_the_counts_do_not_keep_their_state():
    state = State()
    assert gpu_counts_for(state) is gpu_counts_for(state)
    gone = weakref.ref(state)
    del state
    gc.collect()
    assert gone() is None
