"""A state machine for store, reducer and worker: a cluster is changed in any order.

After every step the log must fold to the running State, from the beginning and from any snapshot. Its batches
must be complete, its hash chain must be correct, and no entity may wait that could start. The changes choose
either policy, and in the end the promises of `gpu` are checked for each of its decisions.
"""

from collections.abc import Iterator, Mapping, Sequence
from itertools import count
from typing import Any, ClassVar

from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, invariant, rule

from ganger.domain.errors import PositionConflict
from ganger.domain.kube.kinds import kind_named
from ganger.domain.kube.times import SECOND
from ganger.domain.log import events as ev
from ganger.domain.log.envelope import decode_line
from ganger.domain.log.upcasters import CURRENT
from ganger.domain.scheduling.cycle import decide
from ganger.domain.scheduling.decision import Decision
from ganger.domain.state.reducer import fold
from ganger.domain.state.snapshots.codec import FORMAT, encode_state
from ganger.domain.state.state import State
from ganger.store.engine import Store
from ganger.store.snapshots import Snapshots
from ganger.store.verify import verify
from ganger.testing.actions import Action, perform
from ganger.testing.manifests import Manifest, key_of
from ganger.testing.memory_cluster import missed_retries
from ganger.testing.policy import assert_policy_holds
from ganger.testing.strategies import CLASSES, MACHINE_ACTIONS, node_manifests
from ganger.worker.clocks import START, VirtualClock
from ganger.worker.cluster import Cluster
from ganger.worker.loop import Limits, Worker

_streams = count(1)

ASKED: st.SearchStrategy[Action] = st.runner().flatmap(lambda machine: machine.asked)
"""The changes that the running machine makes."""


