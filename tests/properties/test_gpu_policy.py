"""The policy gpu on crowded clusters: the state machine, with jobs that compete for a few nodes."""

from itertools import count

from hypothesis import HealthCheck, settings
from hypothesis import strategies as st
from hypothesis.stateful import initialize, rule, run_state_machine_as_test

from ganger.domain.admission.configuration.write import configuration_of
from ganger.domain.log.events import SchedulerConfigured
from ganger.replay.replay import StoredLog
from ganger.testing.actions import ChangeField
from ganger.testing.determinism import assert_decides_alike
from ganger.testing.machine import ClusterMachine
from ganger.testing.manifests import pod, within
from ganger.testing.profiles import gpu_policies
from support.objects.gpu_cluster import HIGH, job, nodes

TEAMS = st.sampled_from(["default", "other"])
JOBS = st.fixed_dictionaries(
    {"gpus": st.sampled_from([0, 1, 4, 8, 8]), "pods": st.integers(1, 4), "foreign": st.booleans()},
    optional={
        "runs": st.sampled_from([1, 5, 40]),
        "activeDeadlineSeconds": st.sampled_from([1, 2, 5, 30]),
        "minimum": st.integers(1, 2),
        "of_group": st.just(within("rack")),
        "restartPolicy": st.just("Always"),
        "priorityClassName": st.just(HIGH["priorityClassName"]),
    },
)


class Crowded(ClusterMachine):
    @initialize(policy=gpu_policies(), jobs=st.lists(st.tuples(JOBS, TEAMS), min_size=4, max_size=8))
    def begin(self, policy, jobs):
        self.numbers = count()
        self.apply([*self.classes, *nodes(4, per_rack=2)])
        self.configure(configuration_of(SchedulerConfigured(gpu=policy)))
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

    def teardown(self):
        super().teardown()
        assert_decides_alike(StoredLog(self.cluster.log))


def test_the_policy_keeps_its_promises(sqlite_store):
    examples = max(4, settings().max_examples // 3)
    quick = settings(max_examples=examples, stateful_step_count=15, suppress_health_check=list(HealthCheck))
    run_state_machine_as_test(lambda: Crowded(sqlite_store), settings=quick)
