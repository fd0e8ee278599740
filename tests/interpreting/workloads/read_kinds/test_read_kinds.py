"""The log stores trimmed objects of declared kinds, the trouble of Pods, and Events."""

import gzip
import json
import re
from io import BytesIO

import pytest

from ganger.domain.errors import CorruptLog
from ganger.domain.events import NotUnderstood, ObjectGone, ObjectObserved
from ganger.domain.kube.times import SECOND, rfc3339
from ganger.domain.state.snapshots.codec import encode_state
from ganger.exporting.redact import redact_log
from ganger.exporting.retention import prune
from ganger.history.lookup.jobs import all_jobs
from ganger.interpreting.observing.journal import Journal
from ganger.interpreting.observing.observer import Observation, Observer
from ganger.interpreting.observing.read_object_check import check_read_object
from ganger.interpreting.workloads.read_kinds.events import SLOTS, events_about
from ganger.interpreting.workloads.read_kinds.pod_status import stored_trouble_status
from ganger.store.files.importing import import_log
from ganger.why.question import why_job
from ganger.worker.cluster import Cluster
from support.paths import DATA
from support.running.observed import added, observed

REPORTS = sorted((DATA / "saved_clusters" / "reports").glob("*/cluster.json*"))
CONTAINER = {"name": "zzmain", "image": "zzrepo/zzimage:zztag", "env": [{"value": "hush"}], "args": ["hush"]}


def meta(name, owner=None):
    owners = (
        [{"apiVersion": "batch/v1", "kind": owner[0], "name": owner[1], "uid": owner[1]}] if owner else []
    )
    return {"name": name, "namespace": "zzteam", "uid": name, "ownerReferences": owners}


def job(spec=None, version="v1", **status):
    volumes = [{"name": "zzdata", "hostPath": {"path": "/hush"}}]
    pod_spec = {"containers": [CONTAINER], "serviceAccountName": "zzrobot", "volumes": volumes}
    template = {"metadata": {"labels": {"zzkey": "zzvalue"}}, "spec": spec or pod_spec}
    return {
        "apiVersion": f"batch/{version}",
        "kind": "Job",
        "metadata": meta("zzjob", ("CronJob", "zzcron")),
        "spec": {"template": template},
        "status": status,
    }


def pod(phase="Pending", field="containerStatuses", **state):
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": meta("zzpod", ("Job", "zzjob")),
        "spec": {"nodeName": "zznode", "containers": [CONTAINER]},
        "status": {"phase": phase, field: [{"name": "zzmain", "state": state}]},
    }


def event(name="zzevent", reason="FailedMount", at=0, namespace="zzteam", **fields):
    return {
        "apiVersion": "v1",
        "kind": "Event",
        "metadata": {"name": name, "namespace": namespace, "uid": name},
        "involvedObject": {"apiVersion": "v1", "kind": "Pod", **meta("zzpod")},
        "type": "Warning",
        "reason": reason,
        "message": 'secret "zzsecret" not found on zznode at 10.9.8.7 by ZzCorp',
        "firstTimestamp": rfc3339(0),
        "lastTimestamp": rfc3339(at * SECOND),
        **fields,
    }


def observed_facts(*objects, observer=None):
    observer = observer or Observer()
    seen = (
        Observation("MODIFIED", each["apiVersion"].rpartition("/")[0], each["kind"], each) for each in objects
    )
    payloads = [payload for each in seen for payload in observer.observe(each, 0)]
    return [each for each in payloads if isinstance(each, ObjectObserved | ObjectGone | NotUnderstood)]


def redacted_copy(cluster):
    file = BytesIO()
    redact_log(cluster.log, file, codes={}, spool=BytesIO)
    file.seek(0)
    import_log(cluster.log.store, "shared", file)
    return Cluster.open(cluster.log.store, "shared", clock=cluster.clock)


def test_container_env_args_and_output_are_not_stored():
    ended = pod("Failed", terminated={"exitCode": 1, "message": "hush"})
    kept = observed_facts(job(), ended, event(message='unable to start: exec: "hush": not found'))
    assert [each.kind for each in kept] == ["Job.batch", "PodStatus", "Event"]
    assert not any(b"hush" in bytes(each.object) for each in kept)


def test_pod_status_and_events_are_indexed_under_the_pods_owners_too():
    *_, status, said = observed_facts(job(), pod(waiting={"reason": "ErrImagePull"}), event())
    assert status.about == said.about == ("Pod/zzteam/zzpod", "Job/zzteam/zzjob", "CronJob/zzteam/zzcron")


def test_changes_to_trimmed_job_fields_append_no_log_event():
    assert len(observed_facts(*(job(active=number, ready=number) for number in range(20)))) == 1


def test_an_unknown_version_and_an_invalid_template_are_read():
    (seen,) = observed_facts(job({"containers": "hush", "priority": "high"}, "v9"))
    assert json.loads(bytes(seen.object))["spec"]["template"]["spec"] == {
        "containers": "",
        "priority": "high",
    }


def test_object_over_256_kib_is_recorded_as_not_understood():
    (refused,) = observed_facts(job({"nodeSelector": {"a": "b" * 300_000}}))
    assert "at most 256 KiB" in refused.error


@pytest.mark.parametrize(
    ("manifest", "is_trouble"),
    [
        pytest.param(pod(waiting={"reason": "ContainerCreating"}), False, id="creating"),
        pytest.param(pod("Running", running={}), False, id="running"),
        pytest.param(pod("Running", terminated={"exitCode": 0}), False, id="a container is done"),
        pytest.param(pod("Running", waiting={"reason": "CrashLoopBackOff"}), True, id="crashing"),
        pytest.param(pod(field="initContainerStatuses", running={}), True, id="an init container runs"),
        pytest.param(pod("Failed"), True, id="failed"),
    ],
)
def test_pod_status_is_stored_only_while_pod_is_failing_or_initializing(tmp_path, manifest, is_trouble):
    with observed(tmp_path, added(pod(waiting={"reason": "ErrImagePull"}), manifest)) as cluster:
        assert (
            stored_trouble_status(cluster.state, cluster.state.pods["zzteam/zzpod"]) is not None
        ) == is_trouble


