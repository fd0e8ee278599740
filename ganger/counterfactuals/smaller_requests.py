"""Recreate Pods with smaller requests.

A Pod's request can be a sum or a maximum over its containers, so to lower one container may change nothing.
The search therefore lowers a ceiling for all containers. The largest requests shrink, and small ones stay.
"""

from bisect import bisect_right
from collections.abc import Iterator, Sequence
from copy import deepcopy
from functools import partial

from ganger.counterfactuals.fewest_groups import for_fewest_groups
from ganger.counterfactuals.search_context import SearchContext, leave_unchanged, remedy_naming_pods
from ganger.counterfactuals.trials import Prover
from ganger.domain.kube.gpu_names import is_gpu
from ganger.domain.kube.resources import (
    CPU,
    EPHEMERAL_STORAGE,
    MEMORY,
    effective_requests,
    is_sidecar,
    to_quantity,
)
from ganger.domain.objects import Pod
from ganger.interpreting.creation.containers import containers_of, declared_requests_or_limits, to_base_units
from ganger.interpreting.findings.edits import Manifest
from ganger.interpreting.findings.finding import Fix, LoweredRequest, Remedy

_MAX_SHAPES = 4
_MEBI = 2**20
_STEPS = {CPU: (1000, 100, 10), MEMORY: (1024 * _MEBI, 64 * _MEBI, _MEBI), EPHEMERAL_STORAGE: (_MEBI,)}
"""Steps for smaller requests, in base units. The largest step is used that fits four times into the
request."""


def search_lower_requests(context: SearchContext, prover: Prover) -> Iterator[Remedy]:
    """Yield a remedy that lowers one request of the Pods of one shape by as little as is enough.

    Nothing is yielded if merely recreating the Pods, which changes their order, would help as well.
    """
    for shape in context.shapes[:_MAX_SHAPES]:
        pods = [pod for pod in context.waiting_pods if pod.spec.shape == shape]
        specs = [context.stored("Pod", pod.key)["spec"] for pod in pods]
        for resource, _ in shape.requests:
            distinct = {tuple(_requests_by_container(spec, resource).items()): spec for spec in specs}
            largest = max((amount for requests in distinct for _, amount in requests), default=0)
            lower = partial(_lower_request_remedy, context, pods, list(distinct.values()), resource, largest)
            ceilings = _candidate_lower_requests(context, resource, largest)
            found = prover.find_smallest_number(len(ceilings), partial(lower, ceilings))
            if found is not None:
                if not prover.job_starts_after((context.recreate_pods_edit(pods, leave_unchanged),)):
                    yield for_fewest_groups(context, prover, found[1])
                return


def _candidate_lower_requests(context: SearchContext, resource: str, request: int) -> Sequence[int]:
    """Return the smaller requests that a user would choose, the largest first.

    Large requests are rounded to whole cores or GiB; device counts are powers of two, or a whole node's.
    With fewer GPUs it is another job. So they are lowered only if no node is that large, and not below half.
    """
    if resource in _STEPS or resource.startswith("hugepages-"):
        step = _rounding_step(resource, request)
        highest = min(request - 1, 2**62)  # the length of a range must fit 64 bits
        return range(highest // step * step, 0, -step)
    nodes = context.state.nodes
    whole = {int(nodes.facts(name).allocatable.get(resource, 0)) for name in nodes.names()}
    usual = {*whole, *(2**power for power in range(request.bit_length()))}
    if is_gpu(resource) and max(whole, default=0) >= request:
        return ()
    least = (request + 1) // 2 if is_gpu(resource) else 1
    return sorted((each for each in usual if least <= each < request), reverse=True)


def _rounding_step(resource: str, asked: int) -> int:
    return next((step for step in _STEPS.get(resource, ()) if asked >= 4 * step), 1)


def _requests_by_container(spec: Manifest, resource: str) -> dict[str, int]:
    """Return a Pod's requests for `resource`, keyed by a description such as `container main`."""
    owners = {"the whole Pod": spec} | {f"container {each['name']}": each for each in spec["containers"]}
    for each in spec.get("initContainers") or ():
        owners[f"{'sidecar' if is_sidecar(each) else 'init container'} {each['name']}"] = each
    return {
        place: amount for place, owner in owners.items() if (amount := _requested_amount(owner, resource))
    }


def _requested_amount(owner: Manifest, resource: str) -> int:
    return to_base_units(resource, declared_requests_or_limits(owner, "requests").get(resource, "0"))


def _lower_request_remedy(
    context: SearchContext,
    pods: Sequence[Pod],
    specs: Sequence[Manifest],
    resource: str,
    largest: int,
    ceilings: Sequence[int],
    rank: int,
) -> Remedy:
    """Return the remedy that recreates the Pods with requests capped at `ceilings[rank - 1]`."""
    ceiling = ceilings[rank - 1]
    changes = dict.fromkeys(
        change for spec in specs for change in _describe_lowered_requests(spec, resource, ceiling)
    )
    remedy = Remedy(
        kind=Fix.LOWER_REQUEST,
        action=f"lower the request for {resource} {' and '.join(changes)} in",
        edits=(
            context.recreate_pods_edit(pods, lambda pod: _cap_pod_requests(pod["spec"], resource, ceiling)),
        ),
        before=f"{to_quantity(resource, largest)} {resource}",
        after=f"{to_quantity(resource, ceiling)} {resource}",
        lowered=LoweredRequest(resource, largest, ceiling),
    )
    return remedy_naming_pods(remedy, pods)


def _describe_lowered_requests(spec: Manifest, resource: str, ceiling: int) -> Iterator[str]:
    """Yield `of container main from 8 to 6` for each lowered request. An only container is not named."""
    _cap_pod_requests(capped := deepcopy(spec), resource, ceiling)
    after = _requests_by_container(capped, resource)
    is_plain = len(list(containers_of(spec))) == 1 and not _requested_amount(spec, resource)
    for place, old in _requests_by_container(spec, resource).items():
        if (new := after.get(place, 0)) != old:
            amounts = f"from {to_quantity(resource, old)} to {to_quantity(resource, new)}"
            yield amounts if is_plain else f"of {place} {amounts}"


def _cap_pod_requests(spec: Manifest, resource: str, ceiling: int) -> None:
    if _requested_amount(spec, resource):
        _cap_request(spec, resource, ceiling)
        # The containers together must not request more than the Pod itself (KEP-2837).
        if _total_request_if_capped(spec, resource, ceiling) > ceiling:
            lower = range(0, ceiling, _rounding_step(resource, ceiling))
            ceiling = lower[
                bisect_right(lower, ceiling, key=partial(_total_request_if_capped, spec, resource)) - 1
            ]
    for container in containers_of(spec):
        _cap_request(container, resource, ceiling)


def _total_request_if_capped(spec: Manifest, resource: str, ceiling: int) -> int:
    capped = deepcopy({**spec, "resources": None, "overhead": None})
    _cap_pod_requests(capped, resource, ceiling)
    return effective_requests(capped).get(resource, 0)


def _cap_request(owner: Manifest, resource: str, ceiling: int) -> None:
    if _requested_amount(owner, resource) > ceiling:
        owner["resources"]["requests"][resource] = to_quantity(resource, ceiling)
        if resource in declared_requests_or_limits(owner, "limits") and not _allows_overcommit(resource):
            owner["resources"]["limits"][resource] = to_quantity(resource, ceiling)


def _allows_overcommit(resource: str) -> bool:
    return resource in _STEPS
