"""The safety judge notices a scheduler that does wrong. Here the test itself sends the requests."""

import pytest

from ganger.schedule.api_requests import WriteRequest, pod_api_path
from support.api_servers.unreliable_api_server import UnreliableApiServer
from support.failing_cluster.jobs import Job, JobController
from support.failing_cluster.kubelets import Fault, Kubelets
from support.failing_cluster.objects import HOUR, MINUTE, Objects
from support.failing_cluster.safety import SafetyJudge, Violation


class JudgedCluster:
    def __init__(self):
        self.server = UnreliableApiServer()
        objects = Objects(self.server)
        self.kubelets = Kubelets(objects, 2)
        self.jobs = JobController(objects, self.kubelets)
        self.judge = SafetyJudge(objects).judge

    def submit(self, name, size=1, priority=0):
        """The keys of the Pods of a new gang, each of which needs a whole node."""
        self.jobs.submit(job := Job("red", name, size, 8, size, priority, HOUR))
        self.jobs.act()
        return list(job.pods.values())

    def bind(self, pod, node, query=""):
        binding = {"metadata": {"annotations": {}}, "target": {"name": node}}
        self._request("POST", f"{pod_api_path(pod)}/binding{query}", binding)

    def evict(self, victim, node, preemptor):
        self.bind(preemptor, node, "?dryRun=All")
        self._request("DELETE", pod_api_path(victim), None)

    def _request(self, method, path, body):
        self.server.send(WriteRequest(method, path, body))
        self.server.serve_all()


def test_safety_judge_flags_two_pods_bound_to_the_same_gpus():
    cluster = JudgedCluster()
    cluster.bind(*cluster.submit("first"), "n0")
    cluster.judge()
    cluster.bind(*cluster.submit("second"), "n0")
    with pytest.raises(Violation, match="overbooked"):
        cluster.judge()


def test_safety_judge_flags_partial_gang_unless_a_binding_was_refused():
    cluster = JudgedCluster()
    cluster.kubelets.break_node("n1", Fault.DENIED_LATE)
    for pod, node in zip(cluster.submit("refused", 2), ("n0", "n1"), strict=True):
        cluster.bind(pod, node)
    cluster.judge()
    cluster.kubelets.repair("n1")
    cluster.bind(cluster.submit("partial", 2)[0], "n1")
    with pytest.raises(Violation, match="red/partial got 1 of 2 Pods"):
        cluster.judge()


@pytest.mark.parametrize(("priority", "node"), [(10, "n0"), (0, "n0"), (100, "n1")])
def test_safety_judge_flags_eviction_without_higher_priority_preemptor(priority, node):
    cluster = JudgedCluster()
    (victim,) = cluster.submit("victim", priority=10)
    cluster.bind(victim, "n0")
    cluster.judge()
    cluster.evict(victim, node, *cluster.submit("preemptor", priority=priority))
    with pytest.raises(Violation, match="evicted for no higher priority"):
        cluster.judge()


def evict_after_pauses(pauses):
    cluster = JudgedCluster()
    (preemptor,) = cluster.submit("preemptor", priority=1)
    for number, pause in enumerate(pauses):
        cluster.server.clock.advance_to(cluster.server.clock.now() + pause)
        (victim,) = cluster.submit(f"victim-{number}")
        cluster.bind(victim, "n0")
        cluster.judge()
        cluster.evict(victim, "n0", preemptor)
        cluster.judge()
        cluster.jobs.delete(cluster.jobs.jobs[f"red/victim-{number}"])
        cluster.server.remove("Pod", victim)


def test_safety_judge_flags_repeated_evictions_without_growing_backoff():
    evict_after_pauses(MINUTE << number for number in range(20))
    with pytest.raises(Violation, match="evictions do not die down"):
        evict_after_pauses([HOUR] * 20)


def test_safety_judge_flags_partial_eviction_of_a_gang():
    cluster = JudgedCluster()
    first, second = cluster.submit("victim", 2)
    cluster.bind(first, "n0")
    cluster.bind(second, "n1")
    cluster.judge()
    cluster.evict(first, "n0", *cluster.submit("preemptor", priority=100))
    with pytest.raises(Violation, match="a gang is evicted in part"):
        cluster.judge()
