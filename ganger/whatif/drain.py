"""Evictions from nodes in a fork: a drain, which respects budgets, and a new NoExecute taint.

kubectl lists the Pods of a node once, and asks for each eviction until it is granted. The API server grants
one while the budget of the Pod has more healthy Pods than it needs. So a budget is spent Pod by Pod, and
comes back when a replacement runs. Sources: kubectl, pkg/drain/filters.go; kube-apiserver,
pkg/registry/core/pod/storage/eviction.go.
"""

from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Mapping
from typing import Any, Final

from msgspec import Raw, json
from msgspec.structs import replace

from ganger.domain.errors import BadRequest
from ganger.domain.events import PodAdded
from ganger.domain.events.envelope import USER, canonical_json
from ganger.domain.kube.kinds import POD
from ganger.domain.kube.taints import NO_EXECUTE, format_taint, is_taint_tolerated
from ganger.domain.kube.times import rfc3339
from ganger.domain.kube.wording import by_count
from ganger.domain.objects import Pod
from ganger.domain.state.budgets import DisruptionBudget, budget_status_from_expected_pods
from ganger.domain.state.state import State
from ganger.interpreting.workloads.jobs.owners import controller_reference, is_daemon_or_mirror_pod
from ganger.interpreting.workloads.jobs.reader import is_active
from ganger.whatif.forking.forks import Fork
from ganger.whatif.forking.outcomes import WhatIfPart
from ganger.whatif.gangs_below_minimum import BelowMinimum
from ganger.worker.cluster import Cluster
from ganger.worker.cluster_view import random_uid

_TEMPLATE_METADATA: Final = ("annotations", "labels", "namespace", "ownerReferences")


class DrainedPod(WhatIfPart, frozen=True, kw_only=True):
    """A Pod that a drain evicted."""

    pod: str
    job: str
    node: str
    replaced: bool
    """Whether a new Pod replaces it. In the simulation, the new Pod has the same name."""


class DrainOutcome(WhatIfPart, frozen=True, kw_only=True):
    """The result of draining nodes."""

    evicted: tuple[DrainedPod, ...]
    """The Pods that the drain evicted."""
    ignored: int
    """How many DaemonSet Pods and mirror Pods stay on the nodes."""
    below_minimum: tuple[BelowMinimum, ...]
    """The gangs of which too few members kept running, even if only for a moment."""
    unfinished: str
    """What still blocked the drain when the simulation stopped."""
    unread_budgets: bool
    """True for a real cluster of which no PodDisruptionBudget was read."""


