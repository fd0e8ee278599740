"""A state machine for store, reducer and worker: a cluster is changed in any order.

After every step the log must fold to the running State. Its batches must be complete, its hash chain must be
correct, and no entity may wait that could start. In the end the log must pass `assert_deterministic`, which
makes each decision again, and the promises of the policy `gpu` must hold for each of its decisions.
"""

import sys
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from itertools import count
from typing import Any, ClassVar

from hypothesis import strategies as st
from hypothesis.errors import HypothesisException
from hypothesis.stateful import RuleBasedStateMachine, initialize, invariant, rule

from ganger.domain.errors import PositionConflict
from ganger.domain.explaining.event_summaries import summary_of
from ganger.domain.kube.kinds import kind_named
from ganger.domain.kube.times import SECOND
from ganger.domain.log import events as ev
from ganger.domain.log.envelope import decode_line
from ganger.domain.scheduling.cycle import decide
from ganger.domain.scheduling.decision import Decision
from ganger.domain.state.reducer import fold
from ganger.domain.state.snapshots.codec import FORMAT, encode_state
from ganger.domain.state.state import State
from ganger.replay.replay import StoredLog
from ganger.store.engine import Store
from ganger.store.snapshots import Snapshots
from ganger.store.verify import verify
from ganger.testing.actions import Action, Apply, ConfigureScheduler, perform
from ganger.testing.determinism import Processes, assert_deterministic
from ganger.testing.differences import Difference, Unequal, between_states
from ganger.testing.failures import DifferenceFound, assert_none, saved, steps
from ganger.testing.folds import fold_difference
from ganger.testing.lines import events_of
from ganger.testing.manifests import Manifest
from ganger.testing.memory_cluster import fresh_attempt, missed_retries
from ganger.testing.policy import policy_difference
from ganger.testing.readable_actions import readable
from ganger.testing.strategies import CLASSES, MACHINE_ACTIONS, contests
from ganger.worker.clocks import START, VirtualClock
from ganger.worker.cluster import Cluster
from ganger.worker.loop import Limits, Worker

_streams = count(1)

ASKED: st.SearchStrategy[Action] = st.runner().flatmap(lambda machine: machine.asked).map(readable)
"""The changes that the running machine makes."""


