"""A state machine for store, reducer and worker: a cluster is changed in any order.

After every step the log must obey the rules of scheduling (`rules.py`), and fold to the running State. Its
batches must be complete, its hash chain must be correct, and no entity may wait that could start. In the end
the log must pass `assert_deterministic`, which makes each decision again, and the promises of the policy
`gpu` must be met by each of its decisions.

A run ends with the step that fails. If `run_endings.py` makes it go on, it skips ganger's further steps, and
raises its first error later.
"""

import shlex
import sys
import weakref
from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import ExitStack
from functools import partial, wraps
from itertools import count, islice
from typing import Any, ClassVar, cast

from hypothesis import strategies as st
from hypothesis.errors import HypothesisException
from hypothesis.stateful import RuleBasedStateMachine, initialize, invariant, precondition, rule

from ganger.domain import events as ev
from ganger.domain.cycle import decide
from ganger.domain.errors import Unfoldable
from ganger.domain.events.envelope import SCHEDULER, decode_line
from ganger.domain.events.upcasters import EVENT_READER, encode_event_for_append
from ganger.domain.kube.times import SECOND
from ganger.domain.reducer import fold
from ganger.domain.scheduling.decision import Decision
from ganger.domain.scheduling.gpu.reservations import active_reservations
from ganger.domain.state.snapshots.codec import SNAPSHOT_FORMAT, encode_state
from ganger.domain.state.state import State
from ganger.interpreting.admission.configuration.write import dump_configuration
from ganger.interpreting.describing.event_summaries import summarize_event
from ganger.replay.sources import StoredLog
from ganger.store.append import EventBatch
from ganger.store.chain import EMPTY_HEAD
from ganger.store.engine import Store
from ganger.store.errors import CommitConflict
from ganger.store.snapshots import Snapshots
from ganger.store.verify import verify_log
from ganger.testing.actions import Action, Apply, ConfigureScheduler, Wait, perform
from ganger.testing.determinism import Processes, assert_deterministic
from ganger.testing.differences import Difference, Unequal, first_unequal_state_field, state_comparison_key
from ganger.testing.failures import DifferenceFound, assert_no_difference, save_log_to_file, steps
from ganger.testing.folds import find_fold_nondeterminism
from ganger.testing.lines import events_of
from ganger.testing.machine_cluster import MachineCluster
from ganger.testing.manifests import Manifest
from ganger.testing.memory_cluster import decide_ignoring_queue_state, entities_with_missed_retry
from ganger.testing.policy import assert_policy_holds
from ganger.testing.readable_actions import with_short_repr
from ganger.testing.rules import RuleCheck
from ganger.testing.run_endings import error_that_ends_run
from ganger.testing.situations import SITUATIONS, Decide, Overtake, Restart, Work, situation_steps
from ganger.testing.strategies import CLASSES, MACHINE_ACTIONS, contests
from ganger.testing.temporary_store import temporary_store
from ganger.worker.clocks import VIRTUAL_START_US, VirtualClock
from ganger.worker.cycle_worker import Limits, count_steps_until_livelock

_streams = count(1)

MACHINE_CHANGES: st.SearchStrategy[Action] = (
    st.runner().flatmap(lambda machine: machine.asked).map(with_short_repr)
)
"""The changes that the running machine makes."""

_VARIANTS = st.integers(0, 2**16)


def _defer_first_error[Method: Callable[..., None]](method: Method) -> Method:
    """Decorate a step so that a Hypothesis run's first error is kept, and later steps are skipped."""

    @wraps(method)
    def deferring_wrapper(self: ClusterMachine, *arguments: Any, **options: Any) -> None:
        try:
            if self._first_error is None:
                method(self, *arguments, **options)
        except Exception as error:
            if not self._keeps_errors or isinstance(error, HypothesisException):
                raise
            if self._first_error is None:
                self._first_error = error
                self._failed_at = self.cluster.position

    return cast(Method, deferring_wrapper)


