"""Predicts whether Cluster Autoscaler or Karpenter may add the nodes that Pods lack.

`why`, `whatif` and `ganger schedule` all ask here.
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Final, NamedTuple

from ganger.domain.kube.node_selectors import equals_requirement
from ganger.domain.kube.phrase import Phrase, join_phrases, phrase
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.times import SECOND
from ganger.domain.kube.wording import first_few
from ganger.domain.objects import Pod
from ganger.domain.state.state import State
from ganger.interpreting.findings.finding import Quoted
from ganger.interpreting.workloads.controllers.autoscaler_signs import autoscalers_with_signs
from ganger.interpreting.workloads.controllers.disk_affinity import shape_with_disks
from ganger.interpreting.workloads.controllers.free_room import FreeRoom
from ganger.interpreting.workloads.controllers.node_pools import (
    NodePool,
    may_select_new_node,
    pools_after_scale_down,
    read_node_pools,
    resolve_label_alias,
)
from ganger.interpreting.workloads.jobs.per_state import once_per_state
from ganger.interpreting.workloads.read_kinds.autoscaler_status import autoscaler_status
from ganger.interpreting.workloads.read_kinds.node_pools import NODE_POOL
from ganger.interpreting.workloads.read_kinds.objects import is_kind_read
from ganger.interpreting.workloads.read_kinds.published_policy import published_policy
from ganger.interpreting.workloads.reporters import cluster_autoscaler, karpenter
from ganger.interpreting.workloads.reporters.cluster_autoscaler import (
    CLUSTER_AUTOSCALER,
    Distance,
    ScaleUpAnswer,
    ScaleUpObstacle,
)
from ganger.interpreting.workloads.reporters.karpenter import KARPENTER

SCALE_UP_TIMEOUT_US: Final = 900 * SECOND
"""After this time, both autoscalers give up a node that has not registered."""
SINGLE_ZONE_REMEDY: Final = (
    "run ganger schedule with --single-zone-node-groups, if the node groups are in one zone"
)

_ZONE_SUFFIXES: Final = ("/zone", "/zone-id", "/region")
"""The ends of the label keys for which all nodes of a zone have one value."""


class AutoscalerOutlook(NamedTuple):
    """`may_come` says which autoscaler may add nodes, and `obstacle` why none will. Both may be empty.

    `has_pools` means that NodePools were checked, and not only the signs of an autoscaler found.
    """

    may_come: Phrase = ()
    obstacle: ScaleUpObstacle | None = None
    has_pools: bool = False


@once_per_state
def autoscaler_of(state: State) -> str:
    """Return the name of the cluster's autoscaler, by its status, signs or NodePools; empty if none."""
    status = autoscaler_status(state)
    with_signs = autoscalers_with_signs(state)
    if status and (status.is_halted or status.has_no_groups) and KARPENTER in with_signs:
        return KARPENTER
    if status and (status.groups or not with_signs):
        return CLUSTER_AUTOSCALER
    return next(iter(with_signs), "")


def scale_up_answers(events: Iterable[Quoted]) -> Iterator[ScaleUpAnswer]:
    """Yield the answers of either autoscaler among the Events about a Pod."""
    for event in events:
        if answer := cluster_autoscaler.parse_scale_up_event(event) or karpenter.parse_scale_up_event(event):
            yield answer


def count_pods_without_room(
    state: State,
    shapes: Iterable[PodShape],
    spare: int,
    *,
    is_empty: bool = False,
    without: Iterable[str] = (),
) -> Counter[PodShape]:
    """Return by shape at least how many Pods find no room. The job can start without `spare` Pods."""
    room = FreeRoom(state, is_empty=is_empty)
    room.exclude_nodes(without)
    return +Counter(
        {one: n - max(spare, 0) - room.count_fitting_shapes({one: n}) for one, n in Counter(shapes).items()}
    )


