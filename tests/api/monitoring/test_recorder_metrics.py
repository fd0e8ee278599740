"""The metrics and probes of a recorder, and the dashboard and alerts that use them."""

import json
import re
import shutil
import subprocess
import sys
from contextlib import closing
from functools import cache
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest
import yaml
from prometheus_client.parser import text_string_to_metric_families
from prometheus_client.samples import Sample
from starlette.testclient import TestClient

from ganger.api.monitoring.job_metrics import JobMetrics
from ganger.api.monitoring.metrics_port import metrics_app
from ganger.interpreting.findings.finding import Outlook
from ganger.record.progress import KindStats, RecorderProgress
from ganger.schedule.scheduler_metrics import SchedulerMetrics
from ganger.store.background_verifier import BackgroundVerifier
from ganger.store.log_reader import LogReader
from ganger.store.space import SpaceWatch
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from support.objects.submitted_jobs import cron_job_of, job
from support.paths import DATA, REPO
from support.questions.asking import case_of, report
from support.stores.empty_store import open_new_store

DASHBOARD = json.loads((REPO / "examples/monitoring/dashboard.json").read_text())
ALERTS = yaml.safe_load((REPO / "examples/monitoring/alerts.yaml").read_text())["groups"][0]["rules"]
QUERIES = {
    **{rule["alert"]: (rule["expr"], rule["annotations"]["summary"]) for rule in ALERTS},
    **{
        f"{panel['title']} {target['refId']}": (target["expr"], target["legendFormat"])
        for panel in DASHBOARD["panels"]
        for target in panel["targets"]
    },
    **{
        each["name"]: (each["query"], "")
        for each in DASHBOARD["templating"]["list"]
        if each["type"] == "query"
    },
}
"""Each query, with the text that shows its labels."""
OF_THE_LEADER = ' and on (job, instance) leader_election_master_status{cluster="$cluster"} == 1'
PODS = KindStats(objects=2, behind_s=3, watched=True, lists=4, expired=5, silent_connections=6)


def _client(pods: KindStats | None = PODS, age_s: float = 0) -> TestClient:
    progress = RecorderProgress()
    with progress.locked_stats() as figures:
        figures.counted_at = 1000
        figures.events, figures.bytes_read, figures.not_understood = 7, 8, 9
        figures.agreements["differs"] = 10
        if pods is not None:
            figures.kinds["pods"] = pods
    return TestClient(metrics_app("prod", progress, lambda: 1000 + age_s))


def _samples(age_s: float = 0) -> list[Sample]:
    text = _client(age_s=age_s).get("/metrics").text
    return [sample for family in text_string_to_metric_families(text) for sample in family.samples]


def _values(age_s: float = 0) -> dict[str, float]:
    return {
        " ".join([each.name.removeprefix("ganger_recorder_"), *each.labels.values()]): each.value
        for each in _samples(age_s)
        if not each.name.startswith("process_")
    }


def test_each_recorder_counter_and_gauge_is_exported_as_a_metric() -> None:
    assert _values() == {
        "watched prod pods": 1,
        "objects prod pods": 2,
        "behind_seconds prod pods": 3,
        "lists_total prod pods": 4,
        "expired_versions_total prod pods": 5,
        "silent_connections_total prod pods": 6,
        "events_total prod": 7,
        "read_bytes_total prod": 8,
        "not_understood_total prod": 9,
        "advice_total differs prod": 10,
        "advice_total agrees prod": 0,
        "advice_total notJudged prod": 0,
    }


def test_behind_seconds_metric_grows_while_the_recorder_hangs() -> None:
    assert _values(age_s=100)["behind_seconds prod pods"] == 103


@pytest.mark.parametrize(
    ("pods", "age_s", "live", "ready"),
    [
        pytest.param(PODS, 0, 200, (200, "ok"), id="records"),
        pytest.param(None, 0, 200, (503, "[-]no kind is listed yet"), id="starts"),
        pytest.param(KindStats(behind_s=900), 0, 200, (503, "[-]pods are not watched"), id="no API server"),
        pytest.param(
            KindStats(behind_s=900, watched=True), 0, 200, (503, "[-]pods are 900s behind"), id="no store"
        ),
        pytest.param(PODS, 600, 200, (503, "[-]pods are 603s behind"), id="a long step"),
        pytest.param(PODS, 601, 500, (503, "[-]pods are 604s behind"), id="hangs"),
    ],
)
def test_readyz_fails_if_recorder_lags_and_livez_only_if_it_hangs(
    pods: KindStats | None, age_s: float, live: int, ready: tuple[int, str]
) -> None:
    client = _client(pods, age_s)
    reply = client.get("/readyz")
    assert (reply.status_code, reply.text) == ready
    assert client.get("/livez").status_code == live


