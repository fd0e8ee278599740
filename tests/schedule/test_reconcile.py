"""What the watch says of Pods that ganger has decided on."""

import pytest

from ganger.domain.events import PodEvicted, VerdictObserved
from ganger.domain.kube.messages import PREEMPTED, victim_disruption_text
from ganger.record.handover import SchedulerRole, role_change_events
from ganger.record.writer import RecordWriter
from ganger.schedule.reconcile import BatchReconciler
from ganger.store.log_reader import LogReader
from ganger.worker.cycle_worker import Decider
from support.objects.build import node, pod
from support.running.record_writing import cluster_of, seen

REFUSED = {"conditions": [{"type": "PodScheduled", "status": "False", "reason": "Unschedulable"}]}
DRAINED = {"conditions": [{"type": "DisruptionTarget", "status": "True", "reason": "EvictionByEvictionAPI"}]}


def observed_pod(on=None, *, scheduler="ganger", status=None, uid="u1", change="MODIFIED", **labels):
    body = pod("a", cpu=1, node=on, labels=labels)
    body["metadata"] |= {"uid": uid, "namespace": "default"}
    body["spec"]["schedulerName"] = scheduler
    return seen({**body, "status": status or {}}, change)


class Record:
    def __init__(self, store):
        self.cluster = cluster_of(LogReader(store, "default"))
        self.writer = RecordWriter(self.cluster, "uid", reconciler=BatchReconciler)
        self.writer.write((), {}, role_change_events(self.cluster.state, SchedulerRole("ganger")))
        body = node("n1")
        body["metadata"]["uid"] = "n1"
        self.told(seen(body))

    def told(self, *observations):
        return " ".join(type(each.payload).__name__ for each in self.writer.write(observations, {}))


@pytest.mark.parametrize(
    ("observations", "told", "on", "is_assumed"),
    [
        ([observed_pod("n1")], "BindingCompleted", "n1", False),
        ([observed_pod("n2")], "BindingFailed PodPlaced", "n2", False),
        ([observed_pod("n1", new="label")], "BindingCompleted PodUpdated", "n1", False),
        ([observed_pod("n2", new="label")], "BindingFailed PodPlaced PodUpdated", "n2", False),
        (
            [observed_pod("n1"), observed_pod("n1", status={"phase": "Running"})],
            "BindingCompleted PodUpdated",
            "n1",
            False,
        ),
        ([observed_pod(new="label")], "PodUpdated", "n1", True),
        ([observed_pod(status=REFUSED | {"nominatedNodeName": "n2"})], "", "n1", True),
        ([observed_pod(status=DRAINED)], "VerdictObserved", "n1", True),
        (
            [observed_pod(uid="u2"), observed_pod("n2", uid="u2")],
            "PodDeleted PodAdded PodPlaced",
            "n2",
            False,
        ),
    ],
)
def test_assumed_pod_binding_completes_or_fails_by_node_seen_in_watch(
    sqlite_store, observations, told, on, is_assumed
):
    record = Record(sqlite_store)
    record.told(observed_pod())
    assert Decider(record.cluster).schedule_due_entities()
    assert record.told(*observations) == told
    state = record.cluster.state
    assert (state.pods["default/a"].node, "default/a" in state.assumed) == (on, is_assumed)


@pytest.mark.parametrize(
    ("scheduler", "told"), [("ganger", "PodAdded"), ("other", "PodAdded VerdictObserved PodNominated")]
)
def test_condition_and_nomination_are_logged_only_for_other_schedulers_pods(sqlite_store, scheduler, told):
    nominated = REFUSED | {"nominatedNodeName": "n1"}
    observations = observed_pod(scheduler=scheduler), observed_pod(scheduler=scheduler, status=nominated)
    assert Record(sqlite_store).told(*observations) == told


def preempted_event(by):
    about = {"apiVersion": "v1", "kind": "Pod", "namespace": "default", "name": "a", "uid": "u1"}
    return seen(
        {
            "apiVersion": "v1",
            "kind": "Event",
            "metadata": {"name": "a.1", "namespace": "default", "uid": "e1"},
            "involvedObject": about,
            "reason": "Preempted",
            "message": "Preempted by pod u9 on node n1",
            "reportingComponent": by,
            "eventTime": "2026-12-17T07:00:00.000000Z",
        }
    )


def preempted_pod(by):
    message = victim_disruption_text(by, "pod")
    condition = {"type": "DisruptionTarget", "status": "True", "reason": PREEMPTED, "message": message}
    return observed_pod("n1", status={"conditions": [condition]})


@pytest.mark.parametrize("report", [preempted_event, preempted_pod])
@pytest.mark.parametrize(("by", "authors"), [("ganger", []), ("default-scheduler", ["default-scheduler"])])
def test_preemption_of_an_own_victim_is_an_echo_only_if_ganger_wrote_it(sqlite_store, report, by, authors):
    record = Record(sqlite_store)
    record.told(observed_pod("n1"))
    message = victim_disruption_text("ganger", "pod")
    evicted = PodEvicted(
        at=0, grace=30, message=message, node="n1", pod="default/a", preemptor="Pod/default/b", uid="u1"
    )
    record.writer.write((), {}, [evicted])
    logged = [each.payload for each in record.writer.write([report(by)], {})]
    assert [each.scheduler for each in logged if isinstance(each, VerdictObserved)] == authors