def predict_autoscaler_help(
    state: State, autoscaler: str, lacking: Mapping[PodShape, int]
) -> AutoscalerOutlook:
    """Predict whether the autoscaler may add nodes for these counts of Pods by shape."""
    if not autoscaler or not all(may_select_new_node(shape, None) for shape in lacking):
        return AutoscalerOutlook()
    if autoscaler != KARPENTER and (status := autoscaler_status(state)) and status.silent_since:
        why = f"it has not written its status since {status.silent_since}"
        return AutoscalerOutlook(obstacle=ScaleUpObstacle(why, f"check that {autoscaler} runs, or add nodes"))
    if autoscaler != KARPENTER:
        return AutoscalerOutlook((f"{autoscaler} may add nodes",))
    if not is_kind_read(state, NODE_POOL):
        return AutoscalerOutlook(("Karpenter may add nodes, and its NodePools were not read",))
    if (pools := read_node_pools(state)) is None:
        return AutoscalerOutlook(("Karpenter may add nodes, and one of its NodePools is not understood",))
    if not pools:
        return AutoscalerOutlook(has_pools=True)
    if obstacle := _first_obstacle(pools, lacking):
        return AutoscalerOutlook(obstacle=obstacle, has_pools=True)
    likely = [one for one in pools if any(one in _likeliest_pools(pools, shape) for shape in lacking)]
    obstacle = _first_obstacle(likely, lacking)
    suitable = (
        (each, shape) for shape in lacking for each in _suitable(pools if obstacle else likely, shape)
    )
    useful = {
        each.name
        for each, shape in suitable
        if each.pod_capacity(shape) and not (obstacle and each in likely)
    }
    may_come = f"Karpenter may add nodes to NodePool {first_few(sorted(useful))}"
    if obstacle:
        return AutoscalerOutlook(phrase(f"{may_come} if that has the devices, although ", obstacle.why))
    return AutoscalerOutlook((may_come,), has_pools=True)


def lasting_limit(state: State, shapes: Iterable[PodShape], spare: int) -> ScaleUpObstacle | None:
    """Return the limit that leaves too few nodes for these Pods, whether or not idle nodes are removed.

    Idle nodes come while Pods ask for nodes, and go when they stop. A verdict that they change would loop.
    """
    pools, idle = pools_after_scale_down(state)
    found = _first_obstacle(pools, count_pods_without_room(state, shapes, spare, without=idle))
    return found if found and found.distance is Distance.LIMIT else None


def _first_obstacle(pools: Sequence[NodePool], lacking: Mapping[PodShape, int]) -> ScaleUpObstacle | None:
    """Return the obstacle for the Pods of one shape, or else for all Pods that only one pool can take."""
    for shape, number in lacking.items():
        if found := nearest_obstacle(pools, shape, number):
            return found
    for pool in pools:
        own = {shape: number for shape, number in lacking.items() if _suitable(pools, shape) == [pool]}
        for shape in list(own)[:1] if len(own) > 1 else ():
            number = own.pop(shape)
            if (shared := pool.with_other_pods(own)).pod_capacity(shape) < number:
                return shared.limit_obstacle(shape, number)
    return None


def _likeliest_pools(pools: Sequence[NodePool], shape: PodShape) -> list[NodePool]:
    """Return the pools that most probably have the Pod's devices. Instance types are seldom known."""
    least = min((each.doubt_about_devices(shape) for each in pools), default=0)
    return [each for each in pools if each.doubt_about_devices(shape) == least]


def nearest_obstacle(
    pools: Sequence[NodePool], shape: PodShape, number: int, reported: Sequence[ScaleUpObstacle] = ()
) -> ScaleUpObstacle | None:
    """Return what stops the NodePool that is nearest to adding nodes for so many Pods; None if nothing does.

    Karpenter's refusal (`reported`) lists every pool, and names a limit even if that pool would not suit.
    """
    full, too_small = (
        {name for each in reported if each.distance is distance for name in each.pools}
        for distance in (Distance.LIMIT, Distance.INSTANCE_TYPE)
    )
    if not reported and sum(each.pod_capacity(shape) for each in _suitable(pools, shape)) >= number:
        return None
    likely = _likeliest_pools([each for each in pools if each.name not in too_small] or pools, shape)
    if suitable := _suitable(likely, shape, too_small):
        first, *others = sorted(suitable, key=lambda each: each.name not in full)
        rest = number - sum(each.pod_capacity(shape) for each in others)
        if first.name in full or first.pod_capacity(shape) < rest:
            return first.limit_obstacle(shape, max(rest, 1))
        unnamed = (each for each in reported if not each.pools)
        return max(unnamed, key=lambda each: each.distance, default=None)  # the others are of other pools
    of_pools = (list(each.obstacles(shape, too_small)) for each in likely)
    nearest = min(of_pools, key=lambda found: [each.distance for each in reversed(found)], default=[])
    if not nearest:
        return min(reported, key=lambda each: each.distance, default=None)
    first_obstacle, *further = nearest
    return ScaleUpObstacle(
        first_obstacle.why,
        join_phrases((phrase(each.remedy) for each in nearest), ", and also "),
        nearest[-1].distance,
        details=(*first_obstacle.details, *(each.why for each in further)),
    )


