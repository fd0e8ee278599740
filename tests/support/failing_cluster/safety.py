"""The judge of what must never happen. It reads the objects and the requests of the API server."""

from collections import Counter, defaultdict
from typing import NamedTuple

from support.api_servers.unreliable_api_server import BindingRequest, key_of
from support.failing_cluster.objects import DAY, LONG_RUN, MINUTE, Objects, Pod, read_pod


class Violation(AssertionError):
    """ganger has broken the promise with the name `promise`."""

    def __init__(self, promise: str, details: str) -> None:
        super().__init__(f"{promise}: {details}")
        self.promise = promise


class Turn(NamedTuple):
    """What the requests of one turn of the scheduler have done."""

    bound: list[Pod]
    refused: list[BindingRequest]
    victims: dict[str, list[Pod]]
    """By the job of their preemptor, as they were before their deletion."""


class _FutileEvictions(NamedTuple):
    """A job has evicted so many `times`, last `at`. It has lost the capacity at `lost_after`, or later."""

    times: int
    at: int
    cleared_at: int
    """The end of the grace period of its first victim."""
    lost_after: int
    is_bound_in_part: bool = False
    """A node has refused a member after that eviction, while others were bound. It needs a further victim."""


class SafetyJudge:
    def __init__(self, objects: Objects) -> None:
        self._objects, self._server = objects, objects.server
        self._dry_runs: dict[str, str] = {}
        """The node of the last dry run that each pending Pod has passed, the newest dry run last."""
        self._unpaid: dict[str, _FutileEvictions] = {}
        """By job: its evictions since a long run, or since a victim did not stop."""
        self._refused: set[str] = set()
        self._victims: dict[str, str] = {}
        """The job of the preemptor of each terminating victim."""
        self.evictions_since_run: Counter[str] = Counter()
        """By job: how often Pods were evicted for it since a long run of all its Pods."""
        self.evictions = 0

    def judge(self) -> Turn:
        """Judge the requests since the last call. The kubelets must not have acted on them yet."""
        requests, self._server.binding_requests = self._server.binding_requests, []
        victims, self._server.deleted = self._server.deleted, []
        passed = [*self._dry_runs.items()]  # a preemptor can evict, and then try another node in this turn
        passed += ((each.pod, each.node) for each in requests if each.is_accepted and each.is_dry)
        for request in requests:
            if not request.is_accepted and (pod := self._objects.pod(request.pod)):
                self._note_refusal(pod.job)
            if request.is_accepted:
                self._dry_runs.pop(request.pod, None)
                if request.is_dry:
                    self._dry_runs[request.pod] = request.node
        passed += self._dry_runs.items()  # the last dry run of a Pod that still waits is the most likely
        self._judge_bindings([each for each in requests if not each.is_dry], set(map(key_of, victims)))
        by_preemptor = defaultdict(list)
        for victim in map(read_pod, victims):
            by_preemptor[self._judge_eviction(victim, passed)].append(victim)
        bound = [self._objects.pod(each.pod) for each in requests if each.is_accepted and not each.is_dry]
        return Turn(bound, [each for each in requests if not each.is_accepted], by_preemptor)

    def _note_refusal(self, job: str) -> None:
        """After its first refused binding, a job tries other nodes without a pause."""
        if job not in self._refused:
            self._refused.add(job)
            self._unpaid.pop(job, None)

    def forget_evictions(self) -> None:
        """Forget the evictions that a long run has paid for, and those whose victim does not stop."""
        objects = self._objects
        for job, body in objects.owners():
            if body["spec"].get("suspend"):  # then it begins as a new job
                self._unpaid.pop(job, None)
                self._refused.discard(job)
        for job in list(self.evictions_since_run):
            active = [pod for pod in objects.by_job().get(job, ()) if pod.is_active]
            runs = [objects.now - pod.started for pod in active if pod.started is not None]
            if not runs:
                continue
            has_paid = sum(run >= LONG_RUN for run in runs) >= active[0].minimum
            if has_paid:
                self._unpaid.pop(job, None)
            if has_paid and len(runs) == len(active) and min(runs) >= LONG_RUN:
                del self.evictions_since_run[job]
        for key, job in list(self._victims.items()):
            pod = objects.pod(key)
            if pod is None or pod.has_ended:
                del self._victims[key]
            elif objects.now > pod.grace_end or objects.is_unreachable(pod.node):
                del self._victims[key]
                self._unpaid.pop(job, None)

    def _judge_bindings(self, requests: list[BindingRequest], victims: set[str]) -> None:
        """The `victims` may have been deleted just after their bindings."""
        objects = self._objects
        # Kubernetes binds one Pod at a time, so a refusal after the dry runs leaves a gang below its minimum.
        refused = {objects.pod(each.pod).job for each in requests if not each.is_accepted}
        for pod in (objects.pod(each.pod) for each in requests if each.is_accepted):
            if (unpaid := self._unpaid.get(pod.job)) and objects.now == unpaid.cleared_at:
                self._unpaid[pod.job] = unpaid._replace(lost_after=objects.now)
            if pod.minimum > 1 and pod.job in refused and pod.job in self._unpaid:
                self._unpaid[pod.job] = self._unpaid[pod.job]._replace(is_bound_in_part=True)
            if (free := objects.free_gpus(pod.node)) < 0:
                raise Violation("overbooked", f"with {pod.key}, {pod.node} lacks {-free} GPUs")
            members = objects.by_job()[pod.job]
            placed = sum(each.uses_node and (each.is_active or each.key in victims) for each in members)
            if placed < pod.minimum and pod.job not in refused:
                raise Violation("below the minimum", f"{pod.job} got {placed} of {pod.minimum} Pods")

    def _judge_eviction(self, victim: Pod, dry_runs: list[tuple[str, str]]) -> str:
        """Return the job of the preemptor, which has passed a dry run on a node of the victim's job."""
        objects = self._objects
        nodes = {victim.node, *(each.node for each in objects.by_job().get(victim.job, ()))}
        # A victim without a node was about to be bound, to a node that no object shows.
        if victim.minimum == 1:  # it is evicted alone, unless it is the index 0 of a gang
            dry_runs = sorted(dry_runs, key=lambda each: each[1] == victim.node)
        tried = (objects.pod(key) for key, node in reversed(dry_runs) if node in nodes or victim.node is None)
        preemptor = next((each.job for each in tried if each and each.priority > victim.priority), None)
        if preemptor is None:
            raise Violation("evicted for no higher priority", f"{victim.key} on {victim.node}")
        left = sum(each.uses_node and each.is_active for each in objects.by_job().get(victim.job, ()))
        if 0 < left < victim.minimum:
            raise Violation(
                "a gang is evicted in part", f"{victim.job} keeps {left} of {victim.minimum} Pods"
            )
        self.evictions += 1
        self._victims[victim.key] = preemptor
        ending = objects.pod(victim.key)
        self._judge_pause(preemptor, objects.now if ending is None else ending.grace_end)
        return preemptor

    def _judge_pause(self, job: str, cleared_at: int) -> None:
        """After each eviction in vain, a job pauses twice as long, from a minute up to a day."""
        now, before = self._objects.now, self._unpaid.get(job, _FutileEvictions(0, -1, 0, 0))
        if before.at == now:
            self._unpaid[job] = before._replace(cleared_at=min(before.cleared_at, cleared_at))
            return
        active = [pod for pod in self._objects.by_job()[job] if pod.is_active]
        if before.is_bound_in_part and any(pod.node for pod in active):
            self._unpaid[job] = _FutileEvictions(before.times, now, cleared_at, now)
            return
        in_vain = before.times - (len(active) - active[0].minimum)  # further Pods need victims of their own
        if in_vain > 0 and now - before.lost_after < min(MINUTE << (in_vain - 1), DAY):
            details = (
                f"{job} pauses for {(now - before.lost_after) / MINUTE:.1f} minutes after {in_vain} in vain"
            )
            raise Violation("evictions do not die down", details)
        self._unpaid[job] = _FutileEvictions(before.times + 1, now, cleared_at, now)
        self.evictions_since_run[job] += 1
