"""Placements: the sets of nodes on which a group with a topology constraint is tried.

There is one for each value of the label that the constraint names. Source: kube-scheduler 1.37,
TopologyPlacementGenerator; KEP-5732.
"""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from typing import NamedTuple

from ganger.domain.kube import messages as texts
from ganger.domain.nodes.node_columns import NodeColumns
from ganger.domain.objects import Pod
from ganger.domain.scheduling.homogeneity import Fault, TreeRule


class RunningMember(NamedTuple):
    """A bound member Pod's name and its node's labels, which are empty if the node does not exist."""

    name: str
    labels: Mapping[str, str]


class UndeterminedDomain(Exception):
    """Running members are not in one domain; the message is Kubernetes' text."""

    def __init__(self, rule: TreeRule, text: str) -> None:
        super().__init__(text)
        self.fault = Fault(rule, text)


def candidate_domains(columns: NodeColumns, key: str, running: Iterable[RunningMember]) -> list[int]:
    """Return the indexes of the topology domains that a group may use, sorted by domain name.

    Running members restrict it to their domain. Raises UndeterminedDomain if they span several domains, or if
    one's node lacks the label.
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


def most_nominated_domain(
    columns: NodeColumns, key: str, pods: Iterable[Pod], numbers: Sequence[int]
) -> int | None:
    """Return the candidate topology domain to which the most Pods are nominated; the first in a tie.

    Returns None if no Pod is nominated to any candidate.
    """
    domains = columns.domains(key)
    votes = Counter(
        columns.facts[columns.row[pod.nominated]].labels.get(key)
        for pod in pods
        if pod.nominated is not None and pod.nominated in columns.row
    )
    nominated = (number for number in numbers if domains.names[number] in votes)
    return max(nominated, key=lambda number: votes[domains.names[number]], default=None)