@cache
def _job_samples() -> list[Sample]:
    """Return the samples about jobs and gangs of `ganger schedule`, where a job and a next run are stuck."""
    with case_of([*report("taint"), cron_job_of(job(1, 64), "nightly")], "Job/any/tune") as case:
        jobs = JobMetrics([case.cluster])
        jobs.patience_s = 60
        app = metrics_app("prod", RecorderProgress(), scheduler=SchedulerMetrics(case.cluster), jobs=jobs)
        families = text_string_to_metric_families(TestClient(app).get("/metrics").text)
    samples = (each for family in families for each in family.samples)
    return [each for each in samples if re.search("unstarted|next_runs|short|_gpus|job_wait", each.name)]


@cache
def _scheduler_samples() -> list[Sample]:
    """Return all samples that `ganger schedule` exports for a cluster in which it decides."""
    with TemporaryDirectory() as folder, closing(open_new_store(Path(folder, "log.db"))) as store:
        figures = SchedulerMetrics(Cluster.open(store, "prod", clock=VirtualClock(0)))
        verifier = BackgroundVerifier(store)
        verifier.add_log(LogReader(store, "prod"), until=0)
        space = SpaceWatch(store)
        space.check()
        app = metrics_app("prod", RecorderProgress(), scheduler=figures, verifier=verifier, space=space)
        text = TestClient(app).get("/metrics").text
    return [each for family in text_string_to_metric_families(text) for each in family.samples]


def _not_exported(query: str, text: str) -> set[str]:
    """The metrics, labels and values of labels that `query` and `text` use, and a scheduler lacks."""
    samples = _samples() + _job_samples() + _scheduler_samples()
    query = query.replace(OF_THE_LEADER, "")
    bare = re.sub(r'"[^"]*"|\[.*?\]', "", query)
    words = set(re.findall(r"\b[a-z_]\w*\b(?! ?\()", bare)) - {"and", "or", "unless", "offset"}
    metrics = words & {each.name for each in samples}
    shown = set(re.findall(r"\{\{ ?(?:with )?(?:\$labels\.)?(\w+)", text)) - {"else", "end"}
    missing = set() if metrics else set(words)
    for metric in metrics:
        pairs = {pair for each in samples if each.name == metric for pair in each.labels.items()}
        if not pairs:
            continue  # of the process, which has only the labels that Prometheus adds
        known = {"job", "instance", "sum", "min", "max", *metrics, *dict(pairs)}
        missing |= (words | shown) - known
        missing |= {value for _, value in set(re.findall(r'(\w+)!?="(\w+)"', query)) - pairs}
    for kept in re.findall(r" by \((.*?)\)", query):
        missing |= shown - set(kept.split(", "))
    return missing


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize("name", QUERIES)
def test_dashboard_and_alert_queries_use_only_exported_metrics(name: str) -> None:
    query, text = QUERIES[name]
    if "process_" in query and sys.platform != "linux":
        pytest.skip("the metrics of a process come from /proc")
    assert _not_exported(query, text) == set()


@pytest.mark.parametrize(
    ("query", "text", "missing"),
    [
        ("rate(ganger_lists[1h])", "", "ganger_lists"),
        ("ganger_recorder_objects / ganger_lists", "", "ganger_lists"),
        ("sum by (resource) (ganger_recorder_events_total)", "", "resource"),
        ('ganger_recorder_advice_total{agreement="same"}', "", "same"),
        ("ganger_recorder_objects", "{{kind}}", "kind"),
        ("sum by (cluster) (ganger_recorder_objects)", "{{ $labels.resource }}", "resource"),
    ],
)
def test_query_checker_detects_unknown_metrics_labels_and_values(query: str, text: str, missing: str) -> None:
    assert _not_exported(query, text) == {missing}


def test_dashboard_names_exactly_the_recorder_metrics() -> None:
    named = set(re.findall(r"ganger_recorder_\w+", json.dumps(DASHBOARD)))
    assert named == {each.name for each in _samples() if each.name.startswith("ganger_")}


def test_outlook_label_values_in_queries_match_the_outlook_enum() -> None:
    patterns = re.findall(r'outlook[!=]~?"(.*?)"', " ".join(query for query, _ in QUERIES.values()))
    assert {each for pattern in patterns for each in pattern.split("|")} == set(Outlook)


@pytest.mark.slow
def test_alert_rules_pass_their_promtool_test_cases() -> None:
    if (promtool := shutil.which("promtool")) is None:
        pytest.skip("promtool is not installed")
    cases = DATA / "alert_cases.yaml"
    done = subprocess.run([promtool, "test", "rules", cases], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr


def test_progress_log_line_adds_a_hang_of_the_loop_to_the_lag() -> None:
    figures = RecorderProgress().figures()
    figures.kinds["pods"] = PODS
    assert figures.format_status_line(figures, 60, figures.counted_at + 40).endswith("43.0s behind")
