"""The advice on busy clusters: simulated ones, and a day under a real Kueue. See also the properties."""

import csv
import re
from contextlib import closing

import pytest

from ganger.cli.main import run
from ganger.cli.text.short_answer import MAX_ANSWER_LINES
from ganger.counterfactuals.search_budget import SearchBudget
from ganger.counterfactuals.search_context import as_user_manifest
from ganger.domain.kube.kinds import POD
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.times import SECOND
from ganger.domain.state.snapshots.codec import copy_state
from ganger.store.engine import open_store
from ganger.store.log_reader import LogReader
from ganger.testing.manifests import configuration
from ganger.why.case.case import Case
from ganger.why.question import findings_with_remedies, why, why_job
from ganger.worker.batch import Request
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from support.commands.cli_world import Ganger
from support.objects.busy_clusters import BusyCluster
from support.paths import DATA
from support.questions.asking import answer
from support.questions.remedies import starts_after
from support.running.binding_world import BindingWorld
from support.running.live_cluster import Live
from support.stores.empty_store import open_new_store
from support.suite.rounds import rounds

DAY = DATA / "saved_clusters" / "day"


def harmless(told):
    """The tested remedies that leave this job and all other jobs as they are."""
    kinds = {"waitForJobs", "addNodes", "raiseQuota", "raiseQuota+addNodes", "waitForRetry"}
    return [e for e in told.would_help if e.proved and e.kind in kinds and not (e.evicts or e.loses)]