class ClusterMachine(RuleBasedStateMachine):
    """One cluster of `store`, in its own stream and in virtual time.

    Run it with `hypothesis.stateful.run_state_machine_as_test(lambda: ClusterMachine(store))`. A subclass can
    set the changes in `asked` and the PriorityClasses in `classes`, see all events by overriding `open`, and
    add rules and invariants.
    """

    asked: ClassVar[st.SearchStrategy[Action]] = MACHINE_ACTIONS
    classes: ClassVar[Sequence[Manifest]] = CLASSES

    def __init__(self, store: Store) -> None:
        super().__init__()
        self.store = store
        self.stream = f"machine-{next(_streams)}"
        self.clock = VirtualClock(START)
        self._uids = count(1)
        self.open()

    def open(self) -> None:
        """Open the cluster, as a new process does."""
        self.cluster = self._opened()
        self.worker = Worker(self.cluster)

    def _opened(self) -> Cluster:
        return Cluster.open(self.store, self.stream, clock=self.clock, new_uid=self._new_uid)

    def _new_uid(self) -> str:
        return f"00000000-0000-4000-8000-{next(self._uids):012x}"

    @property
    def state(self) -> State:
        return self.cluster.state

    # The cluster that actions change

    def apply(self, manifests: Sequence[Manifest]) -> None:
        self.cluster.apply(manifests)

    def configure(self, document: Mapping[str, Any]) -> None:
        self.cluster.configure(dict(document))

    def delete(self, kind: str, key: str, *, grace: int | None = None) -> None:
        self.cluster.delete([(kind_named(kind), key)], grace=grace)

    def stored(self, kind: str, key: str) -> Any:
        return self.cluster.new_batch().get(kind, key)

    # Rules

    @initialize(
        nodes=st.lists(node_manifests(), min_size=1, max_size=4, unique_by=key_of),
        asked=st.lists(ASKED, min_size=1, max_size=3),
    )
    def begin(self, nodes: list[Manifest], asked: list[Action]) -> None:
        self.cluster.apply([*self.classes, *nodes])
        self.act(asked)

    @rule(asked=st.lists(ASKED, min_size=1, max_size=4))
    def act(self, asked: list[Action]) -> None:
        for action in asked:
            before = self.cluster.log.head()
            if not perform(action, self):
                assert self.cluster.log.head() == before, "the request was refused, but the log has changed"

    @rule(action=ASKED)
    def another_process_acts(self, action: Action) -> None:
        """Another process changes the cluster. This one sees the change when it next reads the log."""
        self._another_process_acts_unheard(action)
        self.cluster.refresh()

    def _another_process_acts_unheard(self, action: Action) -> None:
        mine, self.cluster = self.cluster, self._opened()
        perform(action, self)
        self.cluster = mine

    @rule(steps=st.integers(1, 8), most=st.sampled_from([1, 2, 3, 64]))
    def work(self, steps: int, most: int) -> None:
        self.worker.limits = Limits(decisions=most)
        for _ in range(steps):
            self.worker.step()

    @rule(number=st.integers(1, 3), action=ASKED)
    def another_process_acts_in_a_run(self, number: int, action: Action) -> None:
        """Another process writes during decision `number` of a run. Then nothing of the run may be in the
        log."""

        def run() -> Iterator[Decision]:
            for made in count(1):
                decision = decide(self.state, self.clock.now())
                if decision is None:
                    return
                if made == number:
                    self._another_process_acts_unheard(action)
                yield decision

        head = self.cluster.log.head()
        try:
            self.cluster.commit_run(run())
        except PositionConflict:
            assert self.state.position == head.position
            self.cluster.refresh()

    @rule(milliseconds=st.sampled_from([1, 400, 1000, 2500]))
    def let_time_pass(self, milliseconds: int) -> None:
        self.clock.advance_to(self.clock.now() + milliseconds * SECOND // 1000)

    @rule(data=st.data())
    def a_binding_fails(self, data: st.DataObject) -> None:
        """A binding fails, as is possible in a live cluster."""
        bound = [
            pod for pod in self.state.pods.values() if pod.node and not pod.terminal and pod.deletion is None
        ]
        if bound:
            pod = data.draw(st.sampled_from(bound), label="Pod")
            assert pod.node is not None
            failed = ev.BindingFailed(
                pod=pod.key, uid=pod.uid, group=pod.group, node=pod.node, message="no route to the node"
            )
            self.cluster.append([failed], actor="live")

    @rule(seconds=st.sampled_from([0, 3, 60]))
    def work_until(self, seconds: int) -> None:
        self.worker.advance(self.clock, self.clock.now() + seconds * SECOND)

    @rule()
    def settle(self) -> None:
        """Afterwards nothing would happen by time alone."""
        self.worker.settle(self.clock)

    @rule(back=st.integers(0, 20))
    def take_a_snapshot(self, back: int) -> None:
        position = max(self.state.position - back, 1)
        stored = self.cluster.log.get(position)
        assert stored is not None
        body = encode_state(self.cluster.state_at(position))
        Snapshots(self.store, self.stream, format=FORMAT).save(position, stored.hash, body)

    @rule()
    def restart(self) -> None:
        before = encode_state(self.state)
        self.open()
        assert self.cluster.notes == []
        assert encode_state(self.state) == before

    # What always holds

    @invariant()
    def the_log_says_it_all(self) -> None:
        stored = list(self.cluster.log.read())
        events = [CURRENT.event(each.type, each.line) for each in stored]
        assert encode_state(fold(State(), events)) == encode_state(self.state)
        assert verify(self.cluster.log).position == self.state.position
        batches: dict[int, list[int]] = {}
        for each in stored:
            envelope = decode_line(each.line)
            batches.setdefault(envelope.batch, []).append(envelope.index)
            if envelope.kind == "PodBound":
                assert decode_line(stored[envelope.batch - 1].line).kind == "GroupAttempted"
        for first, indexes in batches.items():
            assert indexes == list(range(len(indexes))), f"the batch of position {first} is not whole"

    @invariant()
    def nobody_sleeps_who_could_start(self) -> None:
        assert missed_retries(self.state, self.clock.now()) == []

    def teardown(self) -> None:
        self.settle()
        self.nobody_sleeps_who_could_start()
        assert_policy_holds([CURRENT.event(each.type, each.line) for each in self.cluster.log.read()])
