"""Reduces a cluster to the fewest objects and fields that still give a job's answer.

Each trial writes a dump and asks it as `why -f` does. A job or a node goes if the answer stays the same.
Anything else goes only if the cause also keeps its words and no problem is added: without its queue or its
claim, a job could have the same cause code for a reason that the real cluster never had.
Nor does it go if `ganger apply` needs it, or if `ganger run` would no longer reject the job.
"""

import math
import time
from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import dataclass
from functools import partial
from hashlib import sha256
from itertools import count
from typing import Any, Literal

import msgspec

from ganger.disagreements.halving import drop_unneeded
from ganger.domain.answers import to_plain_dict
from ganger.domain.errors import GangerError
from ganger.domain.kube.kinds import Kind
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.wording import first_few
from ganger.domain.state.state import State
from ganger.reproduce.answers import answer_of_dump
from ganger.reproduce.belonging import Belonging
from ganger.reproduce.fields import FieldPath, optional_fields, without_fields
from ganger.reproduce.objects import dump_of
from ganger.reproduce.rerun import Rerun, completed_for_admission, rerun, without_start_times
from ganger.why.case.case import SCHEDULED_KINDS, Case
from ganger.why.comparing.same_answer import Answer, answer_of, culprits_of
from ganger.why.question import resolve_kind_in_log
from ganger.worker.cluster_view import ClusterView
from ganger.worker.object_views import record_of

_FIRST_NODES = 16
_AT_HINT = "in a log, choose a moment at which it waited with --at"


class NotReproducible(GangerError):
    """Objects alone do not give the job's answer, since its cause is in the log or the configuration."""


class NothingToReproduce(GangerError):
    """The named object runs, has ended, is deleted, or is no job."""


@dataclass(frozen=True)
class Reproduction:
    """A List that gives `answer` for `job`. With `stopped_by`, a smaller one may exist."""

    dump: dict[str, Any]
    job: Ref
    answer: Answer
    objects_before: int
    trials: int
    stopped_by: Literal["deadline", "interrupt"] | None = None
    notes: tuple[str, ...] = ()
    """Sentences on what the List cannot do: give a further cause, or the rejection of `ganger run`."""

    def to_dict(self) -> dict[str, Any]:
        """Return the List, its job and the notes as plain data, with names in camel case."""
        job = {"kind": self.job.kind, "namespace": self.job.namespace, "name": self.job.name}
        return to_plain_dict(
            {"dump": self.dump, "job": job, "notes": self.notes, "stoppedBy": self.stopped_by}
        )


def reproduce(
    cluster: ClusterView,
    state: State,
    now: int,
    job: Ref,
    *,
    culprits: Collection[Ref] | None = None,
    deadline: float | None = None,
    on_progress: Callable[[int, int], None] = lambda trials, objects: None,
) -> Reproduction:
    """Return the smallest dump with the answer that `job` has in `state` at `now`.

    The `culprits` stay with all their fields. By default, they are what `why` names under "Changed".
    After `deadline` seconds, or on KeyboardInterrupt, return the smallest so far. `on_progress` gets the
    numbers of trials and of remaining objects. Raises NotReproducible, and the GangerErrors of `why`.
    """
    end = math.inf if deadline is None else time.monotonic() + deadline
    case = Case(cluster, state, now, job)
    wanted = answer_to_reproduce(case)
    if culprits is None:
        culprits = culprits_of(case, wanted)
    dump = dump_of(cluster, state, now)
    belonging = Belonging(cluster, state, dump["items"], job, culprits, wanted.node_ranks)
    search = _Search(dump, job, require_answer(dump, job, wanted), belonging, now, end, on_progress)
    stopped_by: Literal["deadline", "interrupt"] | None = None
    try:
        search.run()
    except _DeadlinePassed:
        stopped_by = "deadline"
    except KeyboardInterrupt:
        stopped_by = "interrupt"
    smallest = dump | {"items": list(search.objects.values())}
    answer = require_answer(smallest, job, wanted)
    notes = tuple(_describe_limits(wanted, answer, search.rerun))
    return Reproduction(smallest, job, answer, len(dump["items"]), search.trials, stopped_by, notes)