@pytest.mark.parametrize(
    ("said", "is_kept"),
    [
        pytest.param(event(reason="TriggeredScaleUp", type="Normal"), True, id="an autoscaler"),
        pytest.param(event(reason="FailedScheduling", reportingComponent="karpenter"), True, id="Karpenter"),
        pytest.param(event(reason="Pulling", type="Normal"), False, id="routine"),
        pytest.param(event(namespace="other"), False, id="from another namespace"),
    ],
)
def test_autoscaler_events_are_stored_but_not_routine_or_cross_namespace(said, is_kept):
    assert len(observed_facts(said)) == is_kept


def test_event_repeated_every_minute_is_logged_about_hourly():
    assert 24 <= len(observed_facts(*(event(at=at) for at in range(0, 86_400, 60)))) <= 32


def test_event_flood_is_capped_per_object_and_spares_other_reasons(tmp_path):
    flood = [event(f"e{at}", "BackOff", at) for at in range(1, 30)]
    with observed(tmp_path, added(event(), *flood)) as cluster:
        reasons = [each.reason for each in events_about(cluster.state, "zzteam", "zzpod")]
        assert reasons == ["BackOff", "BackOff", "BackOff", "FailedMount"]
    with observed(tmp_path, added(*(event(f"e{at}", f"R{at}", at) for at in range(30)))) as cluster:
        assert len(cluster.state.read_objects["Event"]) == len(SLOTS)


def test_observer_restored_from_journal_emits_no_duplicate_events():
    objects = [job(), pod("Failed"), *(event(f"e{at}", f"R{at}", at) for at in range(12))]
    journal = Journal([])
    assert observed_facts(*objects, observer=Observer(journal))
    assert observed_facts(*objects, observer=Observer(Journal([journal.take_page_of_changes().body]))) == []


def test_prune_preserves_current_objects_and_redaction_removes_all_names(tmp_path):
    changes = added(job(), job(failed=1), pod(waiting={"reason": "ErrImagePull"}), event("zzold", "Gone", 1))
    changes += [{"type": "DELETED", "object": event("zzold", "Gone", 2)}, *added(event(at=3))]
    with observed(tmp_path, [*changes, *added(event("zznew", at=9))]) as cluster:
        before = encode_state(cluster.state)
        assert prune(cluster, cluster.state.position).removed
        assert encode_state(Cluster.open(cluster.log.store, "observed", clock=cluster.clock).state) == before
        assert not any(b"zzold" in each.line for each in cluster.log.retained_old_events())
        redacted = redacted_copy(cluster)
        bodies = [each.body for objects in redacted.state.read_objects.values() for each in objects.values()]
        lines = [each.line for each in (*redacted.log.retained_old_events(), *redacted.log.read())]
        assert not re.findall(rb"(?i)zz\w*|10\.9\.8\.7", b"".join([*bodies, *lines]))
        (hidden,) = redacted.state.pods.values()
        assert stored_trouble_status(redacted.state, hidden)
        assert len(events_about(redacted.state, hidden.namespace, hidden.uid)) == 2


@pytest.mark.slow(one_in=9, ci_one_in=3)
@pytest.mark.parametrize("path", REPORTS, ids=lambda path: path.parent.name)
def test_why_gives_same_finding_codes_for_redacted_and_original_log(tmp_path, path):
    def causes(cluster):
        jobs = all_jobs(cluster, cluster.state, None)
        return [[(each.code, each.status) for each in why_job(cluster, ref).findings] for ref in jobs]

    with observed(
        tmp_path, added(*json.loads(gzip.decompress(path.read_bytes()))["items"]), listed=True
    ) as cluster:
        assert sorted(causes(redacted_copy(cluster))) == sorted(causes(cluster)) != []


@pytest.mark.parametrize(
    ("name", "words"),
    [
        ("kueue-elastic-scale-up", "it needs 4 more nvidia.com/gpu"),
        ("kueue-admission-gated", "admission-gated-by="),
        ("kai-queue-in-other-shard", "node-pool="),
    ],
)
def test_redaction_preserves_queue_findings_based_on_object_metadata(tmp_path, name, words):
    cases = json.loads(gzip.decompress((DATA / "saved_clusters" / "queues" / "cases.json.gz").read_bytes()))
    with observed(tmp_path, added(*cases[name]["items"]), listed=True) as cluster:
        redacted = redacted_copy(cluster)
        told = [why_job(redacted, ref) for ref in all_jobs(redacted, redacted.state, None)]
        assert any(words in each.text for one in told for each in one.findings)
        lines = " ".join(str(each.line) for each in redacted.log.read())
        assert not re.search("job-grow|example.com/budget|h-pool", lines)


@pytest.mark.parametrize(
    ("kind", "body"),
    [
        ("Job.batch", b"[]"),
        ("Job.batch", b'{"metadata":{"name":"b","namespace":"other"}}'),
        ("Event", b'{"metadata":{"name":"b","namespace":"a"}}'),
        ("PodStatus", b'{"metadata":{"name":"b","namespace":"a"},"status":{"containerStatuses":[1]}}'),
    ],
)
def test_malformed_imported_object_raises_corrupt_log(kind, body):
    with pytest.raises(CorruptLog, match="a/b"):
        check_read_object(kind, "a/b", body)
