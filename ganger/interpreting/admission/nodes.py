"""Nodes and Namespaces: defaults and validation.

Source: Kubernetes 1.37, pkg/apis/core/v1/defaults.go and pkg/apis/core/validation.
"""

from collections.abc import Iterator

from ganger.domain.errors import FieldError
from ganger.domain.kube.kinds import NAMESPACE
from ganger.interpreting.admission import names, resources
from ganger.interpreting.admission.api_types import meta
from ganger.interpreting.admission.api_types.core import Namespace, Node, NodeStatus
from ganger.interpreting.admission.taints import taint_faults


def set_defaults(node: Node) -> None:
    """Default `allocatable` to the capacity."""
    if node.status is None:
        node.status = NodeStatus()
    if node.status.allocatable is None:
        node.status.allocatable = dict(node.status.capacity or {})


def namespace_faults(namespace: Namespace) -> Iterator[FieldError]:
    return meta.meta_faults(NAMESPACE, namespace.meta, names.dns_label_errors)


def namespace_update_faults(namespace: Namespace, old: Namespace) -> Iterator[FieldError]:
    return meta.meta_update_faults(namespace.meta, old.meta)


def node_faults(node: Node) -> Iterator[FieldError]:
    # The API server reports taints below metadata, since they once were an annotation.
    yield from taint_faults("metadata.taints", (node.spec.taints if node.spec else None) or ())
    if node.status is not None:
        yield from resources.node_quantity_faults("status.capacity", node.status.capacity)
        yield from resources.node_quantity_faults("status.allocatable", node.status.allocatable)
