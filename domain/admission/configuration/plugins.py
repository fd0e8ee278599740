"""Which plugins of a profile are on, with which weight, and with which arguments.

Enabled goes before disabled, and an extension point before `multiPoint`, as in kube-scheduler 1.37. The
order of plugins is always that of the default profile.
"""

from collections.abc import Callable, Iterator, Sequence
from typing import Any, NamedTuple

from ganger.domain.admission import faults
from ganger.domain.admission.api_types.kube_scheduler import (
    Args,
    InterPodAffinityArgs,
    NodeAffinityArgs,
    NodeResourcesBalancedAllocationArgs,
    NodeResourcesFitArgs,
    Plugin,
    Plugins,
    PluginSet,
    PodTopologySpreadArgs,
    ResourceSpec,
    ScoringStrategy,
    TopologySpreadConstraint,
    UtilizationShapePoint,
)
from ganger.domain.admission.api_types.structs import fields_of
from ganger.domain.errors import FieldError, PluginError
from ganger.domain.kube.profile import (
    CPU_AND_MEMORY,
    LEAST_ALLOCATED,
    REQUESTED_TO_CAPACITY_RATIO,
    STRATEGIES,
    AddedScore,
    CurvePoint,
    DefaultConstraint,
    ScoredResource,
    Weights,
)
from ganger.domain.nodes.plugins.installed import installed
from ganger.domain.nodes.plugins.plugin import NodeFilter
from ganger.domain.nodes.plugins.registry import CLAIM_PLUGINS, FILTERS, SCORES
from ganger.domain.nodes.plugins.score_plugin import NodeScore

_ALL = "*"
_MULTI_POINT = "multiPoint"

_ONLY_FILTERS = ("preFilter", "filter")
_ONLY_SCORES = ("preScore", "score")
_CHOSEN = dict.fromkeys(FILTERS, _ONLY_FILTERS) | {
    score.name: (*_ONLY_FILTERS, *_ONLY_SCORES) if score.name in FILTERS else _ONLY_SCORES for score in SCORES
}
"""The plugins that can be switched, with the points that they extend."""

_ALWAYS = {
    "SchedulingGates": ("preEnqueue",),
    "PrioritySort": ("queueSort",),
    "GangScheduling": ("preEnqueue", "placementFeasible"),
    "TopologyPlacementGenerator": ("placementGenerate",),
    "PodGroupPodsCount": ("placementScore",),
    "DefaultPreemption": ("postFilter", "podGroupPostFilter"),
    "DefaultBinder": ("bind",),
}
"""The plugins that ganger cannot go without, with the points at which that would be asked."""

IDLE = ("NodeDeclaredFeatures",)
"""The plugins that are about what does not exist in ganger: on or off is the same."""

ABOUT_CLAIMS = tuple(plugin.name for plugin in CLAIM_PLUGINS)
"""These extend more points, such as `reserve` and `preBind`. They are on at those if their filter is."""

_KNOWN = frozenset((*_CHOSEN, *_ALWAYS, *IDLE))
_NOT_KNOWN = "is no plugin of kube-scheduler 1.37's default profile, and no installed package has it"

_NOT_HERE = "ganger does not support it"
_ACTIONS = ("DoNotSchedule", "ScheduleAnyway")
_DEFAULTING = ("System", "List")


class _State(NamedTuple):
    """Whether a plugin is on at a point, what it weighs, and the point that says so."""

    on: bool
    weight: int | None
    said_by: str | None

    @property
    def added(self) -> bool:
        """Whether a plugin is on that is off unless a configuration enables it."""
        return self.on and self.said_by is not None


class Choice(NamedTuple):
    """What a profile makes of the default plugins, and the plugins of other packages that it adds."""

    added_filters: tuple[str, ...]
    added_scores: tuple[AddedScore, ...]
    disabled_filters: tuple[str, ...]
    weights: dict[str, int]


