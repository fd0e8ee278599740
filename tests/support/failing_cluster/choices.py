"""The judge of what ganger chooses: which job gets free capacity, on which nodes, and at whose cost.

It judges all requests of one turn together, since their order is not that of the decisions. So it complains
only of a choice that is wrong in any order. The records of the jobs are still those from before the turn.
"""

from collections import Counter, defaultdict
from collections.abc import Sequence
from math import inf

from ganger.domain.kube.policy import FAIR, GpuPolicy
from support.failing_cluster.job_records import JobRecord, JobRecords
from support.failing_cluster.objects import HOUR, Objects, Pod
from support.failing_cluster.refusals import Refusals
from support.failing_cluster.reservations import (
    SLACK,
    Reservations,
    Rule,
    Share,
    pods_that_fit,
    shares_against,
)
from support.failing_cluster.safety import Turn, Violation

KEPT_CAPACITY = "a job takes the capacity of a lost Pod"
HELD_CAPACITY = "a job takes held capacity"
OUT_OF_TURN = "a job starts out of its turn"
REFUSING_NODE = "a job returns to a node that has rejected it"
NEEDLESS_VICTIM = "a victim could have been spared"
BROKEN_BUDGET = "a disruption budget could have been kept"


def _is_bound_in_part(job: JobRecord, turn: Turn) -> bool:
    """Return whether a binding of the gang `job` has failed in `turn`, after its dry run had passed."""
    keys = {pod.key for pod in job.pending}
    return job.is_gang and any(each.pod in keys and not each.is_dry for each in turn.refused)


