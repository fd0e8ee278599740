"""The capacity that the manual lets ganger reserve, and the capacity that is left for a job.

No object shows a hold or a nomination here, so the log tells where they are. Whether a rule allows them, and
for how long, follows from the objects alone. The capacity for lost Pods is not logged, and not read.
"""

import enum
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from math import inf
from typing import NamedTuple

from ganger.domain import events as ev
from ganger.domain.kube.policy import FAIR, GpuPolicy
from ganger.domain.kube.times import SECOND
from support.failing_cluster.job_records import JobRecord, JobRecords, Loss
from support.failing_cluster.jobs import backoff_after
from support.failing_cluster.objects import MINUTE, Objects, Pod
from support.failing_cluster.refusals import Refusals

SLACK = 15 * SECOND
"""By so much, a time of ganger may differ from the manual's. A preemptor backs off for 10 seconds."""
_NOMINATED_PAUSES = (1 + 2 + 4) * MINUTE
_PASSES_BEFORE_PAUSE = 3


class Rule(enum.Enum):
    HOLD = enum.auto()
    LOST_POD = enum.auto()
    OLD_NODE = enum.auto()
    """As LOST_POD, but it yields to the hold of a higher priority."""
    NOMINATION = enum.auto()


class Share(NamedTuple):
    """Capacity for one Pod of `job`. Without a `node`, ganger may choose any node."""

    job: JobRecord
    node: str | None
    rule: Rule


class Hold(NamedTuple):
    """`nodes` has a node for each Pod. `sample` is a Pod that the hold is for."""

    entity: str
    sample: str
    nodes: tuple[str, ...]


