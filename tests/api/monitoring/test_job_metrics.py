"""The metrics of jobs that have not started, and the page to which their alerts lead."""

import json
from threading import Event

import pytest
from prometheus_client.parser import text_string_to_metric_families
from starlette.testclient import TestClient

from ganger.api.access import AccessPolicy
from ganger.api.monitoring.job_metrics import JobMetrics
from ganger.api.monitoring.metrics_port import metrics_app
from ganger.domain.kube.times import SECOND
from ganger.interpreting.findings.cause_titles import cause_title
from ganger.record.progress import RecorderProgress
from ganger.sources.reading.files import open_file_source
from ganger.sources.reading.observation_source import ReadTally
from ganger.sources.reading.write_observations import write_sources_to_log
from ganger.store.errors import StoreUnavailable
from ganger.why.waiting.by_cause import JobsByCause
from ganger.why.waiting.many_jobs import ManyJobs
from support.objects.build import pod
from support.pages.html_pages import Page
from support.questions.asking import report
from support.running.api_world import PODS
from support.running.tokens import bearer, require_tokens

CAUSE = ("creation", "creation.serviceAccountMissing", "stuck")


@pytest.fixture
def recorded(api, tmp_path):
    """The same job lacks its ServiceAccount in `own`, `zzone` and `zztwo`."""
    objects = report("no-service-account")
    (home,) = {each["metadata"]["namespace"] for each in objects if each["kind"] == "Job"}
    text = json.dumps([each for each in objects if each["metadata"].get("namespace") == home])
    items = [each for each in objects if home not in json.dumps(each)]
    for place in ("own", "zzone", "zztwo"):
        items += json.loads(text.replace(home, place).replace('"uid": "', f'"uid": "{place}'))
    file = tmp_path / "cluster.json"
    file.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": items}))
    with open_file_source(file, file.name, ReadTally()) as source:
        assert write_sources_to_log(api.served.requests.cluster, api.clock, [source]) == []
    api.clusters.metrics.jobs.patience_s, api.clusters.metrics.jobs.pause = 60, 0
    return api


def _values(reply, name):
    """The samples of a metric by their labels, but for the cluster."""
    assert reply.status_code == 200, reply.text
    return {
        tuple(
            each.labels[label] for label in ("namespace", "stage", "code", "outlook") if label in each.labels
        ): each.value
        for family in text_string_to_metric_families(reply.text)
        for each in family.samples
        if each.name == f"ganger_unstarted_{name}"
    }


def test_unstarted_job_metrics_are_labelled_by_namespace_and_cause(recorded):
    first = recorded.client.get("/metrics")
    labels = [(place, *CAUSE) for place in ("own", "zzone", "zztwo")]
    assert _values(first, "jobs") == dict.fromkeys(labels, 1)
    assert _values(first, "gpus") == dict.fromkeys(labels, 8)
    assert "tune" not in first.text
    recorded.clock.advance_to(recorded.clock.now() + 30 * SECOND)
    waits = (
        _values(each, "longest_wait_seconds")[labels[0]] for each in (recorded.client.get("/metrics"), first)
    )
    assert next(waits) - next(waits) == 30


def test_namespaces_forbidden_to_the_scraper_are_summed_without_names(recorded):
    class Reader:
        """It may get `/metrics`, and list the Pods of `own`."""

        user, clusters = "prometheus", ("default",)

        def has_right(self, right):
            return getattr(right, "namespace", "own") == "own"

        def can_access_cluster(self, cluster):
            return cluster in self.clusters

        def authenticate(self, token):
            return self

    recorded.app.state.policy = AccessPolicy(reader := Reader())
    reply = recorded.client.get("/metrics", headers=bearer("prometheus"))
    assert _values(reply, "jobs") == {("own", *CAUSE): 1, ("", *CAUSE): 2}
    assert "zz" not in reply.text
    reader.clusters = ("other",)
    reply = recorded.client.get("/clusters/other/metrics", headers=bearer("prometheus"))
    assert _values(reply, "jobs") == {("", *CAUSE): 3}


@pytest.mark.parametrize(
    ("is_named", "places"), [(False, {"": 3}), (True, {"own": 1, "zzone": 1, "zztwo": 1})]
)
def test_unauthenticated_metrics_port_names_namespaces_only_if_enabled(recorded, is_named, places):
    jobs = JobMetrics([recorded.served.requests.cluster])  # a recorder gives the cluster that it writes
    jobs.patience_s = 60
    client = TestClient(metrics_app("default", RecorderProgress(), jobs=jobs, names_namespaces=is_named))
    assert _values(client.get("/metrics"), "jobs") == {(place, *CAUSE): n for place, n in places.items()}


