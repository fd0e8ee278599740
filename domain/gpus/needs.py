"""Which nodes have GPUs that a Pod could use."""

from collections.abc import Iterable, Iterator, Mapping

import msgspec

from ganger.domain.kube.node_selectors import Term, selects_node
from ganger.domain.kube.taints import PREFER_NO_SCHEDULE, Taint, Toleration, tolerated


class Need(msgspec.Struct, frozen=True, gc=False, array_like=True, cache_hash=True):
    """What a Pod asks of a node with GPUs. `amounts` are as `Cards.offers`.

    `tolerations` are None for a Pod that is not admitted yet: Kueue and the API server can still add some.
    """

    amounts: tuple[tuple[str, int], ...] = ()
    node_selector: tuple[tuple[str, str], ...] = ()
    required: tuple[Term, ...] | None = None
    tolerations: tuple[Toleration, ...] | None = None

    def is_met_by(
        self, node: str, labels: Mapping[str, str], taints: Iterable[Taint], offers: Mapping[str, int]
    ) -> bool:
        """Whether the Pod could use the GPUs of the node if they were free."""
        if any(offers.get(name, 0) < amount for name, amount in self.amounts):
            return False
        if any(labels.get(key) != value for key, value in self.node_selector):
            return False
        if self.required is not None and not selects_node(self.required, node, labels):
            return False
        own = self.tolerations
        return own is None or all(
            each.effect == PREFER_NO_SCHEDULE or tolerated(each, own) for each in taints
        )

    def label_keys(self) -> Iterator[str]:
        """Of all labels that `is_met_by` reads."""
        yield from (key for key, _ in self.node_selector)
        yield from (each.key for term in self.required or () for each in term.labels)

    @property
    def names_nodes(self) -> bool:
        return any(term.fields for term in self.required or ())
