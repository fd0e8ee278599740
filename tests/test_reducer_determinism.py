"""The reducer is deterministic: the same log always gives the same State, byte for byte.

The reducer, `fold(state, events)`, computes a cluster's State from its log. Hypothesis changes a cluster by
calling the rules below in random order, and checks each invariant after each step. If an invariant fails,
Hypothesis prints the shortest sequence of steps that it can find. Everything runs in memory.
"""

from collections import Counter

from hypothesis import settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, invariant, precondition, rule

from ganger import State, decode_state, encode_state, fold, queue_of, quorum_of
from ganger.domain.events import PodBound, PodDeleted, PodEvicted
from ganger.testing import MemoryCluster, composite, configuration, group, node, pod
from ganger.testing.manifests import priority_class

# There are few names and few GPUs, so that rules meet the same objects, and gangs compete.
NODES = ("n1", "n2", "n3")
PARENT_OF = {"train": None, "tune": None, "leaders": "tree", "workers": "tree"}
CLASS_OF = {"train": "low", "tune": "high", "tree": "medium", "leaders": "medium", "workers": "medium"}
CLASSES = [priority_class("low", 1), priority_class("medium", 2), priority_class("high", 3)]
GRACE_SECONDS = 10  # for so long, a Pod that is evicted or deleted stays on its node
nodes = st.sampled_from(NODES)
groups = st.sampled_from(list(PARENT_OF))
counts = st.integers(1, 3)


