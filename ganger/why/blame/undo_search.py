"""Blame by trial: undoes changes, the newest first, until the job passes a judge.

To undo all changes would return to a cluster that may have had other faults, since some changes were repairs.
So a trial measures the obstacles of the job, each with its size, and an undoing that only leaves the job
worse off is skipped. The search has five steps:

1. Undo the changes in batches, until the job could start. A batch that does harm is halved.
2. If the job still cannot start, apply those changes again that prove to be helpful. Another obstacle may
   have hidden their worth in step 1.
3. If the job still cannot start, try to undo only one change: each in turn whose undoing has shown a new
   obstacle.
4. Leave out the undone changes that the start does not need (`minimal_subset`).
5. Leave out each operation that the start does not need once the other operations are undone as a whole.
   If undoing a taint on all its three nodes is enough, it is not blamed on two nodes with another change.

Changes are blamed only if a trial without exactly those changes has passed the judge. If no trial passes, no
change is blamed. An update can be undone only together with the later changes that have overwritten it.

For example, a job needs 24 GPUs. First a node leaves its pool, and then its quota is raised from 8 to 24.
Undoing the newer change adds a lack of quota, so that change stays. Undoing the node's label lets the job
start, so only the label is blamed.

Several sets of changes can be enough. If each of two racks loses a node, only the later loss is blamed, but
the earlier loss is not harmless. It is a *contributor*: the search finds it if the blamed operation stays.
"""

from collections import Counter
from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence
from functools import cached_property
from typing import Final, NamedTuple

from msgspec.structs import replace

from ganger.counterfactuals.search_budget import BudgetExhausted, SearchBudget
from ganger.counterfactuals.trials import minimal_subset
from ganger.history.lasting_changes import namespace_concerned_by
from ganger.interpreting.describing.operations import join_changes
from ganger.interpreting.describing.recoveries import without_dips
from ganger.interpreting.findings.changes import Action, Blame, Change, Operation
from ganger.interpreting.findings.codes import Trait
from ganger.interpreting.findings.finding import Finding, Outlook, Stage
from ganger.interpreting.findings.quota_shortage import QuotaShortage
from ganger.interpreting.workloads.kind_traits import traits_of
from ganger.trial.trial import budget_interrupts_cel
from ganger.why.blame.new_submission import case_submitted_anew
from ganger.why.blame.node_changes import node_changes_worth_undoing, with_room_for_daemon_sets
from ganger.why.blame.node_circumstances import with_circumstances
from ganger.why.blame.operations import operations_of
from ganger.why.blame.undoing import OBJECT_ACTIONS, UndoneCopies
from ganger.why.case.case import Case
from ganger.why.outlook.prospect import (
    findings_left_for_job_alone,
    prospect_on,
)

_MAX_TRIALS: Final = 400
_FIRST_BATCHES: Final = 8
"""Changes can make up for each other within a batch, so the search begins with several batches."""
_FEW_CHANGES: Final = 4
"""A batch of this size is split even if it makes no difference as a whole."""


class Outcome(NamedTuple):
    """The result of a trial. `obstacles` has a size for each thing that stops the job, at one of `stages`."""

    can_start: bool
    obstacles: Counter[Hashable]
    stages: frozenset[Stage] = frozenset()


Judge = Callable[[Case], Outcome | None]
"""Returns how the job fares on a copy; None if it cannot be judged there."""
type OperationFinder = Callable[[Sequence[Change]], Iterable[Operation]]
"""Returns the operations to which some changes belong."""


def search_changes(
    base: Case,
    changes: Sequence[Change],
    judge: Judge,
    budget: SearchBudget,
    may_blame: Callable[[Change], bool] = lambda _: True,
    find_operations: OperationFinder = join_changes,
) -> Blame:
    """Return the changes without which the job passes `judge` on `base`. Raises BudgetExhausted.

    The job is first tried as it stands, since then the undoing alone is a remedy, and then as a new
    submission. That must meet the same trouble: a new quota does not explain why an image cannot be pulled.
    """

    def judge_anew(case: Case) -> Outcome | None:
        anew = case_submitted_anew(case)
        return None if anew is None else judge(anew)

    with budget_interrupts_cel(budget):
        as_it_stands = _BlameSearch(base, judge, changes, budget, may_blame, find_operations)
        blame = as_it_stands.run()
        if blame.changes:
            return blame
        if base.is_job_edited or not any(map(_may_leave_marks, filter(may_blame, changes))):
            return Blame()
        if as_it_stands.ends_alike_with(judge_anew):
            return Blame()
        anew = _BlameSearch(base, judge_anew, changes, budget, may_blame, find_operations)
        if not as_it_stands.blocked_stages() <= anew.blocked_stages():
            return Blame()
        blame = anew.run()
    return replace(blame, needs_new_submission=True) if any(map(_may_leave_marks, blame.changes)) else Blame()


