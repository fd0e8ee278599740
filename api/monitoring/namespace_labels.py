"""The label `namespace` of a metric. The namespaces that are hidden from the reader share an empty label."""

from collections.abc import Callable

IsNamed = Callable[[str, str], bool]
"""Whether the reader may learn the name of a namespace, given after that of its cluster."""


def namespace_label(is_named: IsNamed, cluster: str, namespace: str) -> str:
    return namespace if is_named(cluster, namespace) else ""