def _describe_limits(wanted: Answer, answer: Answer, result: Rerun | None) -> Iterator[str]:
    if lost := sorted(wanted.obstacles.codes - answer.obstacles.codes):
        yield f"the List does not have {', '.join(lost)}, which only `ganger log export` can save"
    if result is None:
        return
    if result.faults:
        _, fault = min(result.faults)
        yield f"`ganger apply` rejects this List: {fault}"
    elif not result.is_rejected and result.terminated:
        yield (
            "`ganger run` may not reject this job, because it starts once the grace period of the "
            f"terminating Pods ({first_few(result.terminated)}) is over"
        )
    elif not result.is_rejected and result.expired:
        yield (
            "`ganger run` may not reject this job, because it starts once the run time or the deadline "
            f"of the running Pods ({first_few(result.expired)}) is over"
        )
    elif not result.is_rejected and (answer.is_refused or result.outcome):
        yield (
            "`ganger run` may not reject this job, "
            "because `ganger apply` takes no scheduler, policy or controller"
        )


def require_pod_or_group(state: State, kind: Kind, key: str) -> Ref:
    """Return the reference to a Pod or group of `state`. Raises NothingToReproduce for anything else."""
    kind = resolve_kind_in_log(state, kind, key)
    if kind.name not in SCHEDULED_KINDS:
        raise NothingToReproduce(f"{kind.name} {key} is not scheduled: name a job, a group or a Pod")
    if record_of(state, kind.name, key) is None:
        raise NothingToReproduce(f"{kind.name} {key} does not exist at position {state.position}: {_AT_HINT}")
    return Ref.parse(f"{kind.name}/{key}")


def answer_to_reproduce(case: Case) -> Answer:
    """Return the job's answer. Raises NothingToReproduce if `why` finds no cause."""
    job = case.ref
    answer = answer_of(case)
    if answer == Answer():
        raise NothingToReproduce(
            f"{job.kind} {job.key} is not waiting, so there is no cause to reproduce: {_AT_HINT}"
        )
    return answer


def require_answer(dump: dict[str, Any], job: Ref, wanted: Answer) -> Answer:
    """Read `dump` and return its answer. Raises NotReproducible unless that is the `wanted` one."""
    answer = answer_of_dump(dump, job)
    if answer != wanted:
        raise NotReproducible(
            f'objects alone cannot reproduce the cause for {job.kind} {job.key}: its answer is "{wanted}",'
            f' but its cluster\'s objects alone give "{answer}"'
        )
    return answer


class _DeadlinePassed(Exception):
    """Ends the search."""