class ReducerMachine(RuleBasedStateMachine):
    def __init__(self) -> None:
        super().__init__()
        self.cluster = MemoryCluster()
        self.snapshot = encode_state(self.cluster.state)
        # The model: what the rules have created, in plain dicts. It never reads the State.
        self.minimum_of: dict[str, int] = {}  # for each group, and for the tree
        self.group_of: dict[str, str] = {}  # for each Pod
        self.bound: set[str] = set()
        self.terminating: set[str] = set()
        self.starts: list[tuple[str, int, int]] = []  # a gang that got a node, its Pods on nodes, its minimum

    @initialize(policy=st.sampled_from(["kube-scheduler", "gpu"]), batch_size=st.integers(1, 7))
    def start_with_a_gang_that_preempts_another(self, policy: str, batch_size: int) -> None:
        """Random steps seldom lead to a preemption, so each run begins with one."""
        self.policy, self.batch_size = policy, batch_size
        self.cluster.configure(configuration(ganger={"policy": policy}))
        self.cluster.apply(CLASSES)
        self.create_or_change_a_node("n1", gpus=4, is_cordoned=False)
        self.submit_a_gang("train", size=3)
        self.submit_a_gang("tune", size=3)
        self.restart_a_gang("train", size=3)

    # Rules: what can happen to a cluster. Each appends events to the log, which the cluster folds at once.

    @rule(name=nodes, gpus=st.integers(1, 8), is_cordoned=st.booleans())
    def create_or_change_a_node(self, name: str, gpus: int, is_cordoned: bool) -> None:
        self.cluster.apply([node(name, gpu=gpus, unschedulable=is_cordoned)])

    @rule(name=groups, min_count=counts)
    def create_or_change_a_group(self, name: str, min_count: int) -> None:
        self.cluster.apply([group(name, min_count, parent=PARENT_OF[name], priorityClassName=CLASS_OF[name])])
        self.minimum_of[name] = min_count

    @rule(group_name=groups)
    def create_a_pod(self, group_name: str) -> None:
        name = f"pod-{len(self.cluster.events)}"  # the log only grows, so no name is used twice
        self.group_of[name] = group_name
        self.apply_pod(name, label="a")

    @rule(name=groups, size=counts)
    def submit_a_gang(self, name: str, size: int) -> None:
        self.create_or_change_a_group(name, size)
        for _ in range(size):
            self.create_a_pod(name)
        self.run_the_cycle()

    @precondition(lambda self: "tree" not in self.minimum_of)
    @rule(min_groups=st.integers(1, 2), size=counts)
    def submit_the_tree(self, min_groups: int, size: int) -> None:
        self.cluster.apply([composite("tree", min_groups, priorityClassName=CLASS_OF["tree"])])
        self.minimum_of["tree"] = min_groups
        self.submit_a_gang("workers", size)

    @precondition(lambda self: self.group_of)
    @rule(data=st.data(), label=st.sampled_from("ab"))
    def change_a_pod(self, data: st.DataObject, label: str) -> None:
        self.apply_pod(data.draw(st.sampled_from(list(self.group_of))), label)

    @rule(name=nodes)
    def delete_a_node(self, name: str) -> None:
        if self.cluster.stored("Node", name):
            self.cluster.delete("Node", name)

    @precondition(lambda self: self.group_of)
    @rule(data=st.data(), grace=st.sampled_from([0, GRACE_SECONDS]))
    def delete_a_pod(self, data: st.DataObject, grace: int) -> None:
        self.delete_pod(data.draw(st.sampled_from(list(self.group_of))), grace)

    @rule(name=groups, size=counts)
    def restart_a_gang(self, name: str, size: int) -> None:
        """As a Job does, create the new Pods while the old ones are still terminating."""
        for member in self.pods_of(name):
            self.delete_pod(member, GRACE_SECONDS)
        self.submit_a_gang(name, size)

    @rule(name=groups)
    def delete_a_group(self, name: str) -> None:
        for member in self.pods_of(name):
            self.delete_pod(member, grace=0)  # as in Kubernetes, a group stays until its Pods are gone
        if name in self.minimum_of:
            del self.minimum_of[name]
            self.cluster.delete("PodGroup", f"default/{name}")

    @precondition(lambda self: "tree" in self.minimum_of)
    @rule()
    def delete_the_tree(self) -> None:
        self.delete_a_group("leaders")
        self.delete_a_group("workers")
        self.cluster.delete("CompositePodGroup", "default/tree")
        del self.minimum_of["tree"]

    @rule(seconds=st.integers(1, 20))
    def let_time_pass(self, seconds: int) -> None:
        self.cluster.wait(seconds).run_kubelet_and_controllers()
        self.note_what_happened_to_pods()

    @rule()
    def run_the_cycle(self) -> None:
        self.cluster.wait(1).decide()
        was_bound, was_terminating = set(self.bound), set(self.terminating)
        self.note_what_happened_to_pods()
        # kube-scheduler counts terminating Pods towards a gang's minimum. The policy `gpu` does not.
        counted = self.bound - was_terminating if self.policy == "gpu" else self.bound
        pods_on_nodes = Counter(self.group_of[name] for name in counted)
        for gang in {self.group_of[name] for name in self.bound - was_bound}:
            self.starts.append((gang, pods_on_nodes[gang], self.minimum_of[gang]))

    # The run goes on with the decoded State, so later steps show whether the snapshot has lost anything.
    @rule()
    def restore_a_snapshot(self) -> None:
        self.snapshot = encode_state(self.cluster.state)
        self.cluster.state = decode_state(self.snapshot)

    def apply_pod(self, name: str, label: str) -> None:
        owner = self.group_of[name]
        # A Pod must have the priority of its group, or each attempt of the gang ends in an error.
        spec = {"priorityClassName": CLASS_OF[owner], "terminationGracePeriodSeconds": GRACE_SECONDS}
        self.cluster.apply([pod(name, gpu=1, group=owner, labels={"team": label}, **spec)])

    def delete_pod(self, name: str, grace: int) -> None:
        self.cluster.delete("Pod", f"default/{name}", grace=grace)
        self.terminating.add(name)
        self.note_what_happened_to_pods()

    def note_what_happened_to_pods(self) -> None:
        """Only the log can tell the model which Pods were bound or evicted, and which have ended."""
        for event in self.cluster.events:
            match event.payload:
                case PodBound(pod=key):
                    self.bound.add(key.removeprefix("default/"))
                case PodEvicted(pod=key):
                    self.terminating.add(key.removeprefix("default/"))
                case PodDeleted(key=key):
                    self.group_of.pop(key.removeprefix("default/"), None)
        self.bound.intersection_update(self.group_of)

    # Invariants: what must be true after each step.

    @invariant()
    def folding_again_gives_the_same_bytes(self) -> None:
        assert encode_state(fold(State(), self.cluster.events)) == encode_state(self.cluster.state)

    @invariant()
    def folding_in_other_batches_gives_the_same_bytes(self) -> None:
        state = State()
        for start in range(0, len(self.cluster.events), self.batch_size):
            fold(state, self.cluster.events[start : start + self.batch_size])
        assert encode_state(state) == encode_state(self.cluster.state)

    @invariant()
    def folding_from_a_snapshot_gives_the_same_bytes(self) -> None:
        state = decode_state(self.snapshot)
        fold(state, self.cluster.events[state.position :])
        assert encode_state(state) == encode_state(self.cluster.state)

    @invariant()
    def quorums_equal_the_model(self) -> None:
        for name, minimum in self.minimum_of.items():
            quorum = quorum_of(self.cluster.state, f"default/{name}")
            assert (quorum.min_count, quorum.members) == (minimum, self.count_members(name))
            assert quorum.is_met == self.has_quorum(name)

    @invariant()
    def started_gangs_are_whole(self) -> None:
        assert [gang for gang, pods, minimum in self.starts if pods < minimum] == []

    @invariant()
    def the_queue_equals_the_model(self) -> None:
        """The queue has each root with unbound Pods. Only a root that has its quorum can be tried."""
        pending = [name for name in self.group_of if name not in self.bound]
        queue = {entry.entity.rpartition("/")[2]: entry for entry in queue_of(self.cluster.state)}
        assert {root: entry.pods for root, entry in queue.items()} == Counter(map(self.root_of, pending))
        for root, entry in queue.items():
            can_be_tried = entry.lane not in ("gated", "incomplete")
            assert can_be_tried == self.has_quorum(root)

    # The model's answers, which it counts from scratch each time.

    def count_members(self, name: str) -> int:
        if name == "tree":
            return sum(self.has_quorum(child) for child in ("leaders", "workers"))
        return len(self.pods_of(name))  # for the quorum, a terminating Pod is a member until it is gone

    def pods_of(self, name: str) -> list[str]:
        return [pod_name for pod_name, group_name in self.group_of.items() if group_name == name]

    def has_quorum(self, name: str) -> bool:
        return name in self.minimum_of and self.count_members(name) >= self.minimum_of[name]

    def root_of(self, pod_name: str) -> str:
        name = self.group_of[pod_name]
        parent = PARENT_OF[name]
        if parent is None or name not in self.minimum_of:  # only a group that exists names its parent
            return name
        return parent


TestReducer = ReducerMachine.TestCase
TestReducer.settings = settings(TestReducer.settings, max_examples=200, stateful_step_count=30)