def chosen(plugins: Plugins) -> Choice:
    """The filters and the fields of Weights; faulty `plugins` give no certain answer."""
    defaults = Weights()
    weights = {}
    for score in SCORES:
        state = _state(plugins, "score", score.name)
        default = getattr(defaults, score.weight) if state.said_by is None else state.weight or 1
        weights[score.weight] = default if state.on else 0
    named = {plugin.name or "" for given in _sets(plugins).values() for plugin in given.enabled or ()}
    others = sorted(named - _KNOWN)
    scores = [(name, _state(plugins, "score", name)) for name in others if "score" in _points_of(name)]
    return Choice(
        added_filters=tuple(
            name for name in others if "filter" in _points_of(name) and _state(plugins, "filter", name).added
        ),
        added_scores=tuple(AddedScore(name, state.weight or 1) for name, state in scores if state.added),
        disabled_filters=tuple(name for name in FILTERS if not _state(plugins, "filter", name).on),
        weights=weights,
    )


def _points_of(name: str) -> tuple[str, ...]:
    """The extension points of a plugin that can be switched, or that is of another package."""
    if name in _KNOWN:
        return _CHOSEN.get(name, ())
    try:
        plugin = installed(name)
    except PluginError:
        return ()
    kinds = (("filter", NodeFilter), ("score", NodeScore))
    return tuple(point for point, kind in kinds if isinstance(plugin, kind))


def unknown(name: str) -> str | None:
    """What is wrong with the plugin `name`: there is none, or it cannot be used. None: nothing."""
    try:
        return None if name in _KNOWN or installed(name) is not None else _NOT_KNOWN
    except PluginError as error:
        return f"cannot be used: {error}"


def plugin_faults(plugins: Plugins, path: str) -> Iterator[FieldError]:
    """Everything that ganger cannot do, or that makes no sense, in `plugins` at `path`."""
    for point, given in _sets(plugins).items():
        yield from _name_faults(given, point, f"{path}.{point}")
    for name, points in _ALWAYS.items():
        off = [state for point in points if not (state := _state(plugins, point, name)).on]
        if off:
            yield faults.forbidden(
                f"{path}.{off[0].said_by}.disabled", f"{name} cannot be disabled: ganger always runs it"
            )
    for name, points in _CHOSEN.items():
        for before, point in (_ONLY_FILTERS, _ONLY_SCORES):
            if before in points and _on_without(plugins, point, before, name):
                yield faults.forbidden(
                    f"{path}.{before}.disabled",
                    f"{name} cannot be disabled here alone: disable it at {point}, too",
                )


def _on_without(plugins: Plugins, point: str, before: str, name: str) -> bool:
    """Whether `name` is on at `point` but off at the point that prepares it."""
    prepared = _state(plugins, before, name)
    return not prepared.on and prepared.said_by == before and _state(plugins, point, name).on


def _name_faults(given: PluginSet, point: str, path: str) -> Iterator[FieldError]:
    seen = set()
    for index, plugin in enumerate(given.enabled or ()):
        where = f"{path}.enabled[{index}]"
        yield from _enabled_faults(plugin, point, where)
        if plugin.name in seen:
            yield faults.duplicate(f"{where}.name", plugin.name)
        seen.add(plugin.name)
    for index, plugin in enumerate(given.disabled or ()):
        if plugin.name != _ALL and (rule := unknown(plugin.name or "")) is not None:
            yield faults.invalid(f"{path}.disabled[{index}].name", plugin.name or "", rule)


def _enabled_faults(plugin: Plugin, point: str, path: str) -> Iterator[FieldError]:
    name, weight = plugin.name or "", plugin.weight or 0
    if (rule := unknown(name)) is not None:
        yield faults.invalid(f"{path}.name", name, rule)
    elif name not in (*_ALWAYS, *IDLE, *ABOUT_CLAIMS) and point not in (_MULTI_POINT, *_points_of(name)):
        yield faults.invalid(f"{path}.name", name, f"does not extend {point}")
    if weight < 0:
        yield faults.invalid(f"{path}.weight", weight, "must be at least 1")
    elif name == "PodGroupPodsCount" and weight > 1:
        yield faults.invalid(f"{path}.weight", weight, "must be 1: placements have no other score")


def _state(plugins: Plugins, point: str, name: str) -> _State:
    sets = _sets(plugins)
    for where in (point, _MULTI_POINT):
        given = sets.get(where)
        if given is None:
            continue
        for plugin in given.enabled or ():
            if plugin.name == name:
                return _State(on=True, weight=plugin.weight, said_by=where)
        if any(plugin.name in (name, _ALL) for plugin in given.disabled or ()):
            return _State(on=False, weight=None, said_by=where)
    return _State(on=True, weight=None, said_by=None)