class ClusterMachine(RuleBasedStateMachine):
    """One cluster of `store`, in its own stream and in virtual time.

    Run it with `hypothesis.stateful.run_state_machine_as_test(lambda: ClusterMachine(store))`. A subclass can
    set the changes in `asked`, the PriorityClasses in `classes`, and a `configuration` that no change
    replaces. It can see all events by overriding `open`, and add rules and invariants. If `processes` are
    given, they check each log, too.
    """

    asked: ClassVar[st.SearchStrategy[Action]] = MACHINE_ACTIONS
    classes: ClassVar[Sequence[Manifest]] = CLASSES
    configuration: ClassVar[Manifest | None] = None

    def __init__(self, store: Store, *, processes: Processes | None = None) -> None:
        super().__init__()
        self._processes = processes
        self._handled = sys.exception()
        """What the caller is handling, if anything. Any other error in `teardown` is that of a step."""
        self.store = store
        self.stream = f"machine-{next(_streams)}"
        self.clock = VirtualClock(START)
        self._uids = count(1)
        self.open()
        if self.configuration is not None:
            self.configure(self.configuration)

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

    @initialize(contest=contests().map(Apply).map(readable), data=st.data())
    def begin(self, contest: Action, data: st.DataObject) -> None:
        """Each run begins with decisions in which the scores matter. Later the cluster is mostly full.

        `teardown` repeats them. A check here would end some runs of a random scheduler before their next
        draw, and Hypothesis would then report only that the runs draw differently.
        """
        self.cluster.apply(self.classes)
        contest.on(self)
        self.worker.advance(self.clock, self.clock.now())
        self.act(data.draw(st.lists(ASKED, min_size=1, max_size=3), label="changes"))

    @rule(asked=st.lists(ASKED, min_size=1, max_size=4))
    def act(self, asked: list[Action]) -> None:
        for action in asked:
            before = self.cluster.log.head().position
            if not self._perform(action):
                after = self.cluster.log.head().position
                self._assert_equal(
                    "A request was refused, but the log has changed.", "position", after, before
                )

    def _perform(self, action: Action) -> bool:
        is_left_out = self.configuration is not None and isinstance(action, ConfigureScheduler)
        return is_left_out or perform(action, self)

    @rule(action=ASKED)
    def another_process_acts(self, action: Action) -> None:
        """Another process changes the cluster. This one sees the change when it next reads the log."""
        self._another_process_acts_unheard(action)
        self.cluster.refresh()

    def _another_process_acts_unheard(self, action: Action) -> None:
        mine, self.cluster = self.cluster, self._opened()
        self._perform(action)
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
            what = "The State has kept decisions that were not committed."
            self._assert_equal(what, "position", self.state.position, head.position)
            self.cluster.refresh()

    @rule(milliseconds=st.sampled_from([1, 400, 1000, 2500]))
    def let_time_pass(self, milliseconds: int) -> None:
        self.clock.advance_to(self.clock.now() + milliseconds * SECOND // 1000)

    @rule(number=st.integers(0, 20))
    def a_binding_fails(self, number: int) -> None:
        """A binding fails, as is possible in a live cluster.

        What is drawn does not depend on the decisions. Else Hypothesis would report only its own confusion
        about a scheduler that decides differently each time.
        """
        bound = [
            pod for pod in self.state.pods.values() if pod.node and not pod.terminal and pod.deletion is None
        ]
        if bound:
            pod = bound[number % len(bound)]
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
        before = self.state
        self.open()
        self._assert_equal("A snapshot cannot be used.", "notes", self.cluster.notes, [])
        self._assert_equal_states("A restart has changed the State.", before, "before the restart")

    # What always holds

    @invariant()
    def the_log_says_it_all(self) -> None:
        folded = fold(State(), events_of(self._log))
        self._assert_equal_states("Folding the log does not give the running State.", folded, "from the log")
        verified = verify(self.cluster.log).position
        self._assert_equal(
            "The State is not at the end of the log.", "position", self.state.position, verified
        )
        lines, sizes = [decode_line(each.line) for each in self.cluster.log.read()], Counter[int]()
        for line in lines:
            self._assert_equal("A batch is not whole.", "index", line.index, sizes[line.batch], line.position)
            sizes[line.batch] += 1
            if line.kind == "PodBound":
                what, first = "A binding is not in the batch of an attempt.", lines[line.batch - 1]
                self._assert_equal(what, "type", first.kind, "GroupAttempted", first.position)

    @invariant()
    def nobody_sleeps_who_could_start(self) -> None:
        for entity in missed_retries(self.state, self.clock.now()):
            made = fresh_attempt(self.state, entity, self.clock.now()).payloads[1]
            unequal = Unequal(f"entities[{entity!r}]", "waits for a change", summary_of(made, ""))
            what, sides = f"{entity} waits although it could start.", ("in the queue", "in a new attempt")
            command = f"ganger why {entity} -f {{log}}"
            assert_none(Difference(what, self.state.position, unequal, sides, command=command), self._log)

    def teardown(self) -> None:
        """After a step that has failed, nothing more is checked: a second error would hide the first."""
        if (error := sys.exception()) is not self._handled:
            if isinstance(error, Exception) and not isinstance(error, DifferenceFound | HypothesisException):
                told = (
                    *steps(self._log, self.cluster.log.head().position),
                    f"The log is in {saved(self._log)}.",
                )
                error.add_note("\n".join(told))
            return
        self.settle()
        self.nobody_sleeps_who_could_start()
        assert_deterministic(self._log, self._processes)
        assert_none(policy_difference(State(), events_of(self._log)), self._log)

    @property
    def _log(self) -> StoredLog:
        return StoredLog(self.cluster.log)

    def _assert_equal(
        self, what: str, field: str, found: object, expected: object, position: int = 0
    ) -> None:
        if found != expected:
            unequal, position = Unequal(field, found, expected), position or self.cluster.log.head().position
            command = f"sed -n {position + 1}p {{log}}"  # the first line is the header
            assert_none(
                Difference(what, position, unequal, ("found", "expected"), command=command), self._log
            )

    def _assert_equal_states(self, what: str, other: State, side: str) -> None:
        """If the fold itself differs from time to time, the position at which that begins says more."""
        if encode_state(other) != encode_state(self.state):
            late = Difference(what, self.state.position, between_states(self.state, other), ("running", side))
            assert_none(fold_difference(self._log) or late, self._log)