class _Search:
    """Shrinks `objects`, which give the answer at all times. Their keys are their indexes in the dump."""

    def __init__(
        self,
        dump: dict[str, Any],
        job: Ref,
        answer: Answer,
        belonging: Belonging,
        now: int,
        end: float,
        on_progress: Callable[[int, int], None],
    ) -> None:
        self.objects: dict[int, dict[str, Any]] = dict(enumerate(dump["items"]))
        self.trials = 0
        self.rerun: Rerun | None = None
        self._dump = dump
        self._job = job
        self._original = answer
        self._answer = answer
        self._belonging = belonging
        self._now = now
        self._end = end
        self._on_progress = on_progress
        self._answers: dict[bytes, Answer] = {}

    def run(self) -> None:
        """Remove objects and fields until nothing more can go."""
        belonging = self._belonging
        # In a full cluster, no running job can go without freeing room. To try each would read the whole
        # cluster once for each job. So they are first tried all at once, and then with their nodes.
        self._remove([set[int]().union(*belonging.jobs)])
        self._remove([set[int]().union(*belonging.jobs_without_nodes)])
        self._keep_first_nodes()
        self._remove(belonging.jobs_without_nodes)
        self._remove(belonging.nodes, along=belonging.jobs_emptied)
        self._make_applicable()
        before = None
        while before != self.objects:
            before = self.objects
            self._remove(belonging.jobs_with_own_nodes(self.objects))
            self._remove(belonging.jobs)
            self._remove(belonging.nodes)
            self._remove_others()
        # From here on the nodes stay: without some of its fields, the job could seem to need fewer nodes.
        before = None
        while before != self.objects:
            before = self.objects
            self._drop_fields()
            self._remove_others()

    def _keep_first_nodes(self) -> None:
        """Try more and more of the likeliest nodes. Small trials cost far less than halves of a cluster."""
        nodes = self._belonging.nodes
        size = _FIRST_NODES
        while size < len(nodes) // 2:
            # A running gang that loses some of its nodes can count as stalled.
            for rest in (nodes[size:], self._belonging.nodes_apart_from_first(size)):
                before = self.objects
                self._remove([set[int]().union(*rest)], along=self._belonging.jobs_emptied)
                if self.objects is not before:
                    return
            size *= 2

    def _make_applicable(self) -> None:
        """Add what `apply` needs. Drop what it refuses of other jobs, and what ends Pods on arrival."""
        if (waiting := self._original.waiting) is None:
            return
        self._try(completed_for_admission(self.objects), same_words=False)
        self.rerun = rerun(self.objects, waiting, self._now)
        self._try(without_start_times(self.objects, set(self.rerun.expired)), same_words=False)
        refused = {index for index, _ in self.rerun.faults} - self._belonging.own
        self._remove([{index} for index in sorted(refused)])

    def _remove_others(self) -> None:
        added = [{index} for index in self.objects if index < 0]
        self._remove([*added, *self._belonging.others], same_words=True)

    def _remove(
        self,
        units: Sequence[set[int]],
        *,
        along: Callable[[set[int]], set[int]] = lambda kept: set(),
        same_words: bool = False,
    ) -> None:
        """Remove the `units` that are not needed. `along` says what else goes, given what is kept."""
        units = [unit for unit in units if not self.objects.keys().isdisjoint(unit)]
        outside = set(self.objects).difference(*units)

        def is_enough(fewer: Sequence[set[int]]) -> bool:
            kept = outside.union(*fewer)
            kept -= along(kept)
            objects = {index: each for index, each in self.objects.items() if index in kept}
            return self._try(objects, same_words=same_words)

        drop_unneeded(units, is_enough)

    def _drop_fields(self) -> None:
        """Drop the fields that are not needed, the outer ones first."""
        for depth in count(2):
            paths = optional_fields(self.objects.values())
            if all(len(path) < depth for path in paths):
                return
            at_depth = [path for path in paths if len(path) == depth]
            drop_unneeded(at_depth, partial(self._try_fields, set(at_depth)))

    def _try_fields(self, paths: set[FieldPath], kept: Sequence[FieldPath]) -> bool:
        thinner = without_fields(self.objects.values(), paths.difference(kept))
        whole = {index: self.objects[index] for index in self._belonging.culprits}
        return self._try(dict(zip(self.objects, thinner, strict=True)) | whole, same_words=True)

    def _try(self, objects: dict[int, dict[str, Any]], *, same_words: bool) -> bool:
        """Take `objects` as the smallest so far, and return True, if they give the answer."""
        if time.monotonic() >= self._end:
            raise _DeadlinePassed
        items = msgspec.json.encode(list(objects.values()))
        digest = sha256(items).digest()
        if digest not in self._answers:
            self._on_progress(self.trials, len(self.objects))
            self._answers[digest] = answer_of_dump(self._dump | {"items": msgspec.Raw(items)}, self._job)
            self.trials += 1
        answer = self._answers[digest]
        if not answer.is_same_as(self._original) or (same_words and not answer.reads_like(self._answer)):
            return False
        if self.rerun is not None and self._original.waiting is not None:
            result = rerun(objects, self._original.waiting, self._now)
            if not result.is_as_good_as(self.rerun):
                return False
            self.rerun = result
        self.objects = objects
        self._answer = answer
        return True