def _sets(plugins: Plugins) -> dict[str, PluginSet]:
    """The sets that are given, by point."""
    sets = {field.alias: getattr(plugins, field.name) for field in fields_of(type(plugins)).values()}
    return {point: given for point, given in sets.items() if given is not None}


# The arguments of plugins: what they say, and what ganger cannot follow.
#
# Source: kube-scheduler 1.37, pkg/scheduler/apis/config, defaults and validation.


Fields = dict[str, Any]
"""Values for fields of Profile."""


def fit(args: NodeResourcesFitArgs) -> Fields:
    """What NodeResourcesFit says of a profile."""
    strategy = args.scoring_strategy or ScoringStrategy(type=LEAST_ALLOCATED)
    ratio = strategy.requested_to_capacity_ratio
    return {
        "strategy": strategy.type,
        "resources": _scored(strategy.resources) or CPU_AND_MEMORY,
        "curve": tuple(
            CurvePoint(utilization=point.utilization or 0, score=point.score or 0)
            for point in (ratio and ratio.shape) or ()
        ),
    }


def _fit_faults(args: NodeResourcesFitArgs, path: str) -> Iterator[FieldError]:
    """Every fault of NodeResourcesFitArgs."""
    if args.ignored_resources:
        yield faults.forbidden(f"{path}.ignoredResources", _NOT_HERE)
    if args.ignored_resource_groups:
        yield faults.forbidden(f"{path}.ignoredResourceGroups", _NOT_HERE)
    strategy, path = args.scoring_strategy, f"{path}.scoringStrategy"
    if strategy is None:
        return
    if strategy.type not in STRATEGIES:
        yield faults.not_supported(f"{path}.type", strategy.type or "", STRATEGIES)
    for index, resource in enumerate(strategy.resources or ()):
        where = f"{path}.resources[{index}]"
        if not resource.name:
            yield faults.required(f"{where}.name")
        if not 0 <= (resource.weight or 0) <= 100:
            rule = f"resource weight of {resource.name} not in valid range (0, 100]"
            yield faults.invalid(f"{where}.weight", resource.weight, rule)
    ratio, path = strategy.requested_to_capacity_ratio, f"{path}.requestedToCapacityRatio"
    if strategy.type == REQUESTED_TO_CAPACITY_RATIO:
        if ratio is None:
            yield faults.required(path, "must be specified when type is RequestedToCapacityRatio")
        else:
            yield from _shape_faults(ratio.shape or (), f"{path}.shape")
    elif ratio is not None:
        yield faults.forbidden(path, "must be nil when type is not RequestedToCapacityRatio")


def _shape_faults(shape: Sequence[UtilizationShapePoint], path: str) -> Iterator[FieldError]:
    if not shape:
        yield faults.required(path, "at least one point must be specified")
    before = None
    for index, point in enumerate(shape):
        utilization, score = point.utilization or 0, point.score or 0
        if before is not None and before >= utilization:
            rule = "values must be sorted in increasing order"
            yield faults.invalid(f"{path}[{index}].utilization", utilization, rule)
        before = utilization
        if not 0 <= utilization <= 100:
            rule = "not in valid range [0, 100]"
            yield faults.invalid(f"{path}[{index}].utilization", utilization, rule)
        if not 0 <= score <= 10:
            yield faults.invalid(f"{path}[{index}].score", score, "not in valid range [0, 10]")


def _scored(resources: Sequence[ResourceSpec] | None) -> tuple[ScoredResource, ...]:
    return tuple(ScoredResource(resource.name or "", resource.weight or 1) for resource in resources or ())


def affinity(args: InterPodAffinityArgs) -> Fields:
    """What InterPodAffinity says of a profile."""
    weight = args.hard_pod_affinity_weight
    return {"hard_pod_affinity_weight": 1 if weight is None else weight}


def affinity_faults(args: InterPodAffinityArgs, path: str) -> Iterator[FieldError]:
    """Every fault of InterPodAffinityArgs."""
    if not 0 <= (args.hard_pod_affinity_weight or 0) <= 100:
        rule = "not in valid range [0, 100]"
        yield faults.invalid(f"{path}.hardPodAffinityWeight", args.hard_pod_affinity_weight, rule)
    if args.ignore_preferred_terms_of_existing_pods:
        yield faults.forbidden(f"{path}.ignorePreferredTermsOfExistingPods", _NOT_HERE)


