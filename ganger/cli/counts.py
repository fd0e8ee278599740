"""Numbers of objects in words."""

from collections import Counter

from ganger.domain.kube.wording import so_many


def counted(kinds: Counter[str]) -> str:
    """`12 Nodes, 98 Pods`."""
    ranked = sorted(kinds.items(), key=lambda item: (-item[1], item[0]))
    return ", ".join(so_many(count, kind) for kind, count in ranked)
