"""Placements: the sets of nodes on which a group with a topology constraint is tried.

There is one for each value of the label that the constraint names. Source: kube-scheduler 1.37,
TopologyPlacementGenerator; KEP-5732.
"""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from typing import NamedTuple

from ganger.domain.kube import messages as texts
from ganger.domain.nodes.node_columns import NodeColumns
from ganger.domain.scheduling.homogeneity import Fault, TreeRule
from ganger.domain.state.objects import Pod


class RunningMember(NamedTuple):
    """A member on a node: its name, and the labels of the node; none if the node does not exist."""

    name: str
    labels: Mapping[str, str]


class UndeterminedDomain(Exception):
    """Running members are not in one domain; the message is Kubernetes' text."""

    def __init__(self, rule: TreeRule, text: str) -> None:
        super().__init__(text)
        self.fault = Fault(rule, text)


def candidate_domains(columns: NodeColumns, key: str, running: Iterable[RunningMember]) -> list[int]:
    """The numbers of the domains of `key` in which a group can be, sorted by name.

    If members are running, it is only theirs. Raises UndeterminedDomain if they are in several domains, or in
    none.
    """
    domains = columns.domains(key)
    pinned: set[str] = set()
    for pod, labels in running:
        if key not in labels:
            raise UndeterminedDomain(TreeRule.NO_DOMAIN, texts.no_domain_text(pod))
        pinned.add(labels[key])
    if len(pinned) > 1:
        first, second, *_ = sorted(pinned)
        raise UndeterminedDomain(TreeRule.SEVERAL_DOMAINS, texts.several_domains_text(first, second))
    if not pinned:
        return list(range(len(domains)))
    return [number for number, name in enumerate(domains.names) if name in pinned]


def most_nominated_domain(columns: NodeColumns, key: str, pods: Iterable[Pod], numbers: Sequence[int]) -> int:
    """The domain in `numbers` to which most of `pods` are nominated, of equal ones the first."""
    domains = columns.domains(key)
    votes = Counter(
        columns.facts[columns.row[pod.nominated]].labels.get(key)
        for pod in pods
        if pod.nominated is not None and pod.nominated in columns.row
    )
    return max(numbers, key=lambda number: votes[domains.names[number]])
