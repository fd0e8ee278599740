"""The shape of a Pod: everything that filters and scores read of it.

Pods of one shape are interchangeable for them, so that a job with thousands of Pods needs few looks at the
nodes.
"""

from collections.abc import Iterator, Mapping
from typing import Any

import msgspec

from ganger.domain.errors import PluginError
from ganger.domain.kube.declared_features import needed_features
from ganger.domain.kube.host_ports import ANY_ADDRESS, HostPort
from ganger.domain.kube.node_selectors import Preference, SelectorTerm, parse_selector_terms, parse_term
from ganger.domain.kube.pod_affinity import (
    PREFERRED,
    REQUIRED,
    Peer,
    SpreadConstraint,
    parse_pod_affinity_view,
    spread_constraints_of,
)
from ganger.domain.kube.resources import (
    CPU,
    DEFAULT_SCORED_REQUESTS,
    GPU_DEVICES,
    MEMORY,
    PODS,
    Amount,
    effective_requests,
    find_amount,
    is_sidecar,
    to_int64_or_text,
)
from ganger.domain.kube.taints import Toleration, parse_toleration


class PodShape(msgspec.Struct, frozen=True, kw_only=True, gc=False, array_like=True, cache_hash=True):
    """The parts of a Pod that filters and scores read. Pods with equal shapes are interchangeable.

    `requests` are sorted by resource, without zeros and without `pods`. `scored_cpu` and `scored_memory` are
    the requests for scoring, with defaults for containers that request none. `required` has the required node
    affinity terms, or is None. `images` has one name for each container and each image volume. `features`
    are those that its node must declare.

    `peer` has the Pod's labels, namespace and Pod affinity. It is None if no rule between Pods applies, so
    that Pods with different labels can share a shape. Third-party plugins read it through `labels` and
    `namespace`. `node_name` is never set for a stored Pod, since a Pod with a node name is already bound.

    Two fields are set only during a scheduling cycle. `claimant` is the Pod's key if it has volume or device
    claims, which make its shape unique. `from_devices` are the requested resources that a DeviceClass
    provides on nodes that do not advertise them.
    """

    requests: tuple[tuple[str, Amount], ...] = ()
    scored_cpu: Amount = 0
    scored_memory: Amount = 0
    tolerations: tuple[Toleration, ...] = ()
    node_selector: tuple[tuple[str, str], ...] = ()
    required: tuple[SelectorTerm, ...] | None = None
    preferred: tuple[Preference, ...] = ()
    host_ports: tuple[HostPort, ...] = ()
    images: tuple[str, ...] = ()
    spread: tuple[SpreadConstraint, ...] = ()
    peer: Peer | None = None
    node_name: str | None = None
    from_devices: tuple[str, ...] = ()
    claimant: str | None = None
    features: tuple[str, ...] = ()

    @property
    def without_claims(self) -> PodShape:
        """This shape without the Pod's own volume and device claims, so that a gang's members share it."""
        return self if self.claimant is None else msgspec.structs.replace(self, claimant=None)

    @property
    def stated_requests(self) -> tuple[tuple[str, Amount], ...]:
        """The requests in the Pod's spec, without the entry that the policy `gpu` adds for DRA GPUs."""
        return tuple(each for each in self.requests if each[0] != GPU_DEVICES)

    def requested(self, resource: str) -> int:
        """Return the request of one such Pod for `resource`, in base units."""
        return int(find_amount(self.requests, resource) or 0)

    @property
    def labels(self) -> dict[str, str]:
        """The Pod's labels. A filter must set `reads_labels = True`, or this raises PluginError."""
        return dict(self._peer_or_raise.labels)

    @property
    def namespace(self) -> str:
        """The Pod's namespace. A filter must set `reads_labels = True`, or this raises PluginError."""
        return self._peer_or_raise.namespace

    @property
    def _peer_or_raise(self) -> Peer:
        if self.peer is None:
            raise PluginError(
                "a filter must say `reads_labels = True` to read the labels and the namespace of a Pod"
            )
        return self.peer


def shape_of(
    spec: Mapping[str, Any], namespace: str = "default", labels: Mapping[str, str] | None = None
) -> PodShape:
    """Parse what filters and scores read of a Pod. `peer` is set only with affinity or spread rules."""
    requests = effective_requests(spec)
    requests.pop(PODS, None)
    scored = effective_requests(spec, unstated=DEFAULT_SCORED_REQUESTS)
    affinity = (spec.get("affinity") or {}).get("nodeAffinity") or {}
    required = affinity.get(REQUIRED)
    spread, peer = (
        spread_constraints_of(spec, labels or {}),
        parse_pod_affinity_view(spec, namespace, labels or {}),
    )
    return PodShape(
        requests=tuple((name, to_int64_or_text(amount)) for name, amount in requests.items()),
        scored_cpu=to_int64_or_text(scored.get(CPU, 0)),
        scored_memory=to_int64_or_text(scored.get(MEMORY, 0)),
        tolerations=tuple(sorted({parse_toleration(one) for one in spec.get("tolerations") or ()})),
        node_selector=tuple(sorted((spec.get("nodeSelector") or {}).items())),
        required=parse_selector_terms(required),
        preferred=tuple(
            Preference(one["weight"], parse_term(one["preference"])) for one in affinity.get(PREFERRED) or ()
        ),
        host_ports=tuple(sorted(set(_host_ports(spec)))),
        images=tuple(sorted(map(_with_default_tag, _images(spec)))),
        spread=spread,
        peer=peer if spread or peer.terms is not None else None,
        features=tuple(needed_features(spec, _all_containers(spec))),
    )


def _all_containers(spec: Mapping[str, Any]) -> list[Mapping[str, Any]]:
    return [*(spec.get("containers") or ()), *(spec.get("initContainers") or ())]


def _images(spec: Mapping[str, Any]) -> Iterator[str]:
    yield from (container.get("image") or "" for container in _all_containers(spec))
    for volume in spec.get("volumes") or ():
        match volume:
            case {"image": {"reference": str(reference)}}:
                yield reference
            case _:
                pass


def _host_ports(spec: Mapping[str, Any]) -> Iterator[HostPort]:
    """The host ports of containers and sidecars."""
    sidecars = filter(is_sidecar, spec.get("initContainers") or ())
    for container in [*(spec.get("containers") or ()), *sidecars]:
        for port in container.get("ports") or ():
            if port.get("hostPort"):
                yield HostPort(
                    protocol=port.get("protocol") or "TCP",
                    port=port["hostPort"],
                    address=port.get("hostIP") or ANY_ADDRESS,
                )


def _with_default_tag(image: str) -> str:
    """Append `:latest` to an image name without a tag, to match the names that nodes report."""
    return f"{image}:latest" if image and image.rfind(":") <= image.rfind("/") else image