def _suitable(pools: Iterable[NodePool], shape: PodShape, too_small: Iterable[str] = ()) -> list[NodePool]:
    return [each for each in pools if not any(each.obstacles(shape, set(too_small)))]


def need_hidden_from_autoscaler(state: State, pods: Sequence[Pod]) -> ScaleUpObstacle | None:
    """Return what the gang of these pending Pods needs of new nodes, although its Pods do not say so.

    An autoscaler reads only Pods, so it would buy nodes on which the gang cannot start.
    """
    groups = state.chain_to_root(pods[0].group).groups if pods and pods[0].group else ()
    if any(each.followers for each in groups):
        why = "it sees only the leaders, which need room for the Pods that are created after them"
        return ScaleUpObstacle(why, "let the job create all its Pods at once, without an exclusive topology")
    keys = filter(None, (each.topology_key for each in groups))
    return next(filter(None, (_hidden_topology(state, pods, key) for key in keys)), None)


def _hidden_topology(state: State, pods: Sequence[Pod], key: str) -> ScaleUpObstacle | None:
    """Return an obstacle unless the Pods, the NodePools or the setting keep new nodes in one `key`."""
    shapes = dict.fromkeys(shape_with_disks(state, pod) for pod in pods)
    if all(_asks_for_one_domain(shape, key) for shape in shapes):
        return None
    pools = (pool for shape in shapes for pool in _suitable(read_node_pools(state) or (), shape))
    values = {pool.label_values(key) for pool in pools}
    if values == {frozenset()}:
        why = f"the gang needs one {key}, and no NodePool gives its nodes that label"
        return ScaleUpObstacle(why, f"give a NodePool the label {key}, with one value")
    stated = {value for each in values for value in each or ()}
    if len(values) == len(stated) == 1:
        return None
    why = f"it does not see that the gang needs one {key}, and would spread its nodes"
    cure = f"give the Pods a required pod affinity to each other, with the topologyKey {key}"
    if key.endswith(_ZONE_SUFFIXES) and len(stated) <= 1:
        scheduler = pods[0].spec.scheduler
        if has_single_zone_node_groups(state, scheduler):
            return None
        is_ganger = scheduler in (state.schedules or ("ganger",)) or published_policy(state, scheduler)
        if is_ganger and not values:
            return ScaleUpObstacle(why, cure, other_remedies=(SINGLE_ZONE_REMEDY,))
    return ScaleUpObstacle(why, cure)


def has_single_zone_node_groups(state: State, scheduler: str) -> bool:
    """Return whether the Lease of `scheduler`, or else its log, shows `--single-zone-node-groups`."""
    settings = published_policy(state, scheduler) or (scheduler in state.schedules and state.observed)
    return bool(settings and settings.single_zone_node_groups)


def _asks_for_one_domain(shape: PodShape, key: str) -> bool:
    terms = shape.peer.terms.affinity if shape.peer and shape.peer.terms else ()
    required = [equals_requirement(*each) for each in shape.node_selector]
    if shape.required and len(shape.required) == 1:
        required += shape.required[0].labels
    pinned = (each for each in required if each.operator == "In" and len(each.values) == 1)
    is_pinned = any(key in (each.key, resolve_label_alias(each).key) for each in pinned)
    return is_pinned or any(each.topology_key == key for each in terms)
