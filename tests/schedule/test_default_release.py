"""By default, a gang that a failed binding has left short is released after five minutes, if that is safe."""

import pytest

from ganger.counterfactuals.search_budget import SearchBudget
from ganger.domain import events as ev
from ganger.domain.default_configuration import default_policy_config
from ganger.domain.kube.job_indexes import JOB_NAME
from ganger.domain.kube.kinds import kind_named
from ganger.domain.kube.policy import GpuPolicy
from ganger.domain.kube.times import SECOND, rfc3339
from ganger.domain.state.snapshots.codec import decode_state, encode_state
from ganger.store.log_reader import LogReader
from ganger.why.question import why
from support.running.binding_world import BindingWorld

DEFAULT = default_policy_config("gpu")
AFTER_TEN_MINUTES = ev.SchedulerConfigured(gpu=GpuPolicy(release_short_gang_after_us=600 * SECOND))
DISRUPTED = [{"type": "DisruptionTarget", "status": "True"}]
IGNORE = {"action": "Ignore", "onPodConditions": DISRUPTED}
FAIL_IF_EVICTED = {"action": "FailJob", "onPodConditions": DISRUPTED}
FAIL_BY_EXIT_CODE = {"action": "FailJob", "onExitCodes": {"operator": "NotIn", "values": [0]}}
OF_JOB = {
    "labels": {JOB_NAME: "a"},
    "ownerReferences": [
        {"apiVersion": "batch/v1", "kind": "Job", "name": "a", "uid": "a", "controller": True}
    ],
}


def owned_by(api_version, kind):
    owner = {"apiVersion": api_version, "kind": kind, "name": "a", "uid": "a", "controller": True}
    return {"ownerReferences": [owner]}


def with_rules(*rules, **spec):
    return {"podFailurePolicy": {"rules": list(rules)}, **spec}


class World(BindingWorld):
    """The gang `a` wants all three nodes. Its Pods on n0 and n1 are in the way of any other gang of two."""

    def __init__(self, store, config=DEFAULT, owner=OF_JOB):
        super().__init__(LogReader(store, "default"), {"n0": 1, "n1": 1, "n2": 1})
        self.commit([config.for_scheduler("ganger")])
        self._owner = owner

    def add_job(self, failed=0, **spec):
        template = {"spec": {"restartPolicy": "Never", "containers": [{"name": "c", "image": "i"}]}}
        job = {"apiVersion": "batch/v1", "kind": "Job", "status": {"failed": failed}}
        job["metadata"] = {"name": "a", "namespace": "ns", "uid": "a"}
        self.server.put(job | {"spec": {"parallelism": 3, "template": template, **spec}})
        return self

    def add_member(self, number, **spec):
        self.add_pod(f"a-{number}", {"schedulingGroup": {"podGroupName": "a"}, **spec}, **self._owner)

    def set_minimum(self, minimum):
        self._add_group("PodGroup", "a", {"schedulingPolicy": {"gang": {"minCount": minimum}}, "priority": 0})

    def start(self, size=3):
        self.set_minimum(size)
        for number in range(size):
            self.add_member(number)
        return self.pass_time(0)

    def fail_to_start(self):
        self.server.nodes_denied_late.add("n2")
        self.start()
        for _ in range(60):  # the binder repeats a refused binding for a while
            if self.pass_time(1).facts(ev.BindingFailed):
                return self
        raise AssertionError("no binding has failed")

    def add_rival(self, size=2, priority=0):
        assert self.bound("a") == ["n0", "n1"]
        self.add_native_gang("b", size, priority)
        return self

    def pass_time(self, seconds):
        end = self.clock.now() + seconds * SECOND
        self.settle()
        while self.clock.now() < end:
            due = self.clock.now() + SECOND if self.has_open_work() else self.next_due()
            self.clock.advance_to(min(due or end, end))
            self.settle()
        return self

    def bound(self, gang):
        specs = [each["spec"] for key, each in self.server.pods().items() if key.startswith(f"ns/{gang}-")]
        return sorted(spec["nodeName"] for spec in specs if spec.get("nodeName"))

    def deleted(self):
        return sorted(
            key for key, pod in self.server.pods().items() if "deletionTimestamp" in pod["metadata"]
        )


@pytest.mark.parametrize(
    ("owner", "job"),
    [
        pytest.param(OF_JOB, {}, id="the default backoffLimit"),
        pytest.param(OF_JOB, {"backoffLimit": 3, "failed": 1}, id="just enough retries"),
        pytest.param(OF_JOB, with_rules(IGNORE, FAIL_BY_EXIT_CODE, backoffLimit=0), id="it ignores them"),
        pytest.param(OF_JOB, {"backoffLimitPerIndex": 1}, id="a retry for each index"),
        pytest.param(owned_by("apps/v1", "ReplicaSet"), {}, id="a ReplicaSet"),
    ],
)
def test_gang_is_released_five_minutes_after_its_binding_failed(sqlite_store, owner, job):
    world = World(sqlite_store, owner=owner).add_job(**job).fail_to_start().add_rival()
    assert world.pass_time(299).deleted() == []
    assert encode_state(decode_state(encode_state(world.state))) == encode_state(world.state)
    world.restart()
    assert world.pass_time(1).deleted() == ["ns/a-0", "ns/a-1"]
    world.add_job(**job | {"failed": job.get("failed", 0) + 2}).pass_time(20)
    assert sorted(world.state.nominated) == ["ns/b-0", "ns/b-1"]
    world.end_deleted_pods()
    assert world.pass_time(0).bound("b") == ["n0", "n1"]
    assert [each.released for each in world.facts(ev.PodEvicted)] == [True, True]
    assert world.state.gpu.short_by_binding == {}


