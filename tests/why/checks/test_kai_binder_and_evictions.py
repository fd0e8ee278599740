"""KAI's binder, its evictions and `gpu-memory`, on clusters that were saved beside KAI."""

import gzip
import json
import re
from io import BytesIO

import pytest

from ganger.domain.kube.phrase import Audience
from ganger.exporting.redact import redact_log
from ganger.history.lookup.jobs import all_jobs
from ganger.store.files.importing import import_log
from ganger.why.answer.headline import agreement_text_by_quote, warnings_not_yet_shown
from ganger.why.checks.runner import findings_of
from ganger.why.question import why_job
from ganger.worker.cluster import Cluster
from support.commands.cli_world import Ganger
from support.paths import DATA
from support.questions.asking import answer, case_of, codes

TRAIN = "Job/default/train"
LONG_AGO = "2026-01-01T00:00:00Z"


def saved(name):
    return json.loads(gzip.decompress((DATA / "saved_clusters/binder/cases.json.gz").read_bytes()))[name]


def of_kind(objects, kind):
    return [each for each in objects if each["kind"] == kind]


def text_of(objects, code):
    return next((each.text for each in answer(objects, TRAIN).findings if each.code == code), "")


@pytest.mark.parametrize(
    ("metadata", "status", "expected"),
    [
        pytest.param({}, {}, ("binding.waitsForBinder", "waits"), id="new"),
        pytest.param({"creationTimestamp": LONG_AGO}, {}, ("binding.waitsForBinder", "blocks"), id="old"),
        pytest.param(
            {}, {"phase": "Failed", "reason": "timeout"}, ("binding.binderFailed", "waits"), id="error"
        ),
        pytest.param(
            {},
            {"phase": "Failed", "reason": "pods is forbidden"},
            ("binding.binderFailed", "blocks"),
            id="denied",
        ),
    ],
)
def test_bind_request_gives_binder_finding_by_its_age_and_status(metadata, status, expected):
    objects = saved("binder-down")
    for request in of_kind(objects, "BindRequest"):
        request["metadata"] |= metadata
        request["status"] = status
    assert [each for each in codes(answer(objects, TRAIN)) if "notRead" not in each[0]] == [expected]


def test_bind_request_of_an_earlier_pod_is_ignored():
    objects = saved("binder-down")
    for request in of_kind(objects, "BindRequest"):
        request["metadata"]["ownerReferences"][0]["uid"] = "earlier"
    assert not text_of(objects, "binding.waitsForBinder")


def test_failed_gpu_reservation_pod_is_named_except_to_tenants():
    with case_of(saved("binder-reservation"), TRAIN) as case:
        sentence = findings_of(case)[0].sentence
    text = Audience().render(sentence)
    assert "gpu-reservation-34b99a0abed5e25e" in text
    assert "resource-reservation cannot be pulled" in text
    for_tenant = Audience.for_tenant("default").render(sentence)
    assert "a Pod in another namespace" in for_tenant
    assert not re.search("gpu-reservation|resource-reservation|pulled", for_tenant)


@pytest.mark.parametrize(
    ("action", "verb"),
    [("reclaim", "reclaimed"), ("preempt", "preempted"), ("consolidation", "consolidated")],
)
def test_eviction_finding_names_the_action_and_the_preemptor_job(action, verb):
    objects = saved("was-reclaimed")
    for event in of_kind(objects, "Event"):
        if event["reason"] == "Evict":
            event["metadata"]["annotations"]["evictor-action-type"] = action
    assert re.search(f"Job other at 2026-12-26T16:26:10Z.* {verb} ", text_of(objects, "scheduling.evicted"))


def test_eviction_before_the_last_start_is_not_reported():
    objects = saved("was-reclaimed")
    for group in of_kind(objects, "PodGroup"):
        group["metadata"]["annotations"]["kai.scheduler/last-start-timestamp"] = "2026-12-26T16:26:20Z"
    assert not text_of(objects, "scheduling.evicted")


@pytest.mark.parametrize(
    ("label", "words"),
    [
        ("80GB", "no number in the label nvidia.com/gpu.memory of gpu-0, gpu-1"),
        ("1999", "at most 1900 MiB"),
        ("2000", ""),
        (str(2**31), ""),
    ],
)
def test_gpu_memory_request_is_checked_against_the_node_label(label, words):
    objects = saved("gpu-memory-no-label")
    of_kind(objects, "Node")[0]["metadata"]["labels"]["nvidia.com/gpu.memory"] = label
    text = text_of(objects, "scheduling.gpuMemory")
    assert words in text if words else not text


@pytest.mark.parametrize(
    ("name", "code", "words"),
    [
        ("was-reclaimed", "scheduling.evicted", "for Job "),
        ("binder-down", "binding.waitsForBinder", "BindRequests"),
    ],
)
def test_redacted_log_hides_names_but_gives_the_same_cause(name, code, words):
    with case_of(saved(name), TRAIN) as case:
        log, file = case.cluster.log, BytesIO()
        redact_log(log, file, codes={}, spool=BytesIO)
        assert not re.search(rb"pg-other|pg-train|gpu-0", file.getvalue())
        import_log(log.store, "shared", BytesIO(file.getvalue()))
        shared = Cluster.open(log.store, "shared", clock=case.cluster.clock)
        told = (why_job(shared, ref) for ref in all_jobs(shared, shared.state, None))
        assert any(words in each.text for one in told for each in one.findings if each.code == code)


def test_scheduler_message_older_than_the_bind_request_is_not_quoted():
    assert not agreement_text_by_quote(answer(saved("binder-down"), TRAIN))


def test_evict_event_is_not_repeated_among_the_extra_warnings():
    told = answer(saved("was-reclaimed"), TRAIN)
    assert "Evict" in {each.reason for each in told.warnings}
    assert "Evict" not in {each.reason for _, each in warnings_not_yet_shown(told, ())}


def test_list_of_all_jobs_has_the_eviction(tmp_path, capsys, monkeypatch):
    dump = tmp_path / "cluster.json"
    dump.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": saved("was-reclaimed")}))
    _, out, _ = Ganger(capsys, monkeypatch)("why", "-A", "-o", "json", "-f", str(dump))
    assert "scheduling.evicted" in out
