"""Pods that Kubernetes would evict because of a new NoExecute taint. Here they stay."""

from collections.abc import Iterable, Iterator

from ganger.domain.kube.taints import NO_EXECUTE, tolerated, written
from ganger.domain.state.state import State
from ganger.whatif.forking.outcomes import WhatIfPart


class TaintEviction(WhatIfPart, frozen=True, kw_only=True):
    """`pods` run on `node` and do not tolerate its new `taint`, which is written as in kubectl."""

    node: str
    taint: str
    pods: tuple[str, ...]


def taint_evictions(before: State, after: State, nodes: Iterable[str]) -> Iterator[TaintEviction]:
    """The evictions for taints that `nodes` have in `after` but not in `before`."""
    for node in nodes:
        old = before.nodes.facts(node).taints if node in before.nodes else ()
        for taint in after.nodes.facts(node).taints:
            if taint.effect != NO_EXECUTE or taint in old:
                continue
            pods = tuple(
                pod.key
                for pod in after.pods.values()
                if pod.node == node and not pod.terminal and not tolerated(taint, pod.spec.shape.tolerations)
            )
            if pods:
                yield TaintEviction(node=node, taint=written(taint), pods=pods)