class Drain:
    """A simulated `kubectl drain` of cordoned nodes in a fork. `before` is the unchanged cluster."""

    def __init__(self, fork: Fork, before: State, nodes: Collection[str]) -> None:
        self._fork = fork
        pods = active_pods_on_nodes(fork.cluster, nodes) if nodes else []
        self._left = {
            pod.key: (pod.uid, manifest)
            for pod, manifest in pods
            if not _is_ignored_by_drain(manifest["metadata"])
        }
        self._ignored = len(pods) - len(self._left)
        self._budgets = {
            pod.key: [key for key, budget in sorted(fork.state.budgets.items()) if budget.protects(pod)]
            for pod, _ in pods
            if pod.key in self._left
        }
        concerned = {key for keys in self._budgets.values() for key in keys}
        self._needed = {
            key: _required_healthy_pods(fork, before, fork.state.budgets[key]) for key in concerned
        }
        self._evicted: list[DrainedPod] = []  # their jobs are known only at the end
        self._below: dict[str, BelowMinimum] = {}

    def can_evict_now(self) -> bool:
        return any(self._evictable_pods())

    def evict_allowed_pods(self) -> bool:
        """Evict all Pods whose PodDisruptionBudgets allow it now; return False if none was evicted."""
        pods, cluster = list(self._evictable_pods()), self._fork.cluster
        if not pods:
            return False
        self._record_gangs_below_minimum(pods)
        batch, again = cluster.new_batch(), []
        for pod in pods:
            _, manifest = self._left.pop(pod.key)
            metadata = manifest["metadata"]
            batch.remove(POD, pod.key)
            if replaced := controller_reference(metadata) is not None:
                again.append(
                    replacement_pod_event(manifest, pod.name, random_uid(), batch.now, group=pod.group)
                )
            self._evicted.append(DrainedPod(pod=pod.key, job="", node=str(pod.node), replaced=replaced))
        for added in again:
            batch.add_event(added, json.decode(added.object))
        cluster.append(batch.payloads, actor=USER)
        return True

    def outcome(self, job_of: Mapping[str, str], *, is_final: bool) -> DrainOutcome:
        """Return the drain's result. Raises BadRequest if the run is over but Pods are not evicted.

        The error stands for `kubectl drain`, which would wait for ever. `job_of` has the job of each Pod.
        """
        state = self._fork.state
        blocker = next(map(self._blocked_eviction_message, self._remaining_pods()), "")
        if blocker and is_final:
            raise BadRequest(blocker)
        return DrainOutcome(
            evicted=tuple(replace(each, job=job_of[f"Pod/{each.pod}"]) for each in self._evicted),
            ignored=self._ignored,
            below_minimum=tuple(each for _, each in sorted(self._below.items())),
            unfinished=blocker,
            unread_budgets=state.observed is not None and not state.budgets,
        )

    def _remaining_pods(self) -> Iterator[Pod]:
        for key, (uid, _) in self._left.items():
            pod = self._fork.state.pods.get(key)
            if pod is not None and pod.uid == uid and is_active(pod):
                yield pod

    def _budgets_of(self, pod: Pod) -> list[str]:
        """Return the keys of the budgets that cover `pod`. None applies to a Pod that has not started."""
        budgets = self._fork.state.budgets
        return [] if pod.phase == "Pending" else [key for key in self._budgets[pod.key] if key in budgets]

    def _evictable_pods(self) -> Iterator[Pod]:
        state = self._fork.state
        spare: dict[str, int] = {}
        for pod in self._remaining_pods():
            match self._budgets_of(pod):
                case []:
                    yield pod
                case [key]:
                    if key not in spare:
                        spare[key] = _healthy_pod_count(state.budgets[key], state) - self._needed[key]
                    if spare[key] > 0:
                        spare[key] -= 1
                        yield pod
                case _:
                    pass  # the API server evicts no Pod that has several budgets

    def _blocked_eviction_message(self, pod: Pod) -> str:
        state, keys = self._fork.state, self._budgets_of(pod)
        start = f"cannot drain node {pod.node}"
        if len(keys) > 1:
            return f"{start}: Pod {pod.key} has more than one PodDisruptionBudget: {', '.join(keys)}"
        if not keys:
            return f"{start}: Pod {pod.key} was not evicted yet"
        message = f"{start}: PodDisruptionBudget {keys[0]} does not allow the eviction of Pod {pod.key}"
        spent = [each for each in self._evicted if keys[0] in self._budgets[each.pod]]
        if not spent:
            return message
        waits = any(each.pod in state.pods and state.pods[each.pod].node is None for each in spent)
        why = "a replacement gets no node" if waits else "too few Pods run again"
        return f"{message}: after {len(spent)} {by_count(len(spent), 'eviction', 'evictions')}, {why}"

    def _record_gangs_below_minimum(self, leaving: list[Pod]) -> None:
        state = self._fork.state
        counts = state.member_counts()
        for key, number in Counter(pod.group for pod in leaving if pod.group).items():
            group, running = state.groups.get(key), counts.working_or_succeeded(key)
            if group is not None and group.policy == "gang" and running - number < group.min_count <= running:
                self._below[key] = BelowMinimum(
                    group=group.subject, minimum=group.min_count, members=running, left=running - number
                )


