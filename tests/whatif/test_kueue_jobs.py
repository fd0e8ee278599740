"""Only the model of Kueue says whether a job of Kueue starts or waits, also if the record goes on."""

from typing import Any

import pytest

from ganger.cli.text.whatif import render_whatif
from ganger.domain.kube.times import SECOND, rfc3339
from ganger.history.times.moments import Moment
from ganger.testing.manifests import GPU, node
from ganger.whatif.apply_manifests import apply_to_fork
from ganger.whatif.deleted_jobs import delete_from_fork, parse_kind_to_delete
from ganger.whatif.whatif import whatif
from support.objects.build import VIRTUAL_START_US
from support.objects.submitted_jobs import KUEUE, QUEUE, job, kueue, quota, spec_of, thing
from support.running.advising import Advising, bound


def _time(second):
    return rfc3339(VIRTUAL_START_US + second * SECOND)


def _condition(kind, status="True"):
    return {"type": kind, "status": status, "reason": kind, "message": "", "lastTransitionTime": _time(0)}


class OnePodJob:
    """A Job with one Pod of 4 GPUs, and its Workload if it names a queue."""

    def __init__(self, name, queue="main"):
        self.name, self.queue = name, queue
        owner = {"apiVersion": "batch/v1", "kind": "Job", "name": name, "uid": name, "controller": True}
        self._owned = {"ownerReferences": [owner], "creationTimestamp": _time(0)}

    def job(self, *, suspend=False, **status: Any):
        spec = job(1, 4, own={"suspend": suspend})["spec"]
        labels = {QUEUE: self.queue} if self.queue else {}
        made = thing("batch/v1", "Job", self.name, spec, uid=self.name, labels=labels)
        return made | {"status": status}

    def workload(self, **status: Any):
        pod_set = {"name": "main", "count": 1, "template": {"spec": spec_of(4)}}
        spec = {"queueName": self.queue, "podSets": [pod_set]}
        labels = {"kueue.x-k8s.io/job-uid": self.name}
        made = thing(KUEUE, "Workload", self.name, spec, uid=f"w-{self.name}", labels=labels, **self._owned)
        return made | {"status": status}

    def admitted(self, *more):
        assigned = {"name": "main", "count": 1, "flavors": {GPU: "any"}, "resourceUsage": {GPU: "4"}}
        return self.workload(
            admission={"clusterQueue": "birch", "podSetAssignments": [assigned]},
            conditions=list(map(_condition, ("QuotaReserved", "Admitted", *more))),
        )

    def pod(self, phase):
        made = thing("v1", "Pod", f"{self.name}-x", spec_of(4), uid=f"p-{self.name}", **self._owned)
        del made["metadata"]["creationTimestamp"]
        made |= {"status": {"phase": phase}}
        return made if phase == "Pending" else bound(made, "n1")

    def waiting(self):
        return [self.job(suspend=True), self.workload(conditions=[_condition("QuotaReserved", "False")])]

    def completed(self):
        return self.job(succeeded=1, conditions=[_condition("Complete")])


class Record(Advising):
    """A record of one node with 8 GPUs. Times are in seconds after its first list, where forks begin."""

    def __init__(self, store, *listed):
        namespace = thing("v1", "Namespace", "default", namespace="")
        super().__init__(store, node("n1", cpu="8", gpu=8), namespace, *listed)
        self._begin = Moment(self.cluster.position, VIRTUAL_START_US)

    def at(self, second, *objects, change="MODIFIED"):
        self.clock.advance_to(VIRTUAL_START_US + second * SECOND)
        self.write({"type": change, "object": each} for each in objects)

    def run(self, one, begin, end):
        self.at(begin, *([one.admitted()] if one.queue else []), one.job(), one.pod("Pending"))
        self.at(begin, one.pod("Running"))
        self.at(end, one.pod("Succeeded"), one.completed())
        self.at(end, *([one.admitted("Finished")] if one.queue else []))

    def remove(self, one, second):
        self.at(second, one.completed(), one.pod("Succeeded"), one.admitted("Finished"), change="DELETED")

    def applying(self, *manifests):
        return whatif(self.cluster, lambda fork: apply_to_fork(fork, manifests), at=self._begin)

    def deleting(self, kind, key):
        targets = [(parse_kind_to_delete(kind), key)]
        return whatif(self.cluster, lambda fork: delete_from_fork(fork, targets), at=self._begin)


