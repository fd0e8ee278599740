"""The owners whose Pods stay: DaemonSets, nodes and services. All commands ask here.

A kind is named without its API group, as in a subject. So an operator's own kind `DaemonSet` counts too.
Whether a single Pod ends, whatever its owner is, is decided in `state/pod_ends.py`.
"""

from typing import Final

from ganger.domain.kube.kinds import NODE
from ganger.interpreting.workloads.jobs.registry import READERS, kind_names

DAEMON_SET: Final = "DaemonSet"

PER_NODE_KINDS: Final = frozenset({DAEMON_SET, NODE.name})
"""The owners of Pods that come back on the same node, and end with that node. A Node owns its static Pods."""

SERVICE_KINDS: Final = frozenset(
    {*PER_NODE_KINDS, "ReplicationController", *kind_names(each for each in READERS if each.is_service)}
)
"""The owners that keep Pods running for as long as they exist, and so may have had other Pods before."""

ENDLESS_KINDS: Final = SERVICE_KINDS | kind_names(each for each in READERS if each.ends is False)
"""Services, and the kinds that start once like a job but never end, such as RayCluster."""


def is_daemon_set(subject: str) -> bool:
    return _kind_of(subject) == DAEMON_SET


def is_service(subject: str) -> bool:
    return _kind_of(subject) in SERVICE_KINDS


def is_endless(subject: str) -> bool:
    return _kind_of(subject) in ENDLESS_KINDS


def _kind_of(subject: str) -> str:
    return subject.partition("/")[0].partition(".")[0]
