"""The judge of what must never happen. It reads the objects and the requests of the API server."""

from collections import defaultdict
from math import log2

from failing_cluster.objects import MINUTE, Objects, Pod, read_pod
from support.api_servers.unreliable_api_server import BindingRequest, key_of

_FREE_EVICTIONS = 5
"""How often a preemptor may evict before its pauses must show. Victims on several nodes can hang in turn."""


class Violation(AssertionError):
    """ganger has broken the promise with the name `promise`."""

    def __init__(self, promise: str, details: str) -> None:
        super().__init__(f"{promise}: {details}")
        self.promise = promise


class SafetyJudge:
    def __init__(self, objects: Objects) -> None:
        self._objects, self._server = objects, objects.server
        self._dry_runs: dict[str, str] = {}
        """The node of the last dry run that each pending Pod has passed, the newest dry run last."""
        self.evictions_for: dict[str, list[int]] = defaultdict(list)
        """By job: the times at which Pods were evicted for it since its last start."""
        self.evictions = 0

    def judge(self) -> None:
        """Judge the requests since the last call. The kubelets must not have acted on them yet."""
        requests, self._server.binding_requests = self._server.binding_requests, []
        victims, self._server.deleted = self._server.deleted, []
        for request in requests:
            if request.is_accepted:
                self._dry_runs.pop(request.pod, None)
                if request.is_dry:
                    self._dry_runs[request.pod] = request.node
        self._judge_bindings([each for each in requests if not each.is_dry], set(map(key_of, victims)))
        for victim in victims:
            self._judge_eviction(read_pod(victim))

    def _judge_bindings(self, requests: list[BindingRequest], victims: set[str]) -> None:
        """The `victims` may have been deleted just after their bindings."""
        objects = self._objects
        # Kubernetes binds one Pod at a time, so a refusal after the dry runs leaves a gang below its minimum.
        refused = {objects.pod(each.pod).job for each in requests if not each.is_accepted}
        for pod in (objects.pod(each.pod) for each in requests if each.is_accepted):
            if (free := objects.free_gpus(pod.node)) < 0:
                raise Violation("overbooked", f"with {pod.key}, {pod.node} lacks {-free} GPUs")
            members = objects.by_job()[pod.job]
            placed = sum(each.uses_node and (each.is_active or each.key in victims) for each in members)
            if placed < pod.minimum and pod.job not in refused:
                raise Violation("below the minimum", f"{pod.job} got {placed} of {pod.minimum} Pods")
            if placed >= pod.minimum:
                self.evictions_for.pop(pod.job, None)

    def _judge_eviction(self, victim: Pod) -> None:
        """Before an eviction, the preemptor has passed a dry run on a node of the victim's job."""
        objects, now = self._objects, self._objects.now
        nodes = {victim.node, *(each.node for each in objects.by_job().get(victim.job, ()))}
        # A victim without a node was about to be bound, to a node that no object shows.
        dry_runs = reversed(self._dry_runs.items())
        tried = (objects.pod(key) for key, node in dry_runs if node in nodes or victim.node is None)
        preemptor = next((each.job for each in tried if each and each.priority > victim.priority), None)
        if preemptor is None:
            raise Violation("evicted for no higher priority", f"{victim.key} on {victim.node}")
        self.evictions += 1
        times = self.evictions_for[preemptor]
        if now not in times:
            times.append(now)
        for earlier, since in enumerate(reversed(times)):
            if earlier > _FREE_EVICTIONS + log2(1 + (now - since) / MINUTE):
                details = f"{preemptor} has evicted {earlier + 1} times in {(now - since) // MINUTE} minutes"
                raise Violation("evictions do not die down", details)
