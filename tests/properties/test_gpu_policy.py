"""The policy gpu on crowded clusters: the state machine, with jobs that compete for a few nodes."""

from itertools import count
from math import inf

import pytest
from hypothesis import HealthCheck, settings
from hypothesis import strategies as st
from hypothesis.stateful import initialize, precondition, rule, run_state_machine_as_test
from msgspec.structs import replace

from ganger.domain.events import PodBound, SchedulerConfigured
from ganger.domain.events.upcasters import EVENT_READER
from ganger.domain.kube.gpu_names import count_gpu_devices
from ganger.domain.kube.policy import GpuPolicy
from ganger.domain.kube.times import SECOND
from ganger.domain.reducer import fold
from ganger.domain.scheduling.gpu.reservation import ReservationPurpose
from ganger.domain.scheduling.gpu.reservations import active_reservations
from ganger.domain.state.state import State
from ganger.interpreting.admission.configuration.write import dump_configuration
from ganger.testing.actions import ChangeField
from ganger.testing.machine import ClusterMachine
from ganger.testing.manifests import pod, topology_constraint
from ganger.testing.profiles import gpu_policies
from support.objects.gpu_cluster import HIGH, job, nodes
from support.suite.rounds import rounds

TEAMS = st.sampled_from(["default", "other"])
JOBS = st.fixed_dictionaries(
    {"gpus": st.sampled_from([0, 1, 4, 8, 8]), "pods": st.integers(1, 4), "foreign": st.booleans()},
    optional={
        "runs": st.sampled_from([1, 5, 40]),
        "activeDeadlineSeconds": st.sampled_from([1, 2, 5, 30]),
        "minimum": st.integers(1, 2),
        "of_group": st.just(topology_constraint("rack")),
        "restartPolicy": st.just("Always"),
        "priorityClassName": st.just(HIGH["priorityClassName"]),
    },
)
SHORT_JOBS = st.fixed_dictionaries(
    {"gpus": st.integers(1, 3), "pods": st.integers(1, 2), "activeDeadlineSeconds": st.integers(1, 12)}
)


class CrowdedMachine(ClusterMachine):
    @initialize(policy=gpu_policies(), jobs=st.lists(st.tuples(JOBS, TEAMS), min_size=4, max_size=8))
    def begin(self, policy, jobs):
        self.numbers = count()
        self.apply([*self.classes, *nodes(4, per_rack=2)])
        self.configure(dump_configuration(SchedulerConfigured(gpu=policy)))
        for asked, namespace in jobs:
            self.submit(asked, 1, namespace)

    @rule(asked=JOBS, seconds=st.sampled_from([0, 1, 3]), namespace=TEAMS)
    def submit(self, asked, seconds, namespace):
        made = job(f"job-{next(self.numbers)}", **asked)
        self.apply([each | {"metadata": each["metadata"] | {"namespace": namespace}} for each in made])
        self.work_until(seconds)

    @rule(data=st.data(), grace=st.sampled_from([0, 5]), comes_back=st.booleans())
    def a_member_is_lost(self, data, grace, comes_back):
        if members := [
            each for each in self.state.pods.values() if each.group and each.node and not each.terminal
        ]:
            lost = data.draw(st.sampled_from(members))
            spec = {
                key: value for key, value in self.stored("Pod", lost.key)["spec"].items() if key != "nodeName"
            }
            self.delete("Pod", lost.key, grace=grace)
            self.work_until(3)
            if comes_back and lost.group in self.state.groups:
                self.apply([{**pod(f"again-{next(self.numbers)}", namespace=lost.namespace), "spec": spec}])

    @rule(data=st.data(), seconds=st.sampled_from([1, 5]))
    def a_deadline_is_set_later(self, data, seconds):
        key = data.draw(st.sampled_from(sorted(self.state.pods) or ["default/none"]))
        self.act([ChangeField("Pod", key, "deadline", seconds)])

    @precondition(lambda self: self.state.gpu.holds)
    @rule(asked=SHORT_JOBS, namespace=TEAMS)
    def a_short_job_comes_during_a_hold(self, asked, namespace):
        self.submit(asked, 0, namespace)

    def teardown(self):
        super().teardown()
        self.backfilled = backfilled(
            EVENT_READER.decode_event(each.type, each.line) for each in self.cluster.log.read()
        )


