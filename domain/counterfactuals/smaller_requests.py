"""Recreate Pods with smaller requests."""

from collections.abc import Iterator, Sequence
from functools import partial

from ganger.domain.counterfactuals.changes import of_pods, unchanged
from ganger.domain.counterfactuals.search_context import SearchContext
from ganger.domain.counterfactuals.trials import Prover
from ganger.domain.findings.edits import Manifest
from ganger.domain.findings.finding import Remedy
from ganger.domain.kube.quantities import parse_quantity
from ganger.domain.kube.resources import CPU, EPHEMERAL_STORAGE, MEMORY, quantity_of
from ganger.domain.state.objects import Pod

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
        for resource, amount in shape.requests:
            asked, step = int(amount), _step(resource, int(amount))
            if not all(_is_plain(context, pod, resource, asked) for pod in pods):
                continue
            found = prover.least((asked - 1) // step, partial(_lower, context, pods, resource, asked, step))
            if found is not None:
                if not prover.starts_with((context.recreated_pods(pods, unchanged),)):
                    yield found[1]
                return


def _step(resource: str, asked: int) -> int:
    return next((step for step in _STEPS.get(resource, ()) if asked >= 4 * step), 1)


def _is_plain(context: SearchContext, pod: Pod, resource: str, asked: int) -> bool:
    """Whether one container has the whole request for `resource`."""
    manifest = context.stored("Pod", pod.key)
    spec = manifest["spec"]
    if spec.get("initContainers") or spec.get("overhead") or spec.get("resources"):
        return False
    asking = _asking(manifest, resource)
    factor = 1000 if resource == CPU else 1
    return asking is not None and parse_quantity(asking["requests"][resource]) * factor == asked


def _asking(pod: Manifest, resource: str) -> Manifest | None:
    """The resources of the only container that requests `resource`; None if there are several or none."""
    asking = [
        container["resources"]
        for container in pod["spec"]["containers"]
        if resource in ((container.get("resources") or {}).get("requests") or {})
    ]
    return asking[0] if len(asking) == 1 else None


def _lower(
    context: SearchContext, pods: Sequence[Pod], resource: str, asked: int, step: int, by: int
) -> Remedy:
    before, after = quantity_of(resource, asked), quantity_of(resource, asked - by * step)

    def lower(pod: Manifest) -> None:
        asking = _asking(pod, resource)
        assert asking is not None, "looked at before"
        asking["requests"][resource] = after
        if resource in (asking.get("limits") or {}) and not _may_exceed(resource):
            asking["limits"][resource] = after

    remedy = Remedy(
        kind="lowerRequest",
        phrase=(f"lower the request for {resource} from {before} to {after} in",),
        edits=(context.recreated_pods(pods, lower),),
        before=f"{before} {resource}",
        after=f"{after} {resource}",
    )
    return of_pods(remedy, pods)


def _may_exceed(resource: str) -> bool:
    """Whether a limit may be higher than the request."""
    return resource in _STEPS
