"""The nodes from which the required anti-affinity of bound Pods bars a job."""

from collections.abc import Iterable, Iterator
from typing import TypeAlias

import numpy as np

from ganger.domain.kube.pod_affinity import Peer, PodTerm, term_selects_peer
from ganger.domain.kube.profile import DEFAULT_SCHEDULER
from ganger.domain.nodes.node_columns import Mask
from ganger.domain.state.objects import Pod
from ganger.domain.state.state import State
from ganger.domain.workloads.jobs.job_view import JobView

BarringTerms: TypeAlias = frozenset[PodTerm]
"""The anti-affinity terms of bound Pods that select a waiting Pod."""


def bound_pods_with_anti_affinity(state: State) -> Iterator[Pod]:
    for pod in state.pods.values() if state.has_affinity_terms else ():
        if (terms := pod.spec.peer.terms) and terms.anti_affinity and pod.node and not pod.terminal:
            yield pod


class AntiAffinityIndex:
    """The required anti-affinity terms of the `bound` Pods, each with the nodes of its Pods."""

    def __init__(self, state: State, bound: Iterable[Pod]) -> None:
        self._state = state
        self._nodes: dict[PodTerm, list[str]] = {}
        for pod in bound:
            for term in pod.spec.peer.terms.anti_affinity if pod.spec.peer.terms else ():
                self._nodes.setdefault(term, []).append(str(pod.node))
        self._selected_labels = {each.key for term in self._nodes for each in term.selector or ()}
        self._terms_by_peer: dict[Peer, BarringTerms] = {}

    def terms_barring_pod(self, pod: Pod) -> BarringTerms:
        return self._terms_selecting(pod.namespace, pod.spec.peer.labels, pod.spec.scheduler)

    def terms_barring_job(self, job: JobView) -> set[BarringTerms]:
        """Return the terms that select each of the job's pending and missing Pods."""
        if not self._nodes:
            return set()
        found = set(map(self.terms_barring_pod, job.pending))
        for template in filter(None, (role.template for role in job.missing)):
            labels = (template.get("metadata") or {}).get("labels") or {}
            scheduler = (template.get("spec") or {}).get("schedulerName") or DEFAULT_SCHEDULER
            texts = ((key, str(value)) for key, value in labels.items())
            found.add(self._terms_selecting(job.ref.namespace, texts, str(scheduler)))
        return found

    def _terms_selecting(
        self, namespace: str, labels: Iterable[tuple[str, str]], scheduler: str
    ) -> BarringTerms:
        if not self._nodes or not self._state.config.profile_of(scheduler).checks_pod_affinity:
            return frozenset()
        selected = tuple(each for each in labels if each[0] in self._selected_labels)
        if (peer := Peer(namespace=namespace, labels=selected)) not in self._terms_by_peer:
            namespaces = self._state.nodes.pods_on_nodes.namespaces
            terms = (term for term in self._nodes if term_selects_peer(term, peer, namespaces))
            self._terms_by_peer[peer] = frozenset(terms)
        return self._terms_by_peer[peer]

    def barred_nodes(self, terms: BarringTerms) -> Mask:
        """Return a mask of the nodes that share a topology domain with a Pod that has one of `terms`."""
        columns = self._state.nodes.usage_for_cycle().columns
        barred = np.zeros(len(columns.facts), dtype=np.bool_)
        for term in terms:
            _, domains = columns.labels(term.topology_key)
            rows = [columns.row[node] for node in self._nodes[term] if node in columns.row]
            barred |= np.isin(domains, domains[rows]) & (domains >= 0)
        return barred