class DrainingMachine(CrowdedMachine):
    """It begins with a gang that holds nodes which have free GPUs, so that short jobs can backfill."""

    @initialize(
        policy=gpu_policies(), age=st.integers(2, 9), jobs=st.lists(SHORT_JOBS, min_size=1, max_size=3)
    )
    def begin(self, policy, age, jobs):
        first = {"gpus": 6, "pods": 2, "activeDeadlineSeconds": 30}
        super().begin(replace(policy, hold_after_us=2 * SECOND), [(first, "default")])
        self.work_until(age)
        self.submit({"gpus": 8, "pods": 4}, 2, "default")
        for _ in range(30):
            self.work_until(0 if self.state.gpu.holds else 1)
        for asked in jobs:
            self.submit(asked, 0, "other")


def backfilled(events):
    """The Pods that took held GPUs because they end in time. Checks that without the engine's estimates."""
    state, found = State(), []
    for each in events:
        if isinstance(bound := each.payload, PodBound) and state.gpu.holds:
            pod, now = state.pods[bound.pod], each.at
            for hold in active_reservations(state, now):
                if hold.purpose is ReservationPurpose.LONG_WAIT and jumps_the_queue(
                    state, pod, bound.node, hold
                ):
                    last = max(
                        (expected_end(other, now) for other in pods_on(state, hold.nodes)), default=now
                    )
                    assert now + (pod.spec.deadline_s or inf) * SECOND <= last, f"{pod.key} may end too late"
                    found.append(pod.key)
        fold(state, [each])
    return found


def jumps_the_queue(state, pod, node, hold):
    """Whether `pod` takes GPUs of `hold`, although it came later and has no other right to them."""
    own = state.queue.entities.get(state.entity_name(pod))
    if own is None or own.priority > hold.priority or own.timestamp <= hold.since_us:
        return False
    held = sum(
        count_gpu_devices(each.shape.requests) * each.pods for each in hold.shares if each.node == node
    )
    left = 8 - sum(map(state.gpus_of, (pod, *pods_on(state, [node]))))
    return held > max(left, 0) and state.gpus_of(pod) > 0 and own.name not in state.gpu.vacancies


def pods_on(state, names):
    return [each for each in state.pods.values() if each.node in names and not each.terminal]


def expected_end(pod, now):
    """It runs as long again as it has run, but not past its deadline."""
    since = now if pod.started_us is None else pod.started_us
    deadline = since + (pod.spec.deadline_s or inf) * SECOND
    return min(2 * now - since, deadline if deadline >= now else inf)


def test_state_machine_detects_short_jobs_backfilled_onto_held_nodes(sqlite_store):
    machine = DrainingMachine(sqlite_store)
    jobs = [{"gpus": 1, "activeDeadlineSeconds": limit} for limit in (10, 8)]
    machine.begin(GpuPolicy(hold_factor_millionths=0), 6, jobs)  # the hold is expected to take 9 seconds
    machine.teardown()
    assert machine.backfilled == [
        "other/job-3",
        "other/job-2",
    ]  # the longer job only once the estimate has grown


@pytest.mark.slow
@pytest.mark.parametrize("machine", [CrowdedMachine, DrainingMachine])
def test_gpu_policy_violates_no_invariant_in_random_crowded_clusters(machine, sqlite_store):
    examples = rounds(2, full=100)
    quick = settings(max_examples=examples, stateful_step_count=15, suppress_health_check=list(HealthCheck))
    run_state_machine_as_test(lambda: machine(sqlite_store), settings=quick)
