"""Generates docs/reference/metrics.md from the collectors and alerts, and runs the example of monitor.md."""

import asyncio
import json
import re
import subprocess
from contextlib import closing
from types import SimpleNamespace
from typing import get_args

import yaml
from prometheus_client.parser import text_string_to_metric_families

from ganger.api.monitoring.job_metrics import JobMetrics
from ganger.api.monitoring.metrics import DamageMetrics, Metrics
from ganger.api.monitoring.recorder_metrics import RecorderMetrics
from ganger.api.monitoring.scheduler_metrics import create_scheduler_metrics
from ganger.api.monitoring.space_metrics import SpaceMetrics
from ganger.domain.kube.kinds import kind_of
from ganger.domain.scheduling.gpu.reservation import ReservationPurpose
from ganger.interpreting.findings.finding import Outlook
from ganger.record.obstacles import ObstacleReason
from ganger.record.progress import KindStats, RecorderProgress
from ganger.schedule.scheduler_metrics import SchedulerMetrics
from ganger.store.background_verifier import BackgroundVerifier
from ganger.store.log_reader import LogReader
from ganger.store.space import StoreSpace
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from support.api_servers.changing_api_server import ChangingApiServer
from support.commands.record_process import RecordProcess
from support.manual.markdown import REFERENCE, table, with_generated
from support.objects.submitted_jobs import cron_job_of, job
from support.paths import REPO
from support.questions.asking import case_of, report
from support.stores.empty_store import open_new_store
from support.stores.waiting import wait_for


def job_families():
    with case_of([*report("taint"), cron_job_of(job(1, 64), "nightly")], "Job/any/tune") as case:
        jobs = JobMetrics([case.cluster])
        jobs.patience_s = 60
        text = asyncio.run(jobs.prometheus_text(lambda *_: True))
    return list(text_string_to_metric_families(text.decode()))


def recorder_families():
    progress = RecorderProgress()
    with progress.locked_stats() as figures:
        figures.kinds["pods"] = KindStats()
    return RecorderMetrics("prod", progress).collect()


def scheduler_families(folder):
    with closing(open_new_store(folder / "log.db")) as store:
        figures = SchedulerMetrics(Cluster.open(store, "prod", clock=VirtualClock(0)))
        metrics = create_scheduler_metrics(figures)
        for entity in ("Pod/a/b", "PodGroup/a/b"):
            figures.record_attempt_duration(SimpleNamespace(entity=entity, outcome="scheduled"), 1)
        return [*metrics.current.collect(), *metrics.registry.collect()]


def verification_families(folder):
    with closing(open_new_store(folder / "verified.db")) as store:
        verifier = BackgroundVerifier(store)
        verifier.add_log(LogReader(store, "prod"), 0)
        return DamageMetrics(verifier).collect()


def space_families():
    return SpaceMetrics("prod", SimpleNamespace(latest=StoreSpace(1, 1, 2))).collect()


def metric_table(families):
    rows = []
    for family in families:
        assert family.samples, f"{family.name} needs a sample here, to show its labels"
        name = f"{family.name}_total" if family.type == "counter" else family.name
        labels = ", ".join(f"`{each}`" for each in family.samples[0].labels if each != "le")
        rows.append((f"`{name}`", family.type, labels, family.documentation))
    return table(("metric", "type", "labels", "help"), rows)


def alert_table():
    text = (REPO / "examples/monitoring/alerts.yaml").read_text()
    comments = re.findall(r"((?: +# .*\n)+) +- alert:", text)
    rows = [
        (f"`{rule['alert']}`", rule["labels"]["severity"], rule.get("for", "0m"), comment.replace("# ", ""))
        for rule, comment in zip(yaml.safe_load(text)["groups"][0]["rules"], comments, strict=True)
    ]
    return table(("alert", "severity", "for", "what it means, and what to do"), rows)


def test_metrics_reference_has_every_metric_and_alert(tmp_path, golden_page):
    jobs, scheduler = job_families(), scheduler_families(tmp_path)
    of_server = {each.name for each in Metrics().registry.collect()}
    parts = {
        "jobs": metric_table(each for each in jobs if "unstarted" in each.name),
        "next runs": metric_table(each for each in jobs if "next_runs" in each.name),
        "gpus": metric_table(each for each in jobs if not re.search("unstarted|next_runs", each.name)),
        "recorder": metric_table(recorder_families()),
        "scheduling": metric_table(each for each in scheduler if each.name in of_server),
        "scheduler": metric_table(each for each in scheduler if each.name not in of_server),
        "verification": metric_table(verification_families(tmp_path)),
        "space": metric_table(space_families()),
        "alerts": alert_table(),
    }
    page = REFERENCE / "metrics.md"
    golden_page(page, with_generated(page, parts))
    label_values = (*get_args(ObstacleReason), *Outlook, *ReservationPurpose)
    assert [each for each in label_values if f"`{each}`" not in page.read_text()] == []


def test_recorder_exports_the_series_that_the_guide_shows(tmp_path):
    page = (REPO / "docs/monitor.md").read_text()
    (options,) = re.findall(r"^    ganger record (.+)", page, re.MULTILINE)
    ((command, shown),) = re.findall(r"^    \$ (.+)\n    (.+)", page, re.MULTILINE)
    with ChangingApiServer().running() as server:
        for item in json.loads((REPO / "examples/clusters/native.json").read_text())["items"]:
            if item["kind"] != "Event":
                server.put(kind_of(item), item)
        with closing(RecordProcess(server.url, str(tmp_path / "ganger.db"), tmp_path)) as recorder:
            recorder.start(*options.replace("8471", "0").split())
            recorder.wait_for_note("metrics at ")
            (address,) = re.findall(r"metrics at http://([\d.:]+)", recorder.notes())
            command = command.replace("localhost:8471", f"--noproxy '*' {address}")
            wait_for(lambda: subprocess.getoutput(command) == shown)