def test_store_outage_leaves_job_metrics_and_their_timestamp_unchanged(recorded, monkeypatch, caplog):
    def gone(*_):
        raise StoreUnavailable("the store x cannot be reached")

    before = recorded.client.get("/metrics")
    assert _values(before, "checked_timestamp_seconds") == {(): recorded.clock.now() / SECOND}
    monkeypatch.setattr(JobsByCause, "refresh_jobs", gone)
    recorded.clock.advance_to(recorded.clock.now() + 900 * SECOND)
    after = recorded.client.get("/metrics")
    for name in ("jobs", "checked_timestamp_seconds"):
        assert _values(after, name) == _values(before, name)
    assert "were not checked: the store x cannot be reached" in caplog.text


def test_a_scrape_does_not_wait_for_a_slow_check_or_start_another_too_soon(recorded, monkeypatch):
    jobs, checks = JobMetrics([recorded.served.requests.cluster]), []
    monkeypatch.setattr(JobsByCause, "refresh_jobs", lambda *_: checks.append(go.wait()) or [])
    client, go = TestClient(metrics_app("default", RecorderProgress(), jobs=jobs)), Event()
    jobs.patience_s, jobs.pause = 0, 1e9
    assert not any(_values(client.get("/metrics"), "checked_timestamp_seconds").values())
    jobs.patience_s = 60
    go.set()
    for _ in range(3):
        assert _values(client.get("/metrics"), "checked_timestamp_seconds")[()] > 0
    assert checks == [True]


def test_scrape_during_a_check_reports_the_number_of_unchecked_jobs(recorded, monkeypatch):
    checked, is_at_third, go, check = [], Event(), Event(), ManyJobs.run_checks

    def slow_at_third(many, case):
        checked.append(case.ref)
        if len(checked) == 3:
            is_at_third.set()
            go.wait()
        return check(many, case)

    monkeypatch.setattr(ManyJobs, "run_checks", slow_at_third)
    jobs = JobMetrics([recorded.served.requests.cluster])
    client, jobs.patience_s = TestClient(metrics_app("default", RecorderProgress(), jobs=jobs)), 0
    client.get("/metrics")
    assert is_at_third.wait(60)
    during, jobs.patience_s = client.get("/metrics"), 60
    go.set()
    after = client.get("/metrics")
    counts = [
        (*_values(each, "jobs").values(), _values(each, "unchecked_jobs")[()]) for each in (during, after)
    ]
    assert counts == [(2, 1), (3, 0)]


def test_simulated_cluster_exports_no_unstarted_job_metrics(api):
    api.post(PODS, pod("a"))
    assert "ganger_unstarted" not in api.client.get("/metrics").text


@pytest.mark.slow
def test_why_page_lists_unstarted_jobs_by_cause_with_links(recorded):
    every = Page(recorded.client.get("/ui/why?namespace=").text).text
    assert "3 jobs have not started" in every
    assert f"{cause_title('creation.serviceAccountMissing')} 3 jobs" in every
    one = recorded.client.get("/clusters/default/ui/why?namespace=own").text
    assert "1 job in namespace own has not started" in Page(one).text
    assert 'id="creation.serviceAccountMissing"' in one
    link = "/clusters/default/ui/namespaces/own/job/tune"
    assert f'href="{link}"' in one
    assert "ServiceAccount" in recorded.client.get(link).raise_for_status().text
    without_pods = recorded.client.get("/ui/why?namespace=idle").text
    assert "Cannot tell whether a job in namespace idle is waiting" in without_pods


@pytest.mark.parametrize("path", ["/ui", "/ui/why"])
def test_why_page_shows_a_tenant_only_jobs_of_its_own_namespaces(recorded, tmp_path, path):
    require_tokens(recorded, tmp_path, ada={"namespaces": ["own"]})
    page = recorded.client.get(path, headers=bearer("ada")).raise_for_status().text
    assert "zz" not in page
    assert "1 job has not started" in Page(page).text
    assert "only the namespaces in which you may list Pods" in page
    assert recorded.client.get(f"{path}?namespace=zzone", headers=bearer("ada")).status_code == 403
