"""Recreate Pods with smaller requests.

A Pod's request can be a sum or a maximum over its containers, so to lower one container may change nothing.
The search therefore lowers a ceiling for all containers. The largest requests shrink, and small ones stay.
"""

from bisect import bisect_right
from collections.abc import Iterator, Sequence
from copy import deepcopy
from functools import partial

from ganger.domain.creation.containers import amount_of, containers_of, stated
from ganger.domain.findings.edits import Manifest
from ganger.domain.findings.finding import Remedy
from ganger.domain.kube.resources import (
    CPU,
    EPHEMERAL_STORAGE,
    MEMORY,
    effective_requests,
    is_sidecar,
    quantity_of,
)
from ganger.domain.state.objects import Pod
from ganger.why.counterfactuals.search_context import SearchContext, of_pods, unchanged
from ganger.why.counterfactuals.trials import Prover

_MOST_SHAPES = 4
_MEBI = 2**20
_STEPS = {CPU: (1000, 100, 10), MEMORY: (1024 * _MEBI, 64 * _MEBI, _MEBI), EPHEMERAL_STORAGE: (_MEBI,)}
"""Steps for smaller requests, in base units. The largest step is used that fits four times into the
request."""


def lower_requests(context: SearchContext, prover: Prover) -> Iterator[Remedy]:
    """The largest smaller request that is enough, for one resource of the Pods of one shape.

    None if it also helps to recreate the Pods without a change, which are then tried last.
    """
    for shape in context.shapes[:_MOST_SHAPES]:
        pods = [pod for pod in context.waiting if pod.spec.shape == shape]
        specs = [context.stored("Pod", pod.key)["spec"] for pod in pods]
        for resource, _ in shape.requests:
            distinct = {tuple(_requests(spec, resource).items()): spec for spec in specs}
            largest = max((amount for requests in distinct for _, amount in requests), default=0)
            lower = partial(_lower, context, pods, list(distinct.values()), resource, largest)
            ceilings = _ceilings(context, resource, largest)
            found = prover.least(len(ceilings), partial(lower, ceilings))
            if found is not None:
                if not prover.starts_with((context.recreated_pods(pods, unchanged),)):
                    yield found[1]
                return


def _ceilings(context: SearchContext, resource: str, asked: int) -> Sequence[int]:
    """Return the smaller requests that a user would choose, the largest first.

    A large request gets whole cores or GiB. Devices come as all of a node, or in powers of two.
    """
    if resource in _STEPS or resource.startswith("hugepages-"):
        step = _step(resource, asked)
        return range((asked - 1) // step * step, 0, -step)
    nodes = context.state.nodes
    whole = {int(nodes.facts(name).allocatable.get(resource, 0)) for name in nodes.names()}
    usual = {*whole, *(2**power for power in range(asked.bit_length()))}
    return sorted((each for each in usual if 0 < each < asked), reverse=True)


def _step(resource: str, asked: int) -> int:
    return next((step for step in _STEPS.get(resource, ()) if asked >= 4 * step), 1)


def _requests(spec: Manifest, resource: str) -> dict[str, int]:
    """The requests for `resource` in a Pod, by the words for their place: `container main`."""
    holders = {"the whole Pod": spec} | {f"container {each['name']}": each for each in spec["containers"]}
    for each in spec.get("initContainers") or ():
        holders[f"{'sidecar' if is_sidecar(each) else 'init container'} {each['name']}"] = each
    return {place: amount for place, holder in holders.items() if (amount := _request(holder, resource))}


def _request(holder: Manifest, resource: str) -> int:
    return amount_of(resource, stated(holder, "requests").get(resource, "0"))


def _lower(
    context: SearchContext,
    pods: Sequence[Pod],
    specs: Sequence[Manifest],
    resource: str,
    largest: int,
    ceilings: Sequence[int],
    rank: int,
) -> Remedy:
    """The change that lowers the `largest` request in `specs` to one of `ceilings`, counted from 1."""
    ceiling = ceilings[rank - 1]
    changes = dict.fromkeys(change for spec in specs for change in _changes(spec, resource, ceiling))
    remedy = Remedy(
        kind="lowerRequest",
        phrase=(f"lower the request for {resource} {' and '.join(changes)} in",),
        edits=(context.recreated_pods(pods, lambda pod: _cap_pod(pod["spec"], resource, ceiling)),),
        before=f"{quantity_of(resource, largest)} {resource}",
        after=f"{quantity_of(resource, ceiling)} {resource}",
    )
    return of_pods(remedy, pods)


def _changes(spec: Manifest, resource: str, ceiling: int) -> Iterator[str]:
    """`of container main from 8 to 6`, for each request that changes. An only container is not named."""
    _cap_pod(capped := deepcopy(spec), resource, ceiling)
    after = _requests(capped, resource)
    is_plain = len(list(containers_of(spec))) == 1 and not _request(spec, resource)
    for place, old in _requests(spec, resource).items():
        if (new := after.get(place, 0)) != old:
            amounts = f"from {quantity_of(resource, old)} to {quantity_of(resource, new)}"
            yield amounts if is_plain else f"of {place} {amounts}"


def _cap_pod(spec: Manifest, resource: str, ceiling: int) -> None:
    if _request(spec, resource):
        _cap(spec, resource, ceiling)
        # The containers together must not request more than the Pod itself (KEP-2837).
        if _total_under(spec, resource, ceiling) > ceiling:
            lower = range(0, ceiling, _step(resource, ceiling))
            ceiling = lower[bisect_right(lower, ceiling, key=partial(_total_under, spec, resource)) - 1]
    for container in containers_of(spec):
        _cap(container, resource, ceiling)


def _total_under(spec: Manifest, resource: str, ceiling: int) -> int:
    """What the containers request together if none requests more than `ceiling`."""
    capped = deepcopy({**spec, "resources": None, "overhead": None})
    _cap_pod(capped, resource, ceiling)
    return effective_requests(capped).get(resource, 0)


def _cap(holder: Manifest, resource: str, ceiling: int) -> None:
    if _request(holder, resource) > ceiling:
        holder["resources"]["requests"][resource] = quantity_of(resource, ceiling)
        if resource in stated(holder, "limits") and not _may_exceed(resource):
            holder["resources"]["limits"][resource] = quantity_of(resource, ceiling)


def _may_exceed(resource: str) -> bool:
    """Whether a limit may be higher than the request."""
    return resource in _STEPS
