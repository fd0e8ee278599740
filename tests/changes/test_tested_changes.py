"""`changes` claims that it found no harm only of the changes that it has tested."""

import pytest

from ganger.changes.listing import list_changes
from ganger.changes.wording import ChangesWording
from ganger.domain.events import NotWatched
from ganger.domain.kube.times import SECOND
from ganger.testing.manifests import node, pod
from support.questions.creating import thing
from support.running.changing_cluster import ChangingCluster

STORAGE = thing("StorageClass", "fast", api="storage.k8s.io/v1", namespace="", provisioner="disks")
QUEUE = thing("ClusterQueue", "all", api="kueue.x-k8s.io/v1beta2", namespace="", spec={})
WEBHOOK = thing("MutatingWebhookConfiguration", "mesh", api="admissionregistration.k8s.io/v1", namespace="")


def node_with(condition, status):
    manifest = node("n1")
    manifest["status"]["conditions"] = [{"type": condition, "status": status}]
    return manifest


@pytest.mark.parametrize(
    ("changed", "is_tested"),
    [
        pytest.param(node("n1", labels={"owner": "ops"}), True, id="label of a node"),
        pytest.param(node_with("Ready", "False"), True, id="readiness"),
        pytest.param(node_with("GpuUnhealthy", "True"), False, id="other condition"),
        pytest.param(STORAGE | {"volumeBindingMode": "WaitForFirstConsumer"}, True, id="binding mode"),
        pytest.param(STORAGE | {"provisioner": "typo"}, False, id="provisioner"),
        pytest.param(QUEUE | {"spec": {"stopPolicy": "Hold"}}, True, id="stopped queue"),
        pytest.param(QUEUE | {"spec": {"admissionChecks": ["budget"]}}, False, id="check of a queue"),
        pytest.param(thing("ServiceAccount", "bot"), True, id="new account"),
        pytest.param(WEBHOOK, False, id="new webhook"),
    ],
)
def test_change_counts_as_tested_only_if_a_trial_shows_its_effect(sqlite_store, changed, is_tested):
    record = ChangingCluster(sqlite_store, node("n1"), STORAGE, QUEUE)
    record.put(changed)

    answer = list_changes(record.cluster, with_harmless=True)
    assert [each.tested for each in answer.operations] == [is_tested]
    assert (answer.any_hurt, answer.unexamined) == (False, ())
    headline = ChangesWording(answer).headline()
    assert ("No harm found" in headline, "not tested" in headline) == (is_tested, not is_tested)


@pytest.mark.parametrize(("kind", "is_tested"), [("pods", False), ("resourcequotas", True)])
def test_change_is_not_tested_if_pods_were_not_watched_at_its_time(sqlite_store, kind, is_tested):
    record = ChangingCluster(sqlite_store, node("n1"))
    since = record.clock.now() + 30 * SECOND
    record.put(node("n1", labels={"owner": "ops"}))
    record.wait(30 * SECOND)
    gap = NotWatched(cause="unreachable", kinds=(kind,), since=since, until=record.clock.now())
    record.cluster.append_observed([gap])
    record.put(thing("ServiceAccount", "bot"))

    answer = list_changes(record.cluster, with_harmless=True)
    assert [each.tested for each in answer.operations] == [is_tested, True]


def test_no_change_counts_as_tested_after_the_deadline(sqlite_store):
    record = ChangingCluster(sqlite_store, node("n1", gpu=8))
    record.put(node("n1", gpu=7), pod("whole", gpu=8))
    steps = []

    answer = list_changes(
        record.cluster, unwanted=lambda: bool(steps), on_progress=lambda *step: steps.append(step)
    )
    assert ChangesWording(answer).headline() == "1 change was not fully tested before the deadline."