def pods_that_fit(free: dict[str, int], job: JobRecord, reserved: Iterable[Share]) -> int:
    """Return how many Pods of `job` fit on the `free` GPUs, wherever the shares without a node are."""
    free, anywhere = dict(free), 0
    for share in reserved:
        if share.node is None:
            anywhere += -(-share.job.gpus // job.gpus)
        elif share.node in free:
            free[share.node] -= share.job.gpus
    return sum(max(gpus, 0) // job.gpus for gpus in free.values()) - anywhere


def shares_against(job: JobRecord, shares: Iterable[Share]) -> list[Share]:
    """Return the `shares` that `job` must respect. Single Pods respect those of their siblings, too."""
    return [
        each
        for each in shares
        if each.job.priority >= job.priority
        and (each.job is not job or (not job.is_gang and each.rule is Rule.NOMINATION))
    ]


class Reservations:
    def __init__(self, objects: Objects, jobs: JobRecords, refusals: Refusals, policy: GpuPolicy) -> None:
        self._objects, self._jobs, self._refusals, self._policy = objects, jobs, refusals, policy
        self.holds: dict[str, Hold] = {}
        """By job."""
        self.nominations: dict[str, str] = {}
        """The node of each nominated Pod."""
        self.paused_until: dict[str, int] = {}
        """By job: the end of the pause of its hold."""
        self.unmoved: dict[str, Counter[str]] = {}
        """By job: the nodes that it has held during all events of the last `read`."""
        self.recent_holds: list[tuple[str, Hold]] = []
        """All holds that there were during these events, with their jobs."""
        self._read = 0
        self._held: set[tuple[str, str]] = set()
        self._nominated_until: dict[str, int] = {}
        self._passes: dict[str, int] = {}
        self._last_turns: dict[str, int] = {}
        self._certain_turns: dict[str, int] = {}
        """As `_last_turns`, but a namespace is forgotten while none of its jobs waits."""

    def read(self, log: Sequence[ev.Event]) -> None:
        """Follow the holds and nominations in the new events of `log`."""
        objects, holder_of = self._objects, {hold.entity: key for key, hold in self.holds.items()}
        self.unmoved = {key: Counter(hold.nodes) for key, hold in self.holds.items()}
        self.recent_holds = list(self.holds.items())
        for event in log[self._read :]:
            match fact := event.payload:
                case ev.NodesHeld(room=()) if fact.entity in holder_of:
                    self.holds.pop(holder_of[fact.entity], None)
                case ev.NodesHeld(room=(first, *_)) if pod := objects.pod(first.pod):
                    if pod.job not in self.holds:
                        self._passes[pod.job] = 0
                    nodes = tuple(each.node for each in fact.room for _ in range(each.pods))
                    self.holds[pod.job], holder_of[fact.entity] = Hold(fact.entity, pod.key, nodes), pod.job
                    self.recent_holds.append((pod.job, self.holds[pod.job]))
                case ev.HoldPaused() if (
                    self._passes.get(holder_of.get(fact.entity), 0) >= _PASSES_BEFORE_PAUSE
                ):
                    self.paused_until[holder_of[fact.entity]] = fact.until
                case ev.GroupAttempted() if fact.outcome != "unschedulable" and fact.entity in holder_of:
                    key = holder_of[fact.entity]
                    if key in self.holds and self.holds[key].entity == fact.entity:
                        del self.holds[key]
                        namespace = key.partition("/")[0]
                        self._last_turns[namespace] = self._certain_turns[namespace] = objects.now
                case ev.PodAssumed() if pod := objects.pod(fact.pod):
                    self.nominations.pop(pod.key, None)
                    self._count_pass(pod)
                case ev.PodNominated(node=None):
                    self.nominations.pop(fact.pod, None)
                case ev.PodNominated():
                    self.nominations[fact.pod] = fact.node
            if isinstance(fact, ev.NodesHeld | ev.GroupAttempted):
                kept = (key for key in self.unmoved if key in self.holds)
                self.unmoved = {key: self.unmoved[key] & Counter(self.holds[key].nodes) for key in kept}
        self._read = len(log)

    def _count_pass(self, pod: Pod) -> None:
        for key in self.holds:
            self._passes[key] += pod.priority > self._jobs.by_key[key].priority

    def update(self) -> None:
        """Forget what was reserved for Pods that wait no more."""
        pending = {pod.key: job for job in self._jobs for pod in job.pending}
        self.holds = {key: hold for key, hold in self.holds.items() if hold.sample in pending}
        self.nominations = {key: node for key, node in self.nominations.items() if key in pending}
        held = {(key, node) for key, hold in self.holds.items() for node in hold.nodes}
        for job in self._jobs:
            if any(each.ended_at in (None, self._objects.now) for each in job.losses):
                job.held_by_others.update(node for key, node in held | self._held if key != job.key)
        self._held = held
        waiting = {job.namespace for job in self._jobs if job.waits}
        self._certain_turns = {name: at for name, at in self._certain_turns.items() if name in waiting}
        # A preemptor keeps its nodes while Pods terminate there, and then for its first pauses.
        ends: dict[str, int] = {}
        for pod in self._objects.on_nodes():
            if pod.grace_end is not None and not self._jobs.is_stuck(pod):
                ends[pod.node] = max(ends.get(pod.node, 0), self._jobs.stuck_at(pod) or pod.grace_end)
        for key, node in self.nominations.items():
            self._refusals.note_nomination(pending[key], node)
            job = pending[key].key
            until = ends[node] + _NOMINATED_PAUSES if node in ends else 0
            self._nominated_until[job] = max(self._nominated_until.get(job, 0), until)

    def shares(self) -> list[Share]:
        """Return all capacity that may be reserved now. `ProgressJudge` fails a hold that no rule allows."""
        now, found = self._objects.now, []
        for job in self._jobs:
            if job.key in self.holds:
                found += (Share(job, node, Rule.HOLD) for node in self.holds[job.key].nodes)
            if now < self._nominated_until.get(job.key, 0):
                found += (Share(job, node, Rule.NOMINATION) for node in self.nominated_nodes(job))
            found += self._for_lost_pods(job)
        return found

    def nominated_nodes(self, job: JobRecord) -> list[str]:
        return [self.nominations[pod.key] for pod in job.pending if pod.key in self.nominations]

    def times(self) -> Iterator[int | None]:
        """Yield the times at which `shares` changes by the clock alone."""
        for job in self._jobs:
            yield from (self._latest_end(job, loss) for loss in job.losses if loss.ended_at is not None)
            if job.pending:
                yield from (self._nominated_until.get(job.key), self.paused_until.get(job.key))

    def free_gpus(self, nodes: Iterable[str], stays: Callable[[Pod], bool] = bool) -> dict[str, int]:
        """Return the GPUs that `nodes` have beside the Pods that stay."""
        free = {node: self._objects.gpus_of(node) for node in nodes}
        for pod in self._objects.on_nodes():
            if pod.node in free and stays(pod):
                free[pod.node] -= pod.gpus
        return free

    # Lost Pods

    def _for_lost_pods(self, job: JobRecord) -> Iterator[Share]:
        if not (job.is_gang or job.sample.is_service) or self._policy.hold_for_lost_member_us is None:
            return
        now, elsewhere = self._objects.now, 0
        for loss in job.losses:
            is_kept = loss.ended_at is None or now < self._latest_end(job, loss)
            if is_kept:
                yield Share(job, loss.pod.node, Rule.LOST_POD)
            # While members run, another node is reserved for as long as a member waits.
            if not self._is_intact(job, loss) and (is_kept or (job.is_gang and job.bound and job.pending)):
                elsewhere += 1
        yield from [Share(job, None, Rule.LOST_POD)] * min(elsewhere, job.size - len(job.bound))

    def _latest_end(self, job: JobRecord, loss: Loss) -> int:
        keep, return_end = self._policy.hold_for_lost_member_us or 0, job.latest_return_end or 0
        if job.is_gang and loss.ended_at <= return_end:
            return max(self._latest_replacement(job), return_end) + SLACK
        return 0 if job.is_gang and return_end and not job.bound else loss.ended_at + keep + SLACK

    def _latest_replacement(self, job: JobRecord) -> int:
        """Return the end of `holdForLostMember` after the backoff of the Job controller."""
        last = max(each.ended_at or 0 for each in job.losses)
        return last + backoff_after(max(job.failed, job.lost)) + (self._policy.hold_for_lost_member_us or 0)

    def _resists_holds(self, share: Share) -> bool:
        """Return whether not even the hold of a higher priority may take `share`."""
        return share.rule is Rule.LOST_POD and self._objects.now < self._latest_replacement(share.job) + SLACK

    def _is_intact(self, job: JobRecord, loss: Loss) -> bool:
        """Return whether the node of `loss` can take the replacement."""
        objects, node = self._objects, loss.pod.node
        return (
            node in objects.schedulable_nodes()
            and objects.gpus_of(node) >= job.gpus
            and node not in self._refusals.by_job.get(job.key, ())
            and not self._refusals.may_be_skipped(node)
            and not any(each.key == loss.pod.key and self._jobs.is_stuck(each) for each in objects.on_nodes())
        )

    def owed_shares(self) -> Iterator[Share]:
        """Yield the capacity that must be kept for lost Pods now."""
        if (keep := self._policy.hold_for_lost_member_us) is None:
            return
        now = self._objects.now + SLACK
        for job in self._jobs:
            is_gang, returns = job.sample.minimum > 1, job.is_returning(now)
            for loss in job.losses if is_gang or job.sample.is_service else ():
                if loss.ended_at is None or loss.may_be_replaced or not self._is_intact(job, loss):
                    continue
                backs_off = is_gang and returns and not job.pending and now < job.backoff_end + keep
                keeps_turn = backs_off or (is_gang and returns and job.waits)
                keeps_turn = keeps_turn and loss.pod.node not in job.held_by_others
                if is_gang and not (returns or job.bound):  # after its hour, it keeps nothing
                    continue
                if not loss.is_preempted and (backs_off or now < loss.ended_at + keep):
                    yield Share(job, loss.pod.node, Rule.LOST_POD)
                elif keeps_turn and not (loss.is_preempted and job.bound):  # else it has lost only spare Pods
                    yield Share(job, loss.pod.node, Rule.OLD_NODE)

    # Holds

    def may_hold(self, job: JobRecord) -> bool:
        after = self._policy.hold_after_us
        return after is not None and job.most_wait + SLACK >= after

    def hold_is_earned(self, job: JobRecord) -> bool:
        """Return whether the wait of `job` pays for the time until its held nodes are expected to be free."""
        nodes = self.holds[job.key].nodes
        free = self.free_gpus(
            set(nodes) & self._objects.nodes().keys(), lambda pod: pod.priority >= job.priority
        )
        lengths = (
            self._times_until_free(job, node, gpus, 0)[nodes.count(node) - 1 :] for node, gpus in free.items()
        )
        longest = max((each[0] if each else inf for each in lengths), default=0)
        return (
            self.may_hold(job)
            and longest < inf
            and self._policy.hold_factor * longest <= job.most_wait + SLACK
        )

    def must_hold(self, job: JobRecord, shares: Sequence[Share]) -> bool:
        """Return whether `job` has earned a hold for certain, beside the `shares` of other jobs."""
        after, wait = self._policy.hold_after_us, self._jobs.least_wait(job) - SLACK
        if after is None or wait < after or self._is_paused(job):
            return False
        free = self.free_gpus(self._refusals.good_nodes(job), lambda pod: pod.priority >= job.priority)
        taken = [each for each in shares_against(job, shares) if each.rule is not Rule.HOLD]
        taken += (each for each in shares if each.job.priority < job.priority and self._resists_holds(each))
        for share in taken:
            if share.node in free:
                free[share.node] -= share.job.gpus
        lengths = sorted(
            length for node, gpus in free.items() for length in self._times_until_free(job, node, gpus, 1)
        )[job.needed - 1 - pods_that_fit({}, job, taken) :]
        return bool(lengths) and self._policy.hold_factor * lengths[0] <= wait

    def _is_paused(self, job: JobRecord) -> bool:
        """Return whether the hold of `job` pauses, or that of an equal job."""
        paused = (each for each in self._jobs if self._objects.now < self.paused_until.get(each.key, 0))
        return any(each.demand == job.demand for each in paused)

    def _times_until_free(self, job: JobRecord, node: str, free: int, margin: int) -> list[int]:
        """Return after how long `node` is expected to have each further place for a Pod of `job`.

        `free` counts the GPUs of lower priorities. With a `margin` of 1 the times are upper bounds, with 0
        lower bounds.
        """
        now, ends = self._objects.now, []
        for pod in self._objects.on_nodes():
            if pod.node != node or (pod.job == job.key and job.is_gang and pod.is_active):
                continue
            is_lower, is_stuck = pod.priority < job.priority, self._jobs.is_stuck(pod)
            if is_lower and (is_stuck or margin):  # a paused preemptor must wait for lower priorities, too
                free -= pod.gpus
            elif is_lower:
                continue
            if pod.grace_end is not None and not is_stuck:
                ends.append((margin * (self._policy.stuck_after_us or 0) + margin * 5 * MINUTE, pod.gpus))
            elif not (is_stuck or pod.is_service):
                length = min(now - (pod.started or pod.created), self._objects.deadline_of(pod.job) - now)
                ends.append((max(length, 0), pod.gpus))
        lengths = [0] * (max(free, 0) // job.gpus)
        for length, gpus in sorted(ends):
            free += gpus
            lengths += [length] * (max(free, 0) // job.gpus - len(lengths))
        return lengths

    def may_hold_before(self, job: JobRecord, other: JobRecord) -> bool:
        """Return whether it can be the turn of `job` to hold nodes before that of the waiting job `other`."""
        if job.priority != other.priority:
            return job.priority > other.priority
        if job.is_gang and (job.bound or job.may_be_returning(self._objects.now)):
            return True
        earliest = self._turn(job, job.most_wait + SLACK, self._certain_turns)
        return earliest <= self._turn(other, self._jobs.least_wait(other), self._last_turns)

    def _turn(self, job: JobRecord, wait: int, last_turns: dict[str, int]) -> tuple[int, int]:
        """Return since when `job` is overdue, but at most since the last holder of its namespace started."""
        overdue = self._objects.now - wait + (self._policy.hold_after_us or 0)
        return max(overdue, last_turns.get(job.namespace, 0) if self._policy.order == FAIR else 0), overdue
