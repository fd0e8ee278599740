"""Resources by name: their base units, and how much of each a Pod requests.

Amounts are whole numbers without an upper limit: cpu in millicores, all others in their own unit.
"""

from bisect import bisect_left
from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from ganger.domain.kube.quantities import Number, canonical_quantity, to_milli

PODS = "pods"
POD_LIMIT_FIELD = "status.allocatable.pods"
GPU_DEVICES = "GPU devices"
"""No resource of Kubernetes: the policy `gpu` counts the GPUs of DRA drivers under this name."""
CPU = "cpu"
MEMORY = "memory"
EPHEMERAL_STORAGE = "ephemeral-storage"

Amount = int | str
"""An amount as it is stored: as text if it does not fit 64 bits, since msgpack has no larger integers.

`int(amount)` reads either.
"""

DEFAULT_SCORED_REQUESTS = {CPU: "100m", MEMORY: "200Mi"}
"""The requests that scores count for a container that has none.

Source: kube-scheduler 1.37, DefaultMilliCPURequest and DefaultMemoryRequest.
"""

_BYTES = (MEMORY, EPHEMERAL_STORAGE, "storage")
_LARGEST_INTEGER = 2**63 - 1

type Quantities = Mapping[str, Number]


def to_int64_or_text(amount: int) -> Amount:
    return amount if amount <= _LARGEST_INTEGER else str(amount)


def find_amount(amounts: Sequence[tuple[str, Amount]], resource: str) -> Amount | None:
    """Look up a resource. That is quick if `amounts` has it and is sorted, as a Pod's own requests are."""
    place = bisect_left(amounts, (resource,))
    if place < len(amounts) and amounts[place][0] == resource:
        return amounts[place][1]
    return dict(amounts).get(resource)


def resource_in_insufficient_text(text: str) -> str | None:
    """The inverse of `insufficient_text`, for the reasons in a log; None for another text."""
    names = (text.removeprefix("Insufficient "), PODS)
    return next((name for name in names if insufficient_text(name) == text), None)


def insufficient_text(resource: str) -> str:
    """Kubernetes' text for a node without enough of `resource`."""
    return "Too many pods" if resource == PODS else f"Insufficient {resource}"


def parse_amounts(quantities: Quantities) -> dict[str, int]:
    """Parse a resource list into integers (millicores, bytes, counts), rounded up and sorted by name."""
    return _in_base_units(_to_milli_amounts(quantities))


def effective_requests(spec: Mapping[str, Any], *, unstated: Quantities | None = None) -> dict[str, int]:
    """Return the requests of a Pod with `spec`, by resource in base units, sorted, without zeros.

    The result is the larger of two sums: all containers and sidecars, or one init container and the sidecars
    before it. Pod-level requests override that, and overhead is added. `unstated` has the amounts for
    containers that do not request a resource. Sources: k8s.io/component-helpers, PodRequests; KEP-753
    (sidecars); KEP-2837 (pod level).
    """
    total = milli_requests_of_containers(spec, unstated)
    total |= {name: asked for name, asked in _milli_requests(spec).items() if is_pod_level_resource(name)}
    total = _sum_resources(total, [_to_milli_amounts(spec.get("overhead") or {})])
    return {name: amount for name, amount in _in_base_units(total).items() if amount}


def milli_requests_of_containers(
    spec: Mapping[str, Any], unstated: Quantities | None = None
) -> dict[str, int]:
    """Return the containers' part of `effective_requests`, in thousandths and with zeros."""
    defaults = _to_milli_amounts(unstated or {})
    running = _sum_resources(
        {}, (defaults | _milli_requests(container) for container in spec.get("containers") or ())
    )
    sidecars: dict[str, int] = {}
    peak: dict[str, int] = {}
    for container in spec.get("initContainers") or ():
        requests = defaults | _milli_requests(container)
        # For the resources that this container does not request, `peak` has the sidecars' sum already.
        with_sidecars = {name: amount + sidecars.get(name, 0) for name, amount in requests.items()}
        peak |= {name: max(amount, peak.get(name, 0)) for name, amount in with_sidecars.items()}
        if is_sidecar(container):
            sidecars |= with_sidecars
    return _max_per_resource(_sum_resources(running, [sidecars]), peak)


def lower_request(spec: dict[str, Any], resource: str, quantity: Number) -> None:
    """Change `spec` so that its effective request is at most `quantity`. The last containers lose first."""
    overhead = parse_amounts(spec.get("overhead") or {}).get(resource, 0)
    left = max(parse_amounts({resource: quantity})[resource] - overhead, 0)
    _lower_own_request(spec, resource, left)
    for container in spec.get("initContainers") or ():
        taken = _lower_own_request(container, resource, left)
        if is_sidecar(container):
            left -= taken
    for container in spec.get("containers") or ():
        left -= _lower_own_request(container, resource, left)


def _lower_own_request(owner: dict[str, Any], resource: str, most: int) -> int:
    """Lower the request of a container or of a Pod itself, with an equal limit. Return the new request."""
    requested = _in_base_units(_milli_requests(owner)).get(resource, 0)
    if requested <= most:
        return requested
    for side in ("requests", "limits"):
        quantities = owner["resources"].get(side) or {}
        if parse_amounts(quantities).get(resource) == requested:
            owner["resources"][side] = quantities | {resource: to_quantity(resource, most)}
    return most


def is_sidecar(container: Mapping[str, Any]) -> bool:
    """Whether an init container goes on running with the containers (KEP-753)."""
    return container.get("restartPolicy") == "Always"


def _milli_requests(owner: Mapping[str, Any]) -> dict[str, int]:
    """The requests of a container, or those of a Pod itself, in thousandths."""
    return _to_milli_amounts((owner.get("resources") or {}).get("requests") or {})


def _to_milli_amounts(quantities: Quantities) -> dict[str, int]:
    """Convert a resource list to thousandths of a unit, the precision that the API server stores."""
    return {name: to_milli(quantity) for name, quantity in quantities.items()}


def _in_base_units(thousandths: Mapping[str, int]) -> dict[str, int]:
    return {
        name: amount if name == CPU else -(-amount // 1000) for name, amount in sorted(thousandths.items())
    }


def _sum_resources(first: Mapping[str, int], others: Iterable[Mapping[str, int]]) -> dict[str, int]:
    total = dict(first)
    for other in others:
        for name, amount in other.items():
            total[name] = total.get(name, 0) + amount
    return total


def _max_per_resource(one: Mapping[str, int], other: Mapping[str, int]) -> dict[str, int]:
    return {name: max(one.get(name, 0), other.get(name, 0)) for name in {**one, **other}}


def is_pod_level_resource(resource: str) -> bool:
    return resource in (CPU, MEMORY) or resource.startswith("hugepages-")


def is_measured_in_bytes(resource: str) -> bool:
    return resource in _BYTES or resource.startswith("hugepages-")


def to_quantity(resource: str, amount: Amount) -> str:
    """`amount` of `resource` as a Kubernetes quantity: `96` and `1500m` of cpu, `16Gi` of memory."""
    whole = int(amount)
    if resource == CPU:
        return str(whole // 1000) if whole % 1000 == 0 else f"{whole}m"
    if is_measured_in_bytes(resource):
        return canonical_quantity(str(whole) if whole % 1024 else f"{whole // 1024}Ki")
    return str(whole)