@pytest.mark.parametrize(
    ("owner", "job"),
    [
        pytest.param({}, {}, id="no controller"),
        pytest.param(owned_by("kubeflow.org/v1", "PyTorchJob"), {}, id="an operator"),
        pytest.param(OF_JOB, None, id="an unknown Job"),
        pytest.param(OF_JOB, {"backoffLimit": 1}, id="too few retries"),
        pytest.param(OF_JOB, {"failed": 5}, id="too few retries left"),
        pytest.param(OF_JOB, {"backoffLimitPerIndex": 1, "failed": 1}, id="an index may have no retry left"),
        pytest.param(OF_JOB, with_rules(FAIL_IF_EVICTED), id="an eviction fails it"),
        pytest.param(OF_JOB, with_rules(FAIL_BY_EXIT_CODE, IGNORE), id="an exit code fails it"),
        pytest.param(OF_JOB, {"managedBy": "example.com/other"}, id="another controller"),
    ],
)
def test_gang_stays_if_its_job_may_not_survive(sqlite_store, owner, job):
    world = World(sqlite_store, owner=owner)
    if job is not None:
        world.add_job(**job)
    assert world.fail_to_start().add_rival().pass_time(900).deleted() == []


@pytest.mark.parametrize(
    "rival", [{"priority": -1}, {"size": 4}], ids=["a lower priority", "the nodes are too few"]
)
def test_gang_stays_without_a_gang_that_may_use_its_nodes(sqlite_store, rival):
    assert World(sqlite_store).add_job().fail_to_start().add_rival(**rival).pass_time(900).deleted() == []


def test_gang_stays_under_a_stored_configuration_without_the_setting(sqlite_store):
    world = World(sqlite_store, ev.SchedulerConfigured(gpu=GpuPolicy()))
    assert world.add_job().fail_to_start().add_rival().pass_time(900).deleted() == []


@pytest.mark.parametrize(("job", "kind"), [({}, "wait"), ({"backoffLimit": 0}, "releaseShortGangs")])
def test_why_advises_to_wait_only_for_a_release_that_will_come(sqlite_store, job, kind):
    world = World(sqlite_store).add_job(**job).fail_to_start()
    due = rfc3339(world.clock.now() + 300 * SECOND)
    world.add_rival().pass_time(150).commit(())
    told = why(world.cluster, kind_named("PodGroup"), "ns/b", budget=SearchBudget(200))
    assert told.would_help[0].kind == kind
    assert (f"wait until {due}, when ganger evicts PodGroup a" in told.would_help[0].change) == (
        kind == "wait"
    )


def lose_member(world):
    world.start().server.remove("Pod", "ns/a-2")


def raise_minimum(world):
    world.start(2).set_minimum(3)


def arrive_short(world):
    world.set_minimum(3)
    for number in range(2):
        world.add_member(number, nodeName=f"n{number}")


def recover_and_lose_member(world):
    world.fail_to_start().server.nodes_denied_late.clear()
    assert len(world.pass_time(120).bound("a")) == 3
    world.server.remove("Pod", "ns/a-2")


@pytest.mark.parametrize("is_refused", [False, True], ids=["no new Pod", "its new Pod is refused"])
@pytest.mark.parametrize("shorten", [lose_member, raise_minimum, arrive_short, recover_and_lose_member])
def test_gang_stays_if_no_binding_has_left_it_short(sqlite_store, shorten, is_refused):
    world = World(sqlite_store).add_job()
    shorten(world)
    failures = len(world.pass_time(1).facts(ev.BindingFailed))
    if is_refused:
        world.server.nodes_denied_late.add("n2")
        world.add_member(3)
    assert world.pass_time(0).add_rival().pass_time(900).deleted() == []
    assert (len(world.facts(ev.BindingFailed)) > failures) == is_refused


@pytest.mark.parametrize(
    ("config", "job", "outlook"),
    [
        pytest.param(DEFAULT, {}, "waiting", id="by default"),
        pytest.param(AFTER_TEN_MINUTES, {"backoffLimit": 0}, "waiting", id="after a stated time"),
        pytest.param(DEFAULT, {"backoffLimit": 0}, "stuck", id="no release"),
    ],
)
def test_outlook_knows_a_release_that_is_due(sqlite_store, config, job, outlook):
    world = World(sqlite_store, config).add_job(**job).fail_to_start().add_rival().pass_time(150)
    world.commit(())
    told = why(world.cluster, kind_named("PodGroup"), "ns/b", budget=SearchBudget(200))
    assert told.outlook == outlook
    if outlook == "waiting":
        assert not any("running jobs" in each.text for each in told.findings)
        assert ["when ganger evicts PodGroup a" in each.change for each in told.would_help] == [True]


def test_why_explains_a_released_gang_whose_job_names_another_scheduler(sqlite_store):
    world = World(sqlite_store).add_job().fail_to_start().add_rival().pass_time(301)
    world.commit(())
    told = why(world.cluster, kind_named("PodGroup"), "ns/a", budget=SearchBudget(200))
    assert any("scheduler default-scheduler" in each.text for each in told.findings)


@pytest.mark.parametrize(("job", "is_due"), [({}, True), ({"backoffLimit": 0}, False)])
def test_why_tells_a_short_gang_when_it_can_be_released(sqlite_store, job, is_due):
    world = World(sqlite_store).add_job(**job).fail_to_start()
    due = rfc3339(world.clock.now() + 300 * SECOND)
    world.pass_time(150).commit(())
    told = why(world.cluster, kind_named("PodGroup"), "ns/a", budget=SearchBudget(200))
    assert any(f"from {due}, ganger may evict its Pods" in each.text for each in told.findings) == is_due