@pytest.mark.slow(one_in=4)
@pytest.mark.parametrize("policy", ["kube-scheduler", "gpu"])
@pytest.mark.parametrize("number", range(4))
def test_add_nodes_remedy_starts_job_or_a_rival_when_ganger_schedules(number, policy, tmp_path):
    """The worker schedules all rivals, which the answer has only counted."""
    busy = BusyCluster(number, waiting=(1, 3)[number % 2], kueue=False)
    with closing(open_new_store(tmp_path / "log.db")) as store:
        live = Live(store)
        settings = configuration(ganger={"policy": policy})
        live.cluster.execute_requests([Request(lambda batch: batch.configure(settings))])
        live.apply(*(as_user_manifest(each) | {"status": each["status"]} for each in busy.of_kind("Node")))
        live.apply(
            *(as_user_manifest(each) for each in busy.objects if each["kind"] not in ("Job", "Node"))
        ).settle()
        assert (live.cluster.state.policy is not None) == (policy == "gpu")
        waiting = list(live.cluster.state.queue.entities)
        ref = Ref.parse(waiting[len(waiting) // 2])
        case = Case(live.cluster, copy_state(live.cluster.state), live.clock.now(), ref)
        (nodes,) = (
            each
            for each in findings_with_remedies(case, SearchBudget(2000)).remedies
            if each.kind.json_name == "addNodes"
        )
        has_started = starts_after(live.cluster, live.clock, ref.kind, ref.key, nodes)
        assert has_started or set(nodes.rivals) - set(live.cluster.state.queue.entities)


def test_the_pods_of_another_scheduler_are_rivals_where_ganger_schedules(tmp_path):
    with closing(open_new_store(tmp_path / "log.db")) as store:
        world = BindingWorld(LogReader(store, "scheduled"), {"a": 1})
        for name, scheduler in (("running", "ganger"), ("wanted", "ganger"), ("other", "default-scheduler")):
            world.add_pod(name, {"schedulerName": scheduler})
            world.run()
        told = why(world.cluster, POD, "ns/wanted", budget=SearchBudget())
    (nodes,) = (each for each in told.would_help if each.kind == "addNodes")
    assert (nodes.for_job, nodes.rivals) == (1, ("Pod/ns/other",))


@pytest.mark.slow(one_in=8, ci_one_in=4)
@pytest.mark.parametrize("number", range(8))
def test_default_why_output_shows_a_wait_or_a_tested_remedy_within_line_limit(
    number, tmp_path, capsys, monkeypatch
):
    cluster = BusyCluster(number, waiting=40)
    job, saved = cluster.waiting[-1], cluster.save(tmp_path / "busy.json")
    code, out, _ = Ganger(capsys, monkeypatch)("why", f"job/{job.name}", "-n", job.team, "-f", saved)
    assert code == 1
    assert "(tested" in out or "Would help   wait for " in out
    assert len(out.splitlines()) <= MAX_ANSWER_LINES


def test_a_later_job_in_a_strict_queue_of_the_cohort_can_take_a_raised_quota():
    """Under a real Kueue, it got the quota."""
    cluster = BusyCluster(34, waiting=8, kueue=True)
    told = answer(cluster.objects, "Job/vision/j021", forks=300)
    (raised,) = (each for each in told.would_help if each.kind == "raiseQuota+addNodes")
    assert "Job/speech/j022" in raised.rivals


def test_cut_off_search_finds_harmless_remedy_and_lists_untried_kinds():
    cluster = BusyCluster(1, waiting=100, kueue=False)
    told = answer(cluster.objects, cluster.waiting[-1].subject, forks=12)
    assert told.would_help_cut_off
    assert harmless(told)
    assert "a higher priority" in told.would_help_not_tried
    assert "more nodes" not in told.would_help_not_tried


@pytest.fixture(scope="module")
def recorded_day(tmp_path_factory):
    path = str(tmp_path_factory.mktemp("day") / "log.db")
    assert run(["--store", path, "log", "import", str(DAY / "reclaim.jsonl.zst")]) == 0
    with closing(open_store(path, create=False)) as store:
        yield Cluster.open(store, "default", clock=VirtualClock(0))


@pytest.mark.slow
def test_each_long_wait_under_real_kueue_has_a_remedy_at_its_midpoint(recorded_day):
    jobs = recorded_day.state.read_objects["Job.batch"]
    rows = csv.DictReader((DAY / "reclaim.csv").read_text().splitlines())
    waits = {f"{row['team']}/{row['job']}": float(row["started"]) - float(row["submitted"]) for row in rows}
    long_waits = [key for key, seconds in waits.items() if seconds > 10]
    assert long_waits
    for key in long_waits[:: rounds(24, full=1)]:
        now = recorded_day.event(jobs[key].arrival).at + int(waits[key] * SECOND / 2)
        at = {"position": recorded_day.log.position_at(now), "now": now}
        told = why_job(recorded_day, Ref.parse(f"Job/{key}"), budget=SearchBudget(None), **at)
        assert harmless(told) or re.match("wait for .* ahead of it", told.would_help[0].change), key


def test_raising_quota_and_adding_nodes_are_combined_in_one_remedy(recorded_day):
    told = why_job(recorded_day, Ref.parse("Job/speech/j136"), position=3677, budget=SearchBudget(None))
    assert told.findings[0].overtaking.startswith("7 later jobs ")
    assert told.findings[0].summary.endswith("ClusterQueue speech has 2 free")
    wait, more, *others = told.would_help
    assert any(
        each.change.startswith("set queueingStrategy of ClusterQueue speech to Strict") for each in others
    )
    assert (wait.kind, wait.proved, more.proved) == ("waitForJobs", True, True)
    assert more.change.endswith("nvidia.com/gpu, and first add 2 nodes like gpu-0")


def test_just_freed_quota_overrides_stale_kueue_message_only_briefly(recorded_day):
    """Kueue admitted the job half a second later. A minute later, its old message would be a dispute."""
    job, at = Ref.parse("Job/vision/j067"), recorded_day.event(1308).at
    assert why_job(recorded_day, job, position=1308).findings[0].code == "queue.hasQuota"
    later = why_job(recorded_day, job, position=1308, now=at + 60 * SECOND)
    assert later.findings[0].code == "queue.quotaExceeded"


def test_quota_that_a_queue_may_borrow_is_not_called_free(recorded_day):
    told = why_job(recorded_day, Ref.parse("Job/vision/j055"), position=1308)
    assert told.findings[0].summary.endswith("ClusterQueue vision can get 13 with borrowing")
    figures = "the queue's nominalQuota is 24, with 30 in use, and it can borrow 13 more"
    assert told.findings[0].clauses[1] == figures


def test_a_search_that_ends_before_the_first_raise_names_quota_and_nodes_as_not_tried():
    told = answer(BusyCluster(1, waiting=8, kueue=True).objects, "Job/vision/j009", forks=1)
    assert [each.kind for each in harmless(told)] == ["waitForJobs"]
    assert "more quota with more nodes" in told.would_help_not_tried