TRAIN, LATE, LOST = OnePodJob("train"), OnePodJob("late"), OnePodJob("lost", "deleted")
SECOND_NODE = node("n2", cpu="8", gpu=8)


def cluster_queue(gpus):
    return kueue(gpus)[1]


def still_waiting(answer):
    return {job: each.because for each in answer.waiting_by_cause for job in each.jobs}


def test_room_does_not_start_a_job_whose_local_queue_is_deleted(sqlite_store):
    record = Record(sqlite_store, *kueue(8), *LOST.waiting())
    record.at(0, node("n1", cpu="8", gpu=2))
    answer = whatif(record.cluster, lambda fork: fork.apply([SECOND_NODE]))
    assert (answer.same, answer.held) == (True, ())
    assert still_waiting(answer)["Job/default/lost"].startswith("LocalQueue deleted does not exist")


def test_job_that_kueue_is_about_to_admit_is_named_only_if_the_change_takes_its_room(sqlite_store):
    record = Record(sqlite_store, *kueue(8), *TRAIN.waiting())
    assert record.applying(SECOND_NODE).held == ()
    assert [(each.group, each.affected) for each in record.deleting("node", "n1").held] == [
        ("PodGroup/default/train", True)
    ]


@pytest.mark.parametrize("is_removed", [False, True], ids=["kept", "removed by its TTL"])
def test_job_that_succeeds_later_in_the_record_is_not_still_waiting(sqlite_store, is_removed):
    record = Record(sqlite_store, *kueue(0), *TRAIN.waiting(), *LOST.waiting())
    record.at(10, cluster_queue(4))
    record.run(TRAIN, 10, 20)
    if is_removed:
        record.remove(TRAIN, 30)
    answer = record.applying(SECOND_NODE)
    assert list(still_waiting(answer)) == ["Job/default/lost"]
    assert "Kueue is simulated only at the time of the change" in render_whatif(answer).plain


def test_job_that_a_resource_quota_stopped_only_at_first_is_not_still_waiting(sqlite_store):
    plain = OnePodJob("plain", queue="")
    record = Record(sqlite_store, quota(f"requests.{GPU}", "0"), plain.job())
    too_small = quota(f"requests.{GPU}", "2")
    assert list(still_waiting(record.applying(too_small))) == ["Job/default/plain"]
    record.at(10, quota(f"requests.{GPU}", "4"))
    record.run(plain, 10, 20)
    assert still_waiting(record.applying(too_small)) == {}


def test_job_that_is_submitted_later_and_never_admitted_is_still_waiting(sqlite_store):
    record = Record(sqlite_store, *kueue(0))
    record.at(10, *LATE.waiting())
    assert list(still_waiting(record.applying(SECOND_NODE))) == ["Job/default/late"]


def test_change_that_would_admit_a_later_job_is_not_called_harmless(sqlite_store):
    record = Record(sqlite_store, *kueue(0), *LOST.waiting())
    record.at(10, *LATE.waiting())
    answer = record.applying(cluster_queue(4))
    assert [(each.job, each.reserved) for each in answer.admissions] == [("Job/default/late", None)]
    assert list(still_waiting(answer)) == ["Job/default/lost"]


@pytest.mark.parametrize("is_removed", [False, True], ids=["kept", "removed by its TTL"])
def test_job_that_the_change_admits_earlier_does_not_run_again_as_recorded(sqlite_store, is_removed):
    record = Record(sqlite_store, *kueue(0), *TRAIN.waiting())
    record.at(10, cluster_queue(4))
    record.run(TRAIN, 10, 40)
    if is_removed:
        record.remove(TRAIN, 50)
    answer = record.applying(cluster_queue(4))
    assert [(each.reserved, each.fits) for each in answer.admissions] == [(True, True)]
    (train,) = answer.differences
    assert (len(train.changed.nodes), train.changed.pods) == (1, 0)
    assert [each.start_shift_us for each in answer.jobs] == [-10 * SECOND]