def spread(args: PodTopologySpreadArgs) -> Fields:
    """What PodTopologySpread says of a profile."""
    return {
        "defaulting_type": args.defaulting_type or "System",
        "default_constraints": tuple(
            DefaultConstraint(
                max_skew=each.max_skew or 0,
                topology_key=each.topology_key or "",
                when_unsatisfiable=each.when_unsatisfiable or "",
            )
            for each in args.default_constraints or ()
        ),
    }


def _spread_faults(args: PodTopologySpreadArgs, path: str) -> Iterator[FieldError]:
    """Every fault of PodTopologySpreadArgs."""
    kind, constraints = args.defaulting_type or "System", args.default_constraints or []
    if kind not in _DEFAULTING:
        yield faults.not_supported(f"{path}.defaultingType", kind, _DEFAULTING)
    elif kind == "System" and constraints:
        rule = "must be List when .defaultConstraints are not empty"
        yield faults.invalid(f"{path}.defaultingType", kind, rule)
    seen = set()
    for index, constraint in enumerate(constraints):
        where = f"{path}.defaultConstraints[{index}]"
        yield from _constraint_faults(constraint, where)
        pair = (constraint.topology_key, constraint.when_unsatisfiable)
        if pair in seen:
            yield faults.duplicate(where, f"{{{pair[0]}, {pair[1]}}}")
        seen.add(pair)


def _constraint_faults(constraint: TopologySpreadConstraint, path: str) -> Iterator[FieldError]:
    if (constraint.max_skew or 0) <= 0:
        yield faults.invalid(f"{path}.maxSkew", constraint.max_skew or 0, "not in valid range (0, inf)")
    if not constraint.topology_key:
        yield faults.required(f"{path}.topologyKey", "can not be empty")
    if not constraint.when_unsatisfiable:
        yield faults.required(f"{path}.whenUnsatisfiable", "can not be empty")
    elif constraint.when_unsatisfiable not in _ACTIONS:
        yield faults.not_supported(f"{path}.whenUnsatisfiable", constraint.when_unsatisfiable, _ACTIONS)
    if constraint.label_selector is not None:
        rule = "constraint must not define a selector, as they deduced for each pod"
        yield faults.forbidden(f"{path}.labelSelector", rule)
    others = {
        "minDomains": constraint.min_domains,
        "nodeAffinityPolicy": constraint.node_affinity_policy,
        "nodeTaintsPolicy": constraint.node_taints_policy,
        "matchLabelKeys": constraint.match_label_keys,
    }
    for field, value in others.items():
        if value is not None:
            yield faults.forbidden(f"{path}.{field}", _NOT_HERE)


def _nothing(_: Args) -> Fields:
    return {}


def _added_affinity_faults(args: NodeAffinityArgs, path: str) -> Iterator[FieldError]:
    if args.added_affinity:
        yield faults.forbidden(f"{path}.addedAffinity", _NOT_HERE)


def _balance_faults(args: NodeResourcesBalancedAllocationArgs, path: str) -> Iterator[FieldError]:
    names = sorted(resource.name or "" for resource in args.resources or ())
    if names and names != ["cpu", "memory"]:
        yield faults.invalid(f"{path}.resources", names, "must be cpu and memory: ganger balances no others")
    for index, resource in enumerate(args.resources or ()):
        if (resource.weight or 1) != 1:
            yield faults.invalid(f"{path}.resources[{index}].weight", resource.weight, "must be 1")


READERS: dict[str, tuple[type[Args], Callable[[Any], Fields], Callable[[Any, str], Iterator[FieldError]]]] = {
    "NodeResourcesFit": (NodeResourcesFitArgs, fit, _fit_faults),
    "InterPodAffinity": (InterPodAffinityArgs, affinity, affinity_faults),
    "PodTopologySpread": (PodTopologySpreadArgs, spread, _spread_faults),
    "NodeAffinity": (NodeAffinityArgs, _nothing, _added_affinity_faults),
    "NodeResourcesBalancedAllocation": (NodeResourcesBalancedAllocationArgs, _nothing, _balance_faults),
}
"""By plugin: its struct, what that says of a profile, and what is wrong with it."""