def _may_leave_marks(change: Change) -> bool:
    """Whether a change can be written into a job or its Pods. Nodes and services only give or take room."""
    return change.kind != "Node" and change.action in OBJECT_ACTIONS


def with_operations(case: Case, blame: Blame, job: Case) -> Blame:
    """Return the result of a search as it is shown: without dips, and with the whole operations.

    The changes are in the log of `case`. The `job` that they have hurt may exist only on a copy.
    """
    blamed = without_dips(blame.changes)
    return with_circumstances(
        case, replace(blame, changes=blamed, operations=operations_of(case, blamed)), job
    )


def may_concern(case: Case, change: Change) -> bool:
    """Whether a change can be tested, and is of the cluster, the job's namespace, or another service."""
    if change.is_of_service:
        return {pod.key for pod in case.job.pods}.isdisjoint(change.pods)
    return traits_of(change.kind).is_evaluated and namespace_concerned_by(change) in ("", case.ref.namespace)


class _BlameSearch:
    """One search. It refers to a change by its index in `_changes`, which has the newest first."""

    def __init__(
        self,
        base: Case,
        judge: Judge,
        changes: Sequence[Change],
        budget: SearchBudget,
        may_blame: Callable[[Change], bool],
        find_operations: OperationFinder,
    ) -> None:
        self._find_operations = find_operations
        self._judge = judge
        self._budget = budget
        self._changes = sorted(changes, key=lambda change: -change.position)
        candidates = _changes_worth_undoing(base, self._changes)
        self._candidates = [index for index, change in candidates.items() if may_blame(change)]
        for index, change in candidates.items():
            self._changes[index] = with_room_for_daemon_sets(base, change)
        self._overwritten_by = _overwriting_changes(self._changes)
        self._copies = UndoneCopies(base, self._undoable_changes())
        self._outcomes: dict[frozenset[int], Outcome | None] = {}
        self._trials_left = _MAX_TRIALS
        self._undone = frozenset[int]()
        self._turning_points: list[int] = []
        """The changes whose undoing has shown a new obstacle."""

    def _undoable_changes(self) -> list[Change]:
        return [self._changes[index] for index in sorted(self._with_overwriting(self._candidates))]

    def blocked_stages(self) -> frozenset[Stage]:
        """Return the stages that stop the job while no change is undone."""
        outcome = self._outcome(())
        return frozenset() if outcome is None else outcome.stages

    def ends_alike_with(self, other: Judge) -> bool:
        """Whether another judge has nothing new to say about the best copy that `run` has found."""
        case = self._case_without(self._with_overwriting(self._undone))
        return case is None or other(case) in (None, self._outcome(self._undone))

    def run(self) -> Blame:
        """Return the changes to blame, and the contributors if the budget asks for them."""
        if not self._candidates or self._can_start(()):
            return Blame()
        blamed = self._with_overwriting(self._find_needed(self._candidates, _FIRST_BATCHES))
        if not (blamed and self._budget.finds_contributors):
            return Blame(self._oldest_first(blamed))
        return Blame(self._oldest_first(blamed), contributors=self._oldest_first(self._contributors(blamed)))

    def _oldest_first(self, indexes: Iterable[int]) -> tuple[Change, ...]:
        return tuple(self._changes[index] for index in sorted(indexes, reverse=True))

    def _find_needed(self, candidates: Sequence[int], batches: int) -> tuple[int, ...]:
        """Run the five steps. Return a minimal set of `candidates` whose undoing is enough, if any."""
        self._undone = frozenset()
        self._turning_points = []
        size = -(-len(candidates) // batches)
        for start in range(0, len(candidates), size):
            self._undo_unless_worse(candidates[start : start + size])
        for batch in self._undone_by_topic():
            self._keep_if_better(batch)
        self._try_turning_points_alone()
        # The indexes put the newest change first, so a newer change is blamed rather than an older one.
        needed = minimal_subset(sorted(self._undone), self._can_start, guess=len(self._undone))
        return self._in_fewest_operations(needed, candidates)

    def _in_fewest_operations(self, needed: tuple[int, ...], candidates: Sequence[int]) -> tuple[int, ...]:
        """Return changes that are as good as `needed`, from a minimal set of their operations."""
        if len(needed) < 2:
            return needed
        operations = list(dict.fromkeys(self._operation_of[index] for index in needed))

        def enough_of(some: Sequence[frozenset[int]]) -> list[int]:
            members = frozenset[int]().union(*some)
            # An operation can also have a helpful change, so its needed changes are tried alone, too.
            choices = (sorted(members.intersection(each)) for each in (needed, candidates))
            return next(filter(self._can_start, choices), [])

        fewest = minimal_subset(operations, lambda some: bool(enough_of(some)), guess=len(operations))
        if len(fewest) == len(operations):
            return needed
        return minimal_subset(enough_of(fewest), self._can_start)

    @cached_property
    def _operation_of(self) -> dict[int, frozenset[int]]:
        """For each change that can be undone, all such changes of its operation."""
        indexes = sorted(self._with_overwriting(self._candidates))
        index_of = {_key_of(self._changes[index]): index for index in indexes}
        operation_of = {index: frozenset([index]) for index in indexes}
        for operation in self._find_operations(self._undoable_changes()):
            members = frozenset(index_of[key] for key in map(_key_of, operation.changes) if key in index_of)
            operation_of.update(dict.fromkeys(members, members))
        return operation_of

    def _contributors(self, blamed: frozenset[int]) -> set[int]:
        """Return changes of other operations that belong to another minimal set.

        Each named operation in turn stays in effect, and the search is repeated. An operation that this
        finds gets a turn too, in which the operations that have led to it stay as well.
        """
        operation_of = self._operation_of
        turns = list(dict.fromkeys(operation_of[index] for index in sorted(blamed)))
        named = set[int]().union(*turns)
        contributors = set[int]()
        for staying in turns:  # it grows while it is read
            others = list(self._candidates_apart_from(staying))
            if named.issuperset(others):
                continue
            self._trials_left = _MAX_TRIALS
            for index in self._find_needed(others, batches=1):
                if index not in named:
                    contributors.add(index)
                    named |= operation_of[index]
                    turns.append(staying | operation_of[index])
        return contributors

    def _candidates_apart_from(self, staying: frozenset[int]) -> Iterator[int]:
        """Yield the candidates that can be undone while `staying` stays. An edit needs its object."""
        edited = {self._changes[index].ref for index in staying}
        for index in self._candidates:
            change = self._changes[index]
            is_creation = change.action is Action.CREATED or (change.adds_pods and not change.pods_before)
            removes_object = is_creation and change.ref in edited
            if not removes_object and staying.isdisjoint(self._with_overwriting([index])):
                yield index

    def _undo_unless_worse(self, batch: Sequence[int]) -> None:
        """Undo those of `batch` whose undoing is not plainly worse for the job, until it could start."""
        before = self._outcome(self._undone)
        if before is None or before.can_start:
            return
        after = self._outcome(self._undone.union(batch))
        # Counters compare as multisets: no obstacle is new, and none has grown.
        if after is not None and after.obstacles <= before.obstacles:
            self._undone = self._undone.union(batch)
        elif len(batch) > 1:
            for half in _halves(batch):
                self._undo_unless_worse(half)
        elif after is not None:
            if after.obstacles.keys() - before.obstacles.keys():
                self._turning_points += batch
            if not after.obstacles > before.obstacles:
                self._undone = self._undone.union(batch)  # one obstacle has shrunk, and shows the next

    def _try_turning_points_alone(self) -> None:
        """A new obstacle can come from a repair that was undone while the first obstacle hid its worth."""
        for index in self._turning_points:
            if not self._can_start(self._undone) and self._can_start([index]):
                self._undone = frozenset([index])

    def _undone_by_topic(self) -> list[list[int]]:
        """Group the undone changes by what they are about, such as the labels of nodes."""
        by_topic: dict[Hashable, list[int]] = {}
        for index in sorted(self._undone):
            change = self._changes[index]
            if change.action is Action.GREW:
                continue  # it only takes room
            part = change.fields[0].path[:2] if change.fields else change.action
            by_topic.setdefault((change.kind, part), []).append(index)
        return list(by_topic.values())

    def _keep_if_better(self, batch: Sequence[int]) -> None:
        """Keep the helpful changes of `batch` that were undone while other changes hid their worth."""
        before = self._outcome(self._undone)
        if before is None or before.can_start:
            return
        after = self._outcome(self._undone.difference(batch))
        if after == before and len(batch) > _FEW_CHANGES:
            return
        if len(batch) > 1:
            for half in _halves(batch):
                self._keep_if_better(half)
        elif after is not None and after.obstacles < before.obstacles:
            self._undone = self._undone.difference(batch)

    def _with_overwriting(self, indexes: Iterable[int]) -> frozenset[int]:
        """Add the later changes that must be undone before those at `indexes` can be."""
        found = set[int]()
        for first in indexes:
            index: int | None = first
            while index is not None and index not in found:
                found.add(index)
                index = self._overwritten_by.get(index)
        return frozenset(found)

    def _can_start(self, undone: Iterable[int]) -> bool:
        outcome = self._outcome(undone)
        return outcome is not None and outcome.can_start

    def _outcome(self, undone: Iterable[int]) -> Outcome | None:
        """Return how the job fares without some changes; None if they cannot be undone together."""
        indexes = self._with_overwriting(undone)
        if indexes not in self._outcomes:
            self._budget.raise_if_stopped()
            if not self._trials_left:
                raise BudgetExhausted
            self._trials_left -= 1
            case = self._case_without(indexes)
            self._outcomes[indexes] = None if case is None else self._judge(case)
        return self._outcomes[indexes]

    def _case_without(self, indexes: Iterable[int]) -> Case | None:
        return self._copies.case_without([self._changes[index] for index in sorted(indexes)])


def _changes_worth_undoing(base: Case, newest_first: Sequence[Change]) -> dict[int, Change]:
    """Return the candidates by their indexes. The job could not start without its namespace."""
    of_nodes = [change for change in reversed(newest_first) if change.kind == "Node"]
    chosen = {change.identity: change for change in node_changes_worth_undoing(base, of_nodes)}
    candidates = {}
    for index, change in enumerate(newest_first):
        if change.identity in chosen:
            candidates[index] = chosen[change.identity]
        elif change.kind != "Node" and (change.kind, change.action) != ("Namespace", Action.CREATED):
            candidates[index] = change
    return candidates


def _key_of(change: Change) -> Hashable:
    return change.identity, change.action


def _halves(batch: Sequence[int]) -> tuple[Sequence[int], Sequence[int]]:
    middle = len(batch) // 2
    return batch[:middle], batch[middle:]


def _overwriting_changes(newest_first: Sequence[Change]) -> dict[int, int]:
    """Map the index of an update to that of the field's next change, or else of the object's deletion."""
    latest: dict[Hashable, int] = {}
    overwritten_by = {}
    for index, change in enumerate(newest_first):
        whole_object = change.kind, change.ref
        if change.action is Action.DELETED:
            latest[whole_object] = index
        elif change.action is Action.UPDATED or change.enlarges_pods:
            field = whole_object, change.fields[0].path
            if (later := latest.get(field, latest.get(whole_object))) is not None:
                overwritten_by[index] = later
            latest[field] = index
    return overwritten_by


def outcome_alone(case: Case, before: Sequence[Finding], *, at_once: bool = False) -> Outcome:
    """Judge a job on a copy as if no other job waited. With `at_once`, a node that is coming is too late."""
    left = findings_left_for_job_alone(case, before)
    causes = [each for each in left if each.needs_change or (at_once and each.has(Trait.ONLY_DELAYS))]
    obstacles = Counter[Hashable]()
    for cause in causes:
        obstacles |= _obstacles_in(cause)
    can_start = not obstacles and prospect_on(case, before).outlook is Outlook.WAITING
    return Outcome(can_start, obstacles, frozenset(each.stage for each in causes))


def _obstacles_in(finding: Finding) -> Counter[Hashable]:
    """Return how much the job lacks by `finding`; 1 for a cause that has no figures."""
    shortage = finding.shortage
    lacking = Counter[Hashable]()
    if isinstance(shortage, QuotaShortage):
        for quota in shortage.rows:
            lacking[quota.owner, quota.flavor, quota.resource] = quota.needed - min(quota.room.values())
    elif shortage is not None:
        # A lack in the best rack is another obstacle than a lack in the cluster, not a larger one.
        for row in shortage.rows:
            lacking[tuple(row.parts), row.unit, len(shortage.topology)] += row.needed - min(row.room.values())
    return +lacking or Counter([finding.code])