class ChoiceJudge:
    def __init__(
        self,
        objects: Objects,
        jobs: JobRecords,
        refusals: Refusals,
        reservations: Reservations,
        policy: GpuPolicy,
    ) -> None:
        self._objects, self._jobs, self._refusals = objects, jobs, refusals
        self._reservations, self._policy = reservations, policy
        self._before: list[Share] = []
        self._owed: list[Share] = []

    def begin_turn(self) -> None:
        self._before, self._owed = self._reservations.shares(), list(self._reservations.owed_shares())

    def judge(self, turn: Turn) -> None:
        if not (turn.bound or turn.victims):
            return
        new = [each for each in self._reservations.shares() if each not in self._before]
        for job in self._jobs:  # a nomination of this turn has no record of its victims yet
            nominated = (
                Share(job, node, Rule.NOMINATION) for node in self._reservations.nominated_nodes(job)
            )
            new += [each for each in nominated if each not in self._before and each not in new]
        shares, started = [*self._before, *new], defaultdict(list)
        for pod in turn.bound:
            started[pod.job].append(pod)
        unmoved = self._reservations.unmoved.items()
        held = [
            Share(self._jobs.by_key[key], node, Rule.HOLD)
            for key, nodes in unmoved
            for node in nodes.elements()
        ]
        owed = [each for each in self._owed if not (each.job.key in started or self._yields_to_hold(each))]
        for key, pods in started.items():
            job = self._jobs.by_key[key]
            self._judge_reserved(job, pods, owed, shares)
            if not _is_bound_in_part(job, turn):  # else its other members go before the holders
                self._judge_reserved(job, pods, held, shares)
            if not turn.refused:  # else capacity was taken for a moment, which no object shows
                self._judge_nodes(job, pods, shares)
                self._judge_order(job, started, shares)
        if len(turn.victims) == 1 and not turn.refused:
            ((key, victims),) = turn.victims.items()
            self._judge_victims(self._jobs.by_key[key], victims, shares)

    def _yields_to_hold(self, share: Share) -> bool:
        holders = (
            self._jobs.by_key[key]
            for key, hold in self._reservations.recent_holds
            if share.node in hold.nodes
        )
        return share.rule is Rule.OLD_NODE and any(each.priority > share.job.priority for each in holders)

    def _judge_reserved(
        self, job: JobRecord, pods: Sequence[Pod], owed: Sequence[Share], shares: Sequence[Share]
    ) -> None:
        """Fail if the new `pods` of `job` leave too little of the capacity that is `owed` to other jobs."""
        own_nodes = {each.node for each in shares if each.job is job}
        for node in sorted({pod.node for pod in pods} - own_nodes):
            there = [each for each in shares_against(job, owed) if each.node == node]
            if any(
                each.rule is Rule.HOLD and self._may_pass_hold(job, each.job, own_nodes) for each in there
            ):
                continue
            if there and self._objects.free_gpus(node) < sum(each.job.gpus for each in there):
                promise = HELD_CAPACITY if there[0].rule is Rule.HOLD else KEPT_CAPACITY
                raise Violation(promise, f"{job.key} takes {node} from {there[0].job.key}")

    def _may_pass_hold(self, job: JobRecord, holder: JobRecord, own_nodes: set[str | None]) -> bool:
        may_hold = self._reservations.may_hold(job) or (job.is_gang and bool(job.bound))
        is_ahead = may_hold and self._reservations.may_hold_before(job, holder)
        return is_ahead or None in own_nodes

    def _judge_nodes(self, job: JobRecord, pods: Sequence[Pod], shares: Sequence[Share]) -> None:
        refusals, now = self._refusals.by_job.get(job.key, {}), self._objects.now
        recent = {node for node, each in refusals.items() if each.is_rejection and now < each.at + HOUR}
        again = [pod for pod in pods if pod.node in recent and not self._has_admitted(pod.node, job)]
        if again and self._fitting_pods(job, pods if job.is_gang else again, shares) >= (
            len(pods) if job.is_gang else 1
        ):
            raise Violation(REFUSING_NODE, f"{again[0].key} on {again[0].node}, although it fits elsewhere")

    def _has_admitted(self, node: str, job: JobRecord) -> bool:
        has_run = (each.pod for each in job.losses if each.at > (each.pod.started or inf))
        return any(pod.node == node for pod in (*job.bound, *has_run))

    def _judge_order(self, job: JobRecord, started: dict[str, list[Pod]], shares: Sequence[Share]) -> None:
        """Fail if a job that is ahead of `job` still waits, and would fit in its place."""
        pods = started[job.key] if job.is_gang else started[job.key][-1:]
        for other in self._jobs:
            if other.key in started or not other.waits or self._refusals.backs_off(other):
                continue
            if self._reservations.nominated_nodes(other):  # a preemptor backs off, and keeps its nodes
                continue
            reason = self._reason_to_be_ahead(other, job, shares)
            if reason and self._fitting_pods(other, pods, shares) >= other.needed:
                raise Violation(OUT_OF_TURN, f"{job.key} passes {other.key}, which {reason}")

    def _reason_to_be_ahead(self, other: JobRecord, job: JobRecord, shares: Sequence[Share]) -> str | None:
        now = self._objects.now
        if other.priority != job.priority:
            return "has a higher priority" if other.priority > job.priority else None
        has_lead = job.is_gang and (job.bound or job.may_be_returning(now - SLACK))
        if has_lead or any(each.job is job for each in shares):
            return None
        returns = other.is_returning(now + SLACK) and not other.sample.is_service
        returns = returns and not (other.is_gang and len(other.bound) >= other.sample.minimum)
        if returns and other.sample.minimum > 1:
            return "has lost its Pods"
        if self._reservations.may_hold(job) or self._policy.order != FAIR:
            return None
        if other.namespace != job.namespace:
            is_poorer = self._most_gpus(other.namespace) < self._least_gpus(job.namespace)
            return "is of a team with fewer GPUs" if is_poorer else None
        if job.may_be_returning(now - SLACK):
            return None
        has_replacement = len(other.pending) == other.size - len(other.bound)
        if returns and has_replacement and not all(each.may_be_replaced for each in other.losses):
            return "has lost a Pod"
        is_equal = other.demand == job.demand and other.waits_whole
        return (
            "has waited longer" if is_equal and self._jobs.least_wait(other) > job.most_wait + SLACK else None
        )

    def _most_gpus(self, namespace: str) -> int:
        return sum(pod.gpus for pod in self._objects.on_nodes() if pod.job.startswith(f"{namespace}/"))

    def _least_gpus(self, namespace: str) -> int:
        """Return the GPUs that `namespace` used before the turn, on the nodes that other teams could use."""
        nodes = self._objects.schedulable_nodes()
        jobs = (job for job in self._jobs if job.namespace == namespace)
        return sum(pod.gpus for job in jobs for pod in job.bound if pod.node in nodes)

    def _fitting_pods(self, job: JobRecord, without: Sequence[Pod], shares: Sequence[Share]) -> int:
        """Return how many Pods of `job` would fit on its good nodes `without` some Pods."""
        gone = {pod.key for pod in without}
        free = self._reservations.free_gpus(self._refusals.good_nodes(job), lambda pod: pod.key not in gone)
        return pods_that_fit(free, job, shares_against(job, shares))

    def _judge_victims(self, job: JobRecord, victims: Sequence[Pod], shares: Sequence[Share]) -> None:
        """Fail if the nominated Pods of `job` would fit although a victim ran on, or within the budgets."""
        if not (wanted := len(self._reservations.nominated_nodes(job))) or not all(
            pod.node for pod in victims
        ):
            return
        shares = [each for each in shares if each.job is not job]
        new = (each for each in shares if each.rule is Rule.NOMINATION and each not in self._before)
        taken = {each.node for each in new if each.job.priority > job.priority}
        if any(pod.node in taken for pod in victims):  # a higher priority has taken over in this turn
            return
        lower = [pod for pod in self._objects.on_nodes() if pod.priority < job.priority]
        ending = [pod for pod in lower if pod.grace_end is not None and not self._jobs.is_stuck(pod)]
        # Single Pods choose their victims one after the other, so only all victims together can be needless.
        for unit in self._victim_units(victims) if job.is_gang or wanted == 1 else [victims]:
            spared = {pod.key for pod in unit}
            if self._fitting_pods(job, [pod for pod in ending if pod.key not in spared], shares) >= wanted:
                raise Violation(NEEDLESS_VICTIM, f"{job.key} fits beside {', '.join(sorted(spared))}")
        allowed = self._objects.allowed_disruptions
        broken = [key for key, count in Counter(pod.job for pod in victims).items() if count > allowed(key)]
        unprotected = [pod for pod in lower if allowed(pod.job) == inf and not self._jobs.is_stuck(pod)]
        if broken and wanted == 1 and self._fitting_pods(job, unprotected, shares) > 0:
            raise Violation(BROKEN_BUDGET, f"{job.key} evicts Pods of {broken[0]}")

    def _victim_units(self, victims: Sequence[Pod]) -> list[list[Pod]]:
        """Return the sets of `victims` that could be spared: a Pod, or a gang that is evicted entirely."""
        units = defaultdict(list)
        for pod in victims:
            owner = self._jobs.by_key.get(pod.job)  # without its index 0, a gang lacks even a minimum of 1
            is_whole = (pod.minimum > 1 or (owner is not None and owner.is_gang)) and not any(
                each.is_active and each.node for each in self._objects.by_job()[pod.job]
            )
            units[pod.job if is_whole else pod.key].append(pod)
        return list(units.values())
