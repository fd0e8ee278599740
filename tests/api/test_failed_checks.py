"""If the check of one job fails, each list says so in that job's row, and has the other jobs."""

from unittest.mock import Mock

import pytest

from ganger.cli.main import run
from ganger.counterfactuals import search_budget
from ganger.domain.kube.times import SECOND
from ganger.store.errors import StoreError
from ganger.why.case.case import Case
from ganger.why.checks import runner
from ganger.why.waiting.by_cause import JobsByCause
from ganger.why.waiting.overview import unstarted_jobs_overview
from support.commands.agent import in_process
from support.objects.build import node, pod
from support.pages.html_pages import Page
from support.paths import REPO

CODE = "controller.checkFailed"
SUMMARY = "ganger's check failed with KeyError"
KUEUE = REPO / "examples" / "clusters" / "kueue.json"


@pytest.fixture(params=["its checks", "its objects"])
def errors(request, monkeypatch):
    """Return the errors to raise, by the name of the job."""
    by_name = {"train": KeyError("other-tenant")}

    def with_errors(function):
        def fail_or_call(case, *more):
            if case.ref.name in by_name:
                raise by_name[case.ref.name]
            return function(case, *more)

        return fail_or_call

    monkeypatch.setattr(search_budget, "SURVIVED_ERRORS", (Exception,))
    if request.param == "its checks":
        monkeypatch.setattr(runner, "run_stage_checks", with_errors(runner.run_stage_checks))
    else:
        monkeypatch.setattr(Case.job, "func", with_errors(Case.job.func))
    return by_name


@pytest.fixture
def cluster(api):
    api.served.requests.cluster.apply([node("n", cpu="1"), pod("train", cpu="2"), pod("tune", cpu="2")])
    api.settle()
    return api.served.cluster


def test_route_and_page_show_the_failure_and_only_the_log_has_its_message(api, cluster, errors, caplog):
    answer = api.get("/ganger/v1/why")
    failed, other = answer["items"]
    assert (failed["job"]["name"], failed["started"], failed["outlook"]) == ("train", None, "unknown")
    assert failed["findings"][0]["code"] == CODE
    assert answer["lacks"] == ["ganger failed to check 1 job, whose cause and GPUs are unknown"]
    page = Page(api.client.get("/ui").text).text
    assert SUMMARY in page
    assert "tune" in page
    assert "other-tenant" not in f"{answer} {page}"
    assert "Pod/default/train failed: KeyError('other-tenant')" in caplog.text
    errors.clear()
    assert other in api.get("/ganger/v1/why")["items"]


def test_whatif_shows_the_failure_among_the_jobs_that_still_wait(api, cluster, errors):
    answer = api.client.post("/ganger/v1/whatif", json={"apply": [node("m", cpu="1")]}).json()
    assert [each["because"] == SUMMARY for each in answer["stillWaiting"]] == [True, False]


def test_metrics_count_the_failure_until_a_check_succeeds(api, cluster, errors):
    cluster.refresh()  # as a scrape does
    by_cause = JobsByCause(cluster)
    failed, other = by_cause.refresh_jobs()
    assert failed.code == CODE != other.code
    errors.clear()
    api.clock.advance_to(api.clock.now() + 60 * SECOND)
    assert [job.code for job in by_cause.refresh_jobs()] == [other.code] * 2


def test_command_and_agent_show_the_failure(errors, capsys):
    assert run(["why", "-A", "-f", str(KUEUE)]) == 1
    assert SUMMARY in capsys.readouterr().out
    with in_process(KUEUE) as agent:
        assert agent.ask("pending")["causes"][CODE] == 1


def test_queue_shows_the_failure_of_a_gated_gang(monkeypatch, capsys):
    monkeypatch.setattr(search_budget, "SURVIVED_ERRORS", (Exception,))
    monkeypatch.setattr("ganger.queue.observed_queue.first_finding_of_queue", Mock(side_effect=KeyError))
    run(["queue", "-f", str(KUEUE)])
    assert f"when Kueue admits it: {SUMMARY}" in capsys.readouterr().out


def test_error_of_the_store_fails_the_whole_list(cluster, errors):
    errors["train"] = StoreError("the disk has failed")
    with pytest.raises(StoreError):
        unstarted_jobs_overview(cluster, None, None)