def test_later_status_of_a_cluster_queue_does_not_undo_its_change(sqlite_store):
    record = Record(sqlite_store, *kueue(0))
    record.at(5, cluster_queue(0) | {"status": {"conditions": [_condition("Active")]}})
    record.at(10, *LATE.waiting())
    assert [each.job for each in record.applying(cluster_queue(4)).admissions] == ["Job/default/late"]


def test_answer_says_that_a_later_edit_replaces_the_change(sqlite_store):
    record = Record(sqlite_store, *kueue(0))
    record.at(5, cluster_queue(2))
    note = f"The log edits or deletes ClusterQueue/birch at {_time(5)}, which overrides the simulated change"
    assert note in record.applying(cluster_queue(4)).assumed
    assert note not in record.applying(SECOND_NODE).assumed


def test_later_events_do_not_bring_back_a_deleted_job(sqlite_store):
    record = Record(sqlite_store, *kueue(0), *TRAIN.waiting())
    record.at(10, TRAIN.job(suspend=True, conditions=[_condition("Suspended")]), TRAIN.workload())
    assert still_waiting(record.deleting("job", "default/train")) == {}


def test_job_that_fits_alone_but_loses_the_quota_to_others_has_that_cause(sqlite_store):
    flavor, owner, local = kueue(8)
    owner["spec"] |= {"cohortName": "all", "preemption": {"reclaimWithinCohort": "Any"}}
    borrower = thing(KUEUE, "ClusterQueue", "elm", cluster_queue(0)["spec"] | {"cohortName": "all"}, "")
    queues = [flavor, owner, local, borrower, thing(KUEUE, "LocalQueue", "guest", {"clusterQueue": "elm"})]
    jobs = [OnePodJob("a"), OnePodJob("b"), OnePodJob("c", "guest")]
    record = Record(sqlite_store, *queues, *(part for each in jobs for part in each.waiting()))
    assert still_waiting(record.applying(SECOND_NODE)) == {
        "Job/default/c": "other Workloads would get the free quota first"
    }


def test_job_that_gets_its_workload_after_the_change_is_reported_once(sqlite_store):
    record = Record(sqlite_store, *kueue(0), TRAIN.job(suspend=True))
    record.at(1, *TRAIN.waiting())
    answer = record.applying(cluster_queue(4))
    assert [(each.job, each.fits) for each in answer.admissions] == [("Job/default/train", True)]
    record.run(TRAIN, 10, 20)
    outcomes = [each.changed for each in record.applying(cluster_queue(4)).differences if each.changed]
    assert sum(len(each.nodes) for each in outcomes) == 1


def test_evicted_job_gets_new_pods_although_its_old_pods_are_still_terminating(sqlite_store):
    old = TRAIN.pod("Running")
    old["metadata"] |= {"deletionTimestamp": _time(30), "deletionGracePeriodSeconds": 30}
    record = Record(sqlite_store, *kueue(0), *TRAIN.waiting(), old)
    record.at(5, old, change="DELETED")
    assert [(each.reserved, each.fits) for each in record.applying(cluster_queue(4)).admissions] == [
        (True, True)
    ]


@pytest.mark.parametrize("is_checked", [True, False])
def test_the_line_on_quota_claims_no_more_than_the_headline(sqlite_store, is_checked):
    made = OnePodJob("new").job(suspend=True)
    if not is_checked:
        made["spec"]["template"]["metadata"] = {"annotations": {"kueue.x-k8s.io/podset-group-name": "all"}}

    text = " ".join(render_whatif(Record(sqlite_store, *kueue(8)).applying(made)).plain.split())

    assert text.startswith("Cannot tell") is not is_checked
    assert "it would get quota of any in ClusterQueue birch for 1 Pod" in text
    assert ("for 1 Pod, as far as ganger could check" in text) is not is_checked


def test_pods_without_requests_get_quota_of_no_flavor(sqlite_store):
    made = OnePodJob("new").job(suspend=True)
    del made["spec"]["template"]["spec"]["containers"][0]["resources"]

    text = render_whatif(Record(sqlite_store, *kueue(8)).applying(made)).plain

    assert "it would get quota in ClusterQueue birch for 1 Pod" in text
