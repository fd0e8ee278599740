"""The running Pods that no remedy may stop.

A trial shows only that the waiting Pods get nodes. It does not show that the job then runs, or that the
cluster still works. So a remedy leaves alone whatever either of them may need.
"""

from collections.abc import Callable, Iterable, Sequence
from typing import Final

from ganger.counterfactuals.waiting_claims import WaitingClaims
from ganger.domain.kube.pod_affinity import Namespaces, PodTerms, counts_for_spread, term_selects_peer
from ganger.domain.objects import Pod
from ganger.domain.state.state import State
from ganger.interpreting.workloads.jobs.lasting_kinds import is_endless
from ganger.interpreting.workloads.jobs.owner_lookup import OwnerLookup

HIGHEST_USER_PRIORITY: Final = 1_000_000_000
"""Source: Kubernetes, HighestUserDefinablePriority."""


class ProtectedPods:
    """Determines which running Pods a remedy must not delete to make room for the waiting Pods.

    `workload_of` returns the owner of a Pod, as `Job/default/llama`.
    """

    def __init__(
        self,
        state: State,
        waiting: Iterable[Pod],
        makers: OwnerLookup,
        workload_of: Callable[[Pod], str | None],
    ) -> None:
        self._state, self._workload_of = state, workload_of
        self._makers = makers
        self._waiting = list({(pod.group, pod.spec): pod for pod in waiting}.values())
        self._workloads = set(filter(None, map(workload_of, self._waiting)))
        self._claims = WaitingClaims(state, self._waiting)
        requested = (name for pod in self._waiting for name, _ in pod.spec.shape.requests)
        self._devices = {name for name in requested if "/" in name}
        self._daemons: set[object] = set()

    def must_keep_running(self, pods: Sequence[Pod], *, are_idle: bool = False) -> bool:
        """Return True if the waiting job or the cluster may need `pods`, which belong to one job.

        With `are_idle`, being a service does not protect them. The owner of a DaemonSet's Pods is read only
        once, and remembered by their labels.
        """
        first = pods[0]
        if (first.namespace, first.labels) in self._daemons or any(map(self._may_be_needed, pods)):
            return True
        if self._makers.owners_of(first).belongs_to_node:
            if first.labels:
                self._daemons.add((first.namespace, first.labels))
            return True
        made_by = self._workload_of(first)
        if made_by in self._workloads:
            return True
        serves_others = made_by is not None and is_endless(made_by)
        return serves_others and not (are_idle or self._pods_use_needed_devices(pods))

    def _pods_use_needed_devices(self, pods: Sequence[Pod]) -> bool:
        requested = (pod.spec.shape.requested(name) for pod in pods for name in self._devices)
        return any(requested) or self._claims.are_used_by(pods)

    def _may_be_needed(self, other: Pod) -> bool:
        is_tied = any(
            _has_affinity_link(pod, other, self._state.nodes.pods_on_nodes.namespaces)
            for pod in self._waiting
        )
        return is_tied or other.subject in self._workloads or is_system_pod(other)


def _has_affinity_link(pod: Pod, other: Pod, namespaces: Namespaces) -> bool:
    """Return True if `pod` has affinity to `other`, or an anti-affinity or spread rule selects both."""
    both, terms = (pod.spec.peer, other.spec.peer), pod.spec.peer.terms or PodTerms()
    liked = (*terms.affinity, *(each.term for each in terms.preferred if each.weight > 0))
    if any(term_selects_peer(term, other.spec.peer, namespaces) for term in liked):
        return True
    if pod.namespace != other.namespace:
        return False
    apart = (*terms.anti_affinity, *(each.term for each in terms.preferred))
    return any(all(term_selects_peer(term, each, namespaces) for each in both) for term in apart) or any(
        all(counts_for_spread(rule, pod.namespace, each) for each in both) for rule in pod.spec.shape.spread
    )


def is_system_pod(pod: Pod) -> bool:
    """Return True if the Pod has a system priority, or its namespace is named like a system one."""
    return (
        pod.spec.priority > HIGHEST_USER_PRIORITY
        or pod.namespace.startswith(("kube-", "openshift-"))
        or pod.namespace.endswith(("-system", "-operator"))
    )
