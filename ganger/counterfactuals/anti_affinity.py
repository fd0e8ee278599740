"""The nodes from which the required anti-affinity of bound Pods bars a job."""

from collections.abc import Iterable, Mapping
from typing import Any

import numpy as np

from ganger.domain.kube.pod_affinity import Peer, PodTerm, term_selects_peer
from ganger.domain.kube.profile import DEFAULT_SCHEDULER
from ganger.domain.nodes.node_columns import Mask
from ganger.domain.objects import Pod
from ganger.domain.state.state import State

type BarringTerms = frozenset[PodTerm]
"""The anti-affinity terms of bound Pods that select a waiting Pod."""


class AntiAffinityIndex:
    """The required anti-affinity terms of the bound Pods."""

    def __init__(self, state: State) -> None:
        self._state = state
        self._pods_by_term: dict[PodTerm, list[Pod]] = {}
        for pod in state.pods.values() if state.has_affinity_terms else ():
            if pod.spec.peer.terms and pod.node and not pod.terminal:
                for term in pod.spec.peer.terms.anti_affinity:
                    self._pods_by_term.setdefault(term, []).append(pod)
        self._selected_labels = {each.key for term in self._pods_by_term for each in term.selector or ()}
        self._terms_by_peer: dict[Peer, BarringTerms] = {}

    def terms_barring_pod(self, pod: Pod) -> BarringTerms:
        return self._terms_selecting(pod.namespace, pod.spec.peer.labels, pod.spec.scheduler)

    def terms_barring_template(self, namespace: str, template: Mapping[str, Any] | None) -> BarringTerms:
        """Return the terms that select the Pods of a template. Other checks report a malformed template."""
        match template:
            case {"metadata": {"labels": Mapping() as labels}, "spec": Mapping() as spec}:
                pairs = sorted((key, str(value)) for key, value in labels.items())
            case {"spec": Mapping() as spec}:
                pairs = []
            case _:
                return frozenset()
        return self._terms_selecting(namespace, pairs, str(spec.get("schedulerName") or DEFAULT_SCHEDULER))

    def _terms_selecting(
        self, namespace: str, labels: Iterable[tuple[str, str]], scheduler: str
    ) -> BarringTerms:
        if not self._pods_by_term or not self._state.config.profile_of(scheduler).checks_pod_affinity:
            return frozenset()
        selected = tuple(each for each in labels if each[0] in self._selected_labels)
        if (peer := Peer(namespace=namespace, labels=selected)) not in self._terms_by_peer:
            namespaces = self._state.nodes.pods_on_nodes.namespaces
            terms = (term for term in self._pods_by_term if term_selects_peer(term, peer, namespaces))
            self._terms_by_peer[peer] = frozenset(terms)
        return self._terms_by_peer[peer]

    def barred_nodes(self, terms: BarringTerms) -> Mask:
        """Return a mask of the nodes that share a topology domain with a Pod that has one of `terms`."""
        columns = self._state.nodes.usage_for_cycle().columns
        barred = np.zeros(len(columns.facts), dtype=np.bool_)
        for term in terms:
            _, domains = columns.labels(term.topology_key)
            rows = [columns.row[pod.node] for pod in self._pods_by_term[term] if pod.node in columns.row]
            barred |= np.isin(domains, domains[rows]) & (domains >= 0)
        return barred