def active_pods_on_nodes(cluster: Cluster, nodes: Collection[str]) -> list[tuple[Pod, Mapping[str, Any]]]:
    """Return the unfinished, non-terminating Pods on `nodes` with their manifests, sorted by key."""
    pods = [pod for pod in cluster.state.pods.values() if pod.bound_to in nodes and is_active(pod)]
    manifests = cluster.manifests_at({pod.manifest for pod in pods})
    return [(pod, manifests[pod.manifest]) for pod in sorted(pods, key=lambda pod: pod.key)]


def replacement_pod_event(
    manifest: Mapping[str, Any],
    name: str,
    uid: str,
    now: int,
    *,
    group: str | None = None,
    node: str | None = None,
) -> PodAdded:
    """Return the event that adds a copy of the Pod `manifest`: pending, or bound to `node`."""
    metadata = {field: value for field, value in manifest["metadata"].items() if field in _TEMPLATE_METADATA}
    metadata |= {"name": name, "uid": uid, "creationTimestamp": rfc3339(now)}
    spec = {field: value for field, value in manifest["spec"].items() if field != "nodeName"}
    if node is not None:
        spec["nodeName"] = node
    body = {**manifest, "metadata": metadata, "spec": spec, "status": {"phase": "Pending"}}
    key = f"{metadata['namespace']}/{name}"
    return PodAdded(key=key, group=group, node=node, object=Raw(canonical_json(body)))


def _pods_covered_by_budget(budget: DisruptionBudget, state: State) -> list[Pod]:
    return [pod for pod in state.pods.values() if budget.protects(pod) and not pod.terminal]


def _healthy_pod_count(budget: DisruptionBudget, state: State) -> int:
    return budget_status_from_expected_pods(budget, _pods_covered_by_budget(budget, state)).healthy


def _required_healthy_pods(fork: Fork, before: State, budget: DisruptionBudget) -> int:
    """Return how many Pods of a PodDisruptionBudget must stay running.

    The budget's observed status is preferred, as it reflects readiness, unless the budget was edited.
    """
    if budget.observed is None or before.budgets.get(budget.key) != budget:
        return budget_status_from_expected_pods(budget, _pods_covered_by_budget(budget, fork.state)).desired
    status = (fork.cluster.new_batch().get("PodDisruptionBudget", budget.key) or {}).get("status") or {}
    lacking = max(0, status.get("desiredHealthy", 0) - status.get("currentHealthy", 0))
    return _healthy_pod_count(budget, before) - (budget.observed.allowed or -lacking)


# Pods that Kubernetes would evict because of a new NoExecute taint. Here they stay.


class TaintEviction(WhatIfPart, frozen=True, kw_only=True):
    """`pods` run on `node` and do not tolerate its new `taint`, which is written as in kubectl."""

    node: str
    taint: str
    pods: tuple[str, ...]


def evictions_by_new_taints(before: State, after: State, nodes: Iterable[str]) -> Iterator[TaintEviction]:
    """Yield the Pods that do not tolerate a NoExecute taint that is new in `after`, by node and taint."""
    for node in nodes:
        old = before.nodes.facts(node).taints if node in before.nodes else ()
        for taint in after.nodes.facts(node).taints:
            if taint.effect != NO_EXECUTE or taint in old:
                continue
            pods = tuple(
                pod.key
                for pod in after.pods.values()
                if pod.node == node
                and not pod.terminal
                and not is_taint_tolerated(taint, pod.spec.shape.tolerations)
            )
            if pods:
                yield TaintEviction(node=node, taint=format_taint(taint), pods=pods)


def _is_ignored_by_drain(metadata: Mapping[str, Any]) -> bool:
    """kubectl evicts the Pods of an operator's own kind of DaemonSet. Source: kubectl, daemonSetFilter."""
    controller = controller_reference(metadata) or {}
    is_of_operator = "." in controller.get("apiVersion", "")
    return is_daemon_or_mirror_pod(metadata) and not is_of_operator