class ClusterMachine(RuleBasedStateMachine):
    """A Hypothesis state machine that changes and schedules one cluster in `store`, in virtual time.

    Run it as `ClusterMachine.TestCase`, which gives each run a temporary store, or with
    `hypothesis.stateful.run_state_machine_as_test(lambda: ClusterMachine(store))`. If `processes` are given,
    they check each log, too.

    A subclass can set `asked` (the strategy for changes), `classes` (the PriorityClasses) and a fixed
    scheduler `configuration`. It can add rules and invariants, and see all events by overriding `open`.
    Setting `asked` turns off the scripted scenarios of `situations.py`.
    """

    asked: ClassVar[st.SearchStrategy[Action]] = MACHINE_ACTIONS
    classes: ClassVar[Sequence[Manifest]] = CLASSES
    configuration: ClassVar[Manifest | None] = None

    def __init__(self, store: Store | None = None, *, processes: Processes | None = None) -> None:
        super().__init__()
        self._processes = processes
        self._handled = sys.exception()
        """What the caller is handling, if anything. Any other error in `teardown` is that of a step."""
        self._keeps_errors = False
        self._first_error: Exception | None = None
        self._failed_at: int | None = None
        """The position of the first error. The rules of a subclass go on writing after it."""
        self._ends_as_earlier_run = False
        """Whether it raises the error of an earlier run with the same steps, which has that run's log."""
        self._rules = RuleCheck()
        self._folded = EMPTY_HEAD, State()
        """The last head up to which the whole log was checked, and its State. Many steps write nothing."""
        self._temporary = ExitStack()
        self.clock = VirtualClock(VIRTUAL_START_US)
        self.store = self._open_temporary_store() if store is None else store
        self.stream = f"machine-{next(_streams)}"
        self._uids = count(1)
        self.open()
        if self.configuration is not None:
            self.configure(self.configuration)

    def _open_temporary_store(self) -> Store:
        """Open a store that is removed after a run of Hypothesis, or else when it is no longer used."""
        store = self._temporary.enter_context(temporary_store())
        # A cluster can outlive its machine. All share the clock, so the clock is the last to go.
        weakref.finalize(self.clock, self._temporary.close)
        return store

    def open(self) -> None:
        """Open the cluster, as a new process does."""
        self.cluster = self._open_cluster()
        self.worker = self.cluster.worker

    def _open_cluster(self) -> MachineCluster:
        return MachineCluster.open(self.store, self.stream, clock=self.clock, new_uid=self._new_uid)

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
        self.cluster.delete(kind, key, grace=grace)

    def stored(self, kind: str, key: str) -> Any:
        return self.cluster.stored(kind, key)

    # Rules

    @initialize(contest=contests().map(Apply).map(with_short_repr), data=st.data())
    def begin(self, contest: Action, data: st.DataObject) -> None:
        """Start a run: schedule Pods whose nodes depend on scoring, then play each scripted scenario."""
        variants = st.fixed_dictionaries(dict.fromkeys(SITUATIONS, _VARIANTS))
        situations = data.draw(variants, label="situations") if self.asked is MACHINE_ACTIONS else {}
        changes = data.draw(st.lists(MACHINE_CHANGES, min_size=1, max_size=3), label="changes")
        self._schedule_pods_to_test_scoring(contest)
        for situation, variant in situations.items():
            self._run_scripted_situation(situation, variant)
        self.act(changes)

    @_defer_first_error
    def _schedule_pods_to_test_scoring(self, contest: Action) -> None:
        self.cluster.apply(self.classes)
        contest.on(self)
        self.work_until(0)

    @precondition(lambda self: self.asked is MACHINE_ACTIONS)
    @rule(situation=st.sampled_from(list(SITUATIONS)), variant=_VARIANTS)
    def play_a_situation(self, situation: str, variant: int) -> None:
        """Play one scripted scenario of `situations.py` in the cluster's current state."""
        self._run_scripted_situation(situation, variant)

    @_defer_first_error
    def _run_scripted_situation(self, situation: str, variant: int) -> None:
        config = self.state.config
        for step in situation_steps(situation, variant, self.state.position):
            match step:
                case Work():
                    self.work_until(step.seconds)
                case Wait():
                    self.let_time_pass(step.milliseconds)
                case Decide():
                    if (decision := decide(self.state, self.clock.now())) is not None:
                        self.cluster.commit(decision)
                case Restart():
                    self.restart_from_a_snapshot(0, None)
                case Overtake():
                    self.commit_after_newer_events(step.action, is_harmless=step.is_harmless)
                case _:
                    self.act([step])
        if self.state.config != config:
            self.configure(dump_configuration(config))

    @rule(asked=st.lists(MACHINE_CHANGES, min_size=1, max_size=4))
    @_defer_first_error
    def act(self, asked: list[Action]) -> None:
        for action in asked:
            before = self.cluster.log.head().position
            if not self._perform_action(action):
                after = self.cluster.log.head().position
                self._assert_equal(
                    "A request was refused, but the log has changed.", "position", after, before
                )

    def _perform_action(self, action: Action) -> bool:
        is_left_out = self.configuration is not None and isinstance(action, ConfigureScheduler)
        return is_left_out or perform(action, self)

    @rule(action=MACHINE_CHANGES)
    @_defer_first_error
    def another_process_acts(self, action: Action) -> None:
        """Another process changes the cluster. This one sees the change when it next reads the log."""
        self._act_in_other_process(action)
        self.cluster.refresh()

    def _act_in_other_process(self, action: Action) -> None:
        mine, self.cluster = self.cluster, self._open_cluster()
        self._perform_action(action)
        self.cluster = mine

    @rule(action=st.none() | MACHINE_CHANGES)
    @_defer_first_error
    def commit_after_newer_events(self, action: Action | None, *, is_harmless: bool = False) -> None:
        """Make a decision, let another process perform `action`, and then try to commit the decision.

        Without `action`, the other process commits the same decision first. If `is_harmless` is set, the
        commit must succeed. Commits that succeed are checked against the scheduling rules.
        """
        decision = decide(self.state, self.clock.now())
        if action is not None:
            self._act_in_other_process(action)
        elif decision is not None:
            self._open_cluster().commit(decision)
        try:
            if decision is not None:
                self._commit_late(decision)
        except CommitConflict:
            what = "A decision was dropped for a change that it does not rely on."
            self._assert_equal(what, "committed", False, is_harmless)
        self.cluster.refresh()

    def _commit_late(self, decision: Decision, then: Iterable[Decision] = ()) -> None:
        """Commit a decision that newer events have overtaken. Raises CommitConflict.

        If it passes the commit check but cannot be folded, the cluster stores nothing. Then it is appended
        here, so that the rules can name the event that the check has missed, and the saved log shows it.
        """
        try:
            self.cluster.commit(decision, then)
        except Unfoldable:
            drafts = [
                encode_event_for_append(each, actor=SCHEDULER, cause=decision.cause)
                for each in decision.payloads
            ]
            with self.cluster.log.transaction() as transaction:
                transaction.append(EventBatch(drafts=drafts, at=self.clock.now()))
            self.the_scheduling_rules_pass()
            raise

    @rule(steps=st.integers(1, 8), most=st.sampled_from([1, 2, 3, 64]))
    @_defer_first_error
    def work(self, steps: int, most: int) -> None:
        self.worker.limits = Limits(decisions=most)
        for _ in range(steps):
            self.worker.step()

    @rule(number=st.integers(1, 3), action=MACHINE_CHANGES)
    @_defer_first_error
    def another_process_acts_in_a_run(self, number: int, action: Action) -> None:
        """Let another process write after the first of `number` decisions that share a transaction."""
        first = decide(self.state, self.clock.now())
        if first is None:
            return
        self._act_in_other_process(action)
        following = iter(lambda: decide(self.state, self.clock.now()), None)
        head = self.cluster.log.head()
        try:
            self._commit_late(first, islice(following, number - 1))
        except CommitConflict:
            self._assert_equal(
                "A run was refused, but the log has changed.", "head", self.cluster.log.head(), head
            )
            self.cluster.refresh()

    @rule(milliseconds=st.sampled_from([1, 400, 1000, 2500]))
    @_defer_first_error
    def let_time_pass(self, milliseconds: int) -> None:
        self.clock.advance_to(self.clock.now() + milliseconds * SECOND // 1000)

    @rule(number=st.integers(0, 20))
    @_defer_first_error
    def a_binding_fails(self, number: int) -> None:
        """A binding fails, as is possible in a live cluster."""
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
    @_defer_first_error
    def work_until(self, seconds: int) -> None:
        """Run the worker for `seconds` of virtual time. Raises Livelock if it never stops writing."""
        batches = count_steps_until_livelock(self.state)

        def count_batch(*_: object) -> None:
            next(batches)

        self.cluster.listen(count_batch)
        try:
            self.worker.advance(self.clock, self.clock.now() + seconds * SECOND)
        finally:
            self.cluster.unlisten(count_batch)
        self._assert_nothing_is_overdue(is_settled=False)

    @rule()
    @_defer_first_error
    def settle(self) -> None:
        """Run the worker and advance the clock until no timed work is left."""
        self.worker.settle(self.clock)
        self._assert_nothing_is_overdue(is_settled=True)

    def _assert_nothing_is_overdue(self, *, is_settled: bool) -> None:
        """Check that the idle worker has tried each job, and keeps no node for a gang that cannot start."""
        if self.cluster.log.position_before_start():
            return  # the rules are computed from the whole log
        self.the_scheduling_rules_pass()
        if self.worker.limits.decisions:
            now, blocked = self.clock.now(), self._rules.blocked_gangs
            assert_no_difference(self._rules.find_overdue_attempt(now), self._log)
            # A settled cluster stays as it is, so it is judged when the time of each gang is over.
            then = now + blocked.limit_us if is_settled else now
            if kept := blocked.find_kept_nodes(active_reservations(self.state, then), then):
                # A clock in the reducer also shows as a time that does not end, so name that cause first.
                assert_no_difference(find_fold_nondeterminism(self._log) or kept, self._log)

    @rule(back=st.integers(0, 20))
    @_defer_first_error
    def take_a_snapshot(self, back: int) -> None:
        position = max(self.state.position - back, 1)
        stored = self.cluster.log.get(position)
        assert stored is not None
        body = encode_state(self.cluster.state_at(position))
        Snapshots(self.store, self.stream, format=SNAPSHOT_FORMAT).save(position, stored.hash, body)

    @rule()
    @_defer_first_error
    def restart(self) -> None:
        before = self.state
        self.open()
        self._assert_equal("A snapshot cannot be used.", "notes", self.cluster.notes, [])
        self._assert_equal_states("A restart has changed the State.", before, "before the restart")

    @rule(back=st.integers(0, 20), seconds=st.sampled_from([0, 3, 60]))
    @_defer_first_error
    def restart_from_a_snapshot(self, back: int, seconds: int | None) -> None:
        """Save a snapshot from `back` events ago, restart, and work for `seconds`, if they are given."""
        self.take_a_snapshot(back)
        self.restart()
        if seconds is not None:
            self.work_until(seconds)

    # Invariants

    @invariant()
    def the_scheduling_rules_pass(self) -> None:
        stored = self.cluster.log.read(len(self._rules.events))
        assert_no_difference(
            self._rules.check_events([EVENT_READER.decode_event(each.type, each.line) for each in stored]),
            self._log,
        )

    @invariant()
    def the_log_folds_to_the_state(self) -> None:
        head = self.cluster.log.head()
        checked, folded = self._folded
        if head != checked:
            folded = fold(State(), events_of(self._log))
        self._assert_equal_states("Folding the log does not give the running State.", folded, "from the log")
        verified = verify_log(self.cluster.log).position
        self._assert_equal(
            "The State is not at the end of the log.", "position", self.state.position, verified
        )
        if head != checked:
            self._assert_batches_are_whole()
            self._folded = head, folded

    def _assert_batches_are_whole(self) -> None:
        lines, sizes = [decode_line(each.line) for each in self.cluster.log.read()], Counter[int]()
        for line in lines:
            self._assert_equal("A batch is not whole.", "index", line.index, sizes[line.batch], line.position)
            sizes[line.batch] += 1
            if line.kind == "PodBound":
                what, first = "A binding is not in the batch of an attempt.", lines[line.batch - 1]
                self._assert_equal(what, "type", first.kind, "GroupAttempted", first.position)

    @invariant()
    def no_retry_is_missed(self) -> None:
        for entity in entities_with_missed_retry(self.state, self.clock.now()):
            made = decide_ignoring_queue_state(self.state, entity, self.clock.now()).payloads[1]
            unequal = Unequal(f"entities[{entity!r}]", "waits for a change", summarize_event(made, ""))
            what, sides = f"{entity} waits although it could start.", ("in the queue", "in a new attempt")
            command = f"ganger why {shlex.quote(entity)} -f {{log}}"
            assert_no_difference(
                Difference(what, self.state.position, unequal, sides, command=command), self._log
            )

    def check_invariants(self, *arguments: Any, **options: Any) -> None:
        """Check the invariants, and end the run if it has failed. Only Hypothesis calls this."""
        if not self._keeps_errors:
            self._keeps_errors = True
            vars(self)["teardown"] = partial(self._teardown_with_deferred_error, self.teardown)
        _defer_first_error(RuleBasedStateMachine.check_invariants)(self, *arguments, **options)
        if (error := error_that_ends_run(self._first_error)) is not None:
            self._ends_as_earlier_run = error is not self._first_error
            self._first_error = None
            raise error

    def _teardown_with_deferred_error(self, teardown: Callable[[], None]) -> None:
        """Re-raise the run's deferred first error, if any, and call `teardown` while it propagates."""
        error, self._first_error, self._keeps_errors = self._first_error, None, False
        try:
            if error is not None and isinstance(sys.exception(), Exception | None):
                raise error
        finally:
            with self._temporary:
                teardown()

    def teardown(self) -> None:
        """Run the final checks, unless a step has failed: a second error would hide the first."""
        if (error := sys.exception()) is not self._handled:
            has_log = self._ends_as_earlier_run or isinstance(error, DifferenceFound)
            if isinstance(error, Exception) and not has_log and not isinstance(error, HypothesisException):
                end = self.cluster.log.head().position if self._failed_at is None else self._failed_at
                told = (
                    *steps(self._log, end),
                    f"The log is in {save_log_to_file(self._log)}.",
                )
                error.add_note("\n".join(told))
            return
        self.settle()
        self.no_retry_is_missed()
        assert_deterministic(self._log, self._processes)
        assert_policy_holds(self._log)

    @property
    def _log(self) -> StoredLog:
        return StoredLog(self.cluster.log)

    def _assert_equal(
        self, what: str, field: str, found: object, expected: object, position: int = 0
    ) -> None:
        if found != expected:
            unequal, position = Unequal(field, found, expected), position or self.cluster.log.head().position
            command = f"sed -n {position + 1}p {{log}}"  # the first line is the header
            assert_no_difference(
                Difference(what, position, unequal, ("found", "expected"), command=command), self._log
            )

    def _assert_equal_states(self, what: str, other: State, side: str) -> None:
        """Fail if `other` differs from the running State; report nondeterministic folding first."""
        if state_comparison_key(other) != state_comparison_key(self.state):
            late = Difference(
                what, self.state.position, first_unequal_state_field(self.state, other), ("running", side)
            )
            assert_no_difference(find_fold_nondeterminism(self._log) or late, self._log)
