"""Resolves and validates the plugins of a profile: enabled or not, their weights and arguments.

Enabled goes before disabled, and an extension point before `multiPoint`, as in kube-scheduler 1.37. The
order of plugins is always that of the default profile.
"""

from collections.abc import Callable, Iterator, Sequence
from typing import Any, NamedTuple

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
from ganger.domain.nodes.plugins.registry import CLAIM_PLUGINS, FILTER_NAMES, SCORES
from ganger.domain.nodes.plugins.score_plugin import NodeScore
from ganger.interpreting.admission import faults
from ganger.interpreting.admission.api_types.kube_scheduler import (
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
from ganger.interpreting.admission.api_types.structs import fields_of

_ALL = "*"
_MULTI_POINT = "multiPoint"
_PLACEMENT_SCORE = "placementScore"
_RESOURCES_FIT = "NodeResourcesFit"
_PODS_COUNT = "PodGroupPodsCount"

_FILTER_POINTS = ("preFilter", "filter")
_SCORE_POINTS = ("preScore", "score")
_SWITCHABLE = dict.fromkeys(FILTER_NAMES, _FILTER_POINTS) | {
    score.name: (*_FILTER_POINTS, *_SCORE_POINTS) if score.name in FILTER_NAMES else _SCORE_POINTS
    for score in SCORES
}
"""The plugins that can be switched, with the points that they extend."""

_ALWAYS_ENABLED = {
    "SchedulingGates": ("preEnqueue",),
    "PrioritySort": ("queueSort",),
    "GangScheduling": ("preEnqueue", "placementFeasible"),
    "TopologyPlacementGenerator": ("placementGenerate",),
    _PODS_COUNT: (_PLACEMENT_SCORE,),
    "DefaultPreemption": ("postFilter", "podGroupPostFilter"),
    "DefaultBinder": ("bind",),
}
"""The plugins that cannot be disabled, with their extension points."""

CLAIM_PLUGIN_NAMES = tuple(plugin.name for plugin in CLAIM_PLUGINS)
"""Plugins that also extend `reserve`, `preBind` and the like. They are on there if their filter is."""

_KNOWN = frozenset((*_SWITCHABLE, *_ALWAYS_ENABLED))
_UNKNOWN_PLUGIN = "is no plugin of kube-scheduler 1.37's default profile, and no installed package has it"

_UNSUPPORTED = "ganger does not support it"
_ACTIONS = ("DoNotSchedule", "ScheduleAnyway")
_DEFAULTING = ("System", "List")


class _PluginState(NamedTuple):
    """Whether a plugin is on at an extension point, its weight, and which config section set that."""

    on: bool
    weight: int | None
    said_by: str | None

    @property
    def is_explicitly_enabled(self) -> bool:
        return self.on and self.said_by is not None


class PluginSelection(NamedTuple):
    """A profile's disabled filters, its score weights, and the third-party plugins that it adds."""

    added_filters: tuple[str, ...]
    added_scores: tuple[AddedScore, ...]
    disabled_filters: tuple[str, ...]
    weights: dict[str, int]


def resolve_filters_and_scores(plugins: Plugins) -> PluginSelection:
    """Resolve the filters and score weights of a profile. The result is undefined for invalid `plugins`."""
    defaults = Weights()
    weights = {}
    for score in SCORES:
        state = _plugin_state_at_point(plugins, "score", score.name)
        default = getattr(defaults, score.weight) if state.said_by is None else state.weight or 1
        weights[score.weight] = default if state.on else 0
    named = {
        plugin.name or ""
        for given in _plugin_sets_by_point(plugins).values()
        for plugin in given.enabled or ()
    }
    others = sorted(named - _KNOWN)
    scores = [
        (name, _plugin_state_at_point(plugins, "score", name))
        for name in others
        if "score" in _extension_points(name)
    ]
    return PluginSelection(
        added_filters=tuple(
            name
            for name in others
            if "filter" in _extension_points(name)
            and _plugin_state_at_point(plugins, "filter", name).is_explicitly_enabled
        ),
        added_scores=tuple(
            AddedScore(name, state.weight or 1) for name, state in scores if state.is_explicitly_enabled
        ),
        disabled_filters=tuple(
            name for name in FILTER_NAMES if not _plugin_state_at_point(plugins, "filter", name).on
        ),
        weights=weights,
    )


def _extension_points(name: str) -> tuple[str, ...]:
    """Return the extension points of a third-party plugin, or of a built-in that can be disabled."""
    if name == _RESOURCES_FIT:
        return (*_SWITCHABLE[name], _PLACEMENT_SCORE)
    if name in _KNOWN:
        return _SWITCHABLE.get(name, ())
    try:
        plugin = installed(name)
    except PluginError:
        return ()
    kinds = (("filter", NodeFilter), ("score", NodeScore))
    return tuple(point for point, kind in kinds if isinstance(plugin, kind))


def find_plugin_name_problem(name: str) -> str | None:
    """Return a message if the plugin `name` does not exist or cannot be used; else None."""
    try:
        return None if name in _KNOWN or installed(name) is not None else _UNKNOWN_PLUGIN
    except PluginError as error:
        return f"cannot be used: {error}"


def plugin_faults(plugins: Plugins, path: str) -> Iterator[FieldError]:
    """Yield an error for each unsupported or contradictory setting in `plugins` at `path`."""
    for point, given in _plugin_sets_by_point(plugins).items():
        yield from _plugin_set_faults(given, point, f"{path}.{point}")
    yield from _placement_weight_faults(plugins, f"{path}.{_PLACEMENT_SCORE}")
    for name, points in _ALWAYS_ENABLED.items():
        off = [state for point in points if not (state := _plugin_state_at_point(plugins, point, name)).on]
        if off:
            yield faults.forbidden(
                f"{path}.{off[0].said_by}.disabled", f"{name} cannot be disabled: ganger always runs it"
            )
    for name, points in _SWITCHABLE.items():
        for before, point in (_FILTER_POINTS, _SCORE_POINTS):
            if before in points and _is_only_pre_point_disabled(plugins, point, before, name):
                yield faults.forbidden(
                    f"{path}.{before}.disabled",
                    f"{name} cannot be disabled here alone: disable it at {point}, too",
                )


def _placement_weight_faults(plugins: Plugins, path: str) -> Iterator[FieldError]:
    """Refuse a separate weight of NodeResourcesFit for placements: a Profile has one weight for a plugin."""
    for_nodes = _resources_fit_weight(plugins, "score")
    for index, plugin in enumerate((plugins.placement_score or PluginSet()).enabled or ()):
        weight = plugin.weight or 1
        if plugin.name == _RESOURCES_FIT and weight > 0 and weight != for_nodes:
            rule = (
                f"ganger does not support different weights of {_RESOURCES_FIT} for placements and for nodes "
                f"({for_nodes}): set one weight at {_MULTI_POINT}"
            )
            yield faults.invalid(f"{path}.enabled[{index}].weight", weight, rule)


def placement_weight_notes(plugins: Plugins) -> Iterator[str]:
    """Yield a note if kube-scheduler would give NodeResourcesFit another weight for placements than ganger.

    kube-scheduler takes that weight from `placementScore` or `multiPoint`, never from `score`.
    Source: framework/runtime, getValidScoreWeights.
    """
    applied = _resources_fit_weight(plugins, "score")
    configured = _resources_fit_weight(plugins, _PLACEMENT_SCORE)
    if applied != configured:
        yield (
            f"ganger uses the weight of {_RESOURCES_FIT} for nodes ({applied}) also to choose a group's "
            f"topology domain; kube-scheduler would use {configured}"
        )


def _resources_fit_weight(plugins: Plugins, point: str) -> int:
    state = _plugin_state_at_point(plugins, point, _RESOURCES_FIT)
    return (state.weight or 1) if state.on else 0


def _is_only_pre_point_disabled(plugins: Plugins, point: str, before: str, name: str) -> bool:
    """Return whether a plugin is enabled at filter or score, but disabled at its preFilter or preScore."""
    prepared = _plugin_state_at_point(plugins, before, name)
    return not prepared.on and prepared.said_by == before and _plugin_state_at_point(plugins, point, name).on


def _plugin_set_faults(plugin_set: PluginSet, point: str, path: str) -> Iterator[FieldError]:
    seen = set()
    for index, plugin in enumerate(plugin_set.enabled or ()):
        where = f"{path}.enabled[{index}]"
        yield from _enabled_plugin_faults(plugin, point, where)
        if plugin.name in seen:
            yield faults.duplicate(f"{where}.name", plugin.name)
        seen.add(plugin.name)
    for index, plugin in enumerate(plugin_set.disabled or ()):
        if plugin.name != _ALL and (rule := find_plugin_name_problem(plugin.name or "")) is not None:
            yield faults.invalid(f"{path}.disabled[{index}].name", plugin.name or "", rule)


def _enabled_plugin_faults(plugin: Plugin, point: str, path: str) -> Iterator[FieldError]:
    name, weight = plugin.name or "", plugin.weight or 0
    if (rule := find_plugin_name_problem(name)) is not None:
        yield faults.invalid(f"{path}.name", name, rule)
    elif name not in (*_ALWAYS_ENABLED, *CLAIM_PLUGIN_NAMES) and point not in (
        _MULTI_POINT,
        *_extension_points(name),
    ):
        yield faults.invalid(f"{path}.name", name, f"does not extend {point}")
    if weight < 0:
        yield faults.invalid(f"{path}.weight", weight, "must be at least 1")
    elif name == _PODS_COUNT and weight > 1:
        rule = f"must be 1: ganger does not support other weights of {_PODS_COUNT}"
        yield faults.invalid(f"{path}.weight", weight, rule)


def _plugin_state_at_point(plugins: Plugins, point: str, name: str) -> _PluginState:
    sets = _plugin_sets_by_point(plugins)
    for where in (point, _MULTI_POINT):
        plugin_set = sets.get(where)
        if plugin_set is None:
            continue
        for plugin in plugin_set.enabled or ():
            if plugin.name == name:
                return _PluginState(on=True, weight=plugin.weight, said_by=where)
        if any(plugin.name in (name, _ALL) for plugin in plugin_set.disabled or ()):
            return _PluginState(on=False, weight=None, said_by=where)
    return _PluginState(on=True, weight=None, said_by=None)


def _plugin_sets_by_point(plugins: Plugins) -> dict[str, PluginSet]:
    sets = {field.alias: getattr(plugins, field.name) for field in fields_of(type(plugins)).values()}
    return {point: given for point, given in sets.items() if given is not None}


# The arguments of plugins: parsing and validation.
#
# Source: kube-scheduler 1.37, pkg/scheduler/apis/config, defaults and validation.


Fields = dict[str, Any]
"""Values for fields of Profile."""


def parse_resources_fit_args(args: NodeResourcesFitArgs) -> Fields:
    """Return the Profile fields that the arguments of NodeResourcesFit set."""
    strategy = args.scoring_strategy or ScoringStrategy(type=LEAST_ALLOCATED)
    ratio = strategy.requested_to_capacity_ratio
    return {
        "strategy": strategy.type,
        "resources": _parse_scored_resources(strategy.resources) or CPU_AND_MEMORY,
        "curve": tuple(
            CurvePoint(utilization=point.utilization or 0, score=point.score or 0)
            for point in (ratio and ratio.shape) or ()
        ),
    }


def _fit_args_faults(args: NodeResourcesFitArgs, path: str) -> Iterator[FieldError]:
    if args.ignored_resources:
        yield faults.forbidden(f"{path}.ignoredResources", _UNSUPPORTED)
    if args.ignored_resource_groups:
        yield faults.forbidden(f"{path}.ignoredResourceGroups", _UNSUPPORTED)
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
            yield from _utilization_shape_faults(ratio.shape or (), f"{path}.shape")
    elif ratio is not None:
        yield faults.forbidden(path, "must be nil when type is not RequestedToCapacityRatio")


def _utilization_shape_faults(shape: Sequence[UtilizationShapePoint], path: str) -> Iterator[FieldError]:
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


def _parse_scored_resources(resources: Sequence[ResourceSpec] | None) -> tuple[ScoredResource, ...]:
    return tuple(ScoredResource(resource.name or "", resource.weight or 1) for resource in resources or ())


def parse_pod_affinity_args(args: InterPodAffinityArgs) -> Fields:
    weight = args.hard_pod_affinity_weight
    return {"hard_pod_affinity_weight": 1 if weight is None else weight}


def affinity_args_faults(args: InterPodAffinityArgs, path: str) -> Iterator[FieldError]:
    if not 0 <= (args.hard_pod_affinity_weight or 0) <= 100:
        rule = "not in valid range [0, 100]"
        yield faults.invalid(f"{path}.hardPodAffinityWeight", args.hard_pod_affinity_weight, rule)
    if args.ignore_preferred_terms_of_existing_pods:
        yield faults.forbidden(f"{path}.ignorePreferredTermsOfExistingPods", _UNSUPPORTED)


def parse_spread_args(args: PodTopologySpreadArgs) -> Fields:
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


def _spread_args_faults(args: PodTopologySpreadArgs, path: str) -> Iterator[FieldError]:
    kind, constraints = args.defaulting_type or "System", args.default_constraints or []
    if kind not in _DEFAULTING:
        yield faults.not_supported(f"{path}.defaultingType", kind, _DEFAULTING)
    elif kind == "System" and constraints:
        rule = "must be List when .defaultConstraints are not empty"
        yield faults.invalid(f"{path}.defaultingType", kind, rule)
    seen = set()
    for index, constraint in enumerate(constraints):
        where = f"{path}.defaultConstraints[{index}]"
        yield from _default_constraint_faults(constraint, where)
        pair = (constraint.topology_key, constraint.when_unsatisfiable)
        if pair in seen:
            yield faults.duplicate(where, f"{{{pair[0]}, {pair[1]}}}")
        seen.add(pair)


def _default_constraint_faults(constraint: TopologySpreadConstraint, path: str) -> Iterator[FieldError]:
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
            yield faults.forbidden(f"{path}.{field}", _UNSUPPORTED)


def _ignore_plugin_args(_: Args) -> Fields:
    return {}


def _added_affinity_faults(args: NodeAffinityArgs, path: str) -> Iterator[FieldError]:
    if args.added_affinity:
        yield faults.forbidden(f"{path}.addedAffinity", _UNSUPPORTED)


def _balance_args_faults(args: NodeResourcesBalancedAllocationArgs, path: str) -> Iterator[FieldError]:
    names = sorted(resource.name or "" for resource in args.resources or ())
    if names and names != ["cpu", "memory"]:
        yield faults.invalid(f"{path}.resources", names, "must be cpu and memory: ganger balances no others")
    for index, resource in enumerate(args.resources or ()):
        if (resource.weight or 1) != 1:
            yield faults.invalid(f"{path}.resources[{index}].weight", resource.weight, "must be 1")


PLUGIN_ARGS_READERS: dict[
    str, tuple[type[Args], Callable[[Any], Fields], Callable[[Any, str], Iterator[FieldError]]]
] = {
    "NodeResourcesFit": (NodeResourcesFitArgs, parse_resources_fit_args, _fit_args_faults),
    "InterPodAffinity": (InterPodAffinityArgs, parse_pod_affinity_args, affinity_args_faults),
    "PodTopologySpread": (PodTopologySpreadArgs, parse_spread_args, _spread_args_faults),
    "NodeAffinity": (NodeAffinityArgs, _ignore_plugin_args, _added_affinity_faults),
    "NodeResourcesBalancedAllocation": (
        NodeResourcesBalancedAllocationArgs,
        _ignore_plugin_args,
        _balance_args_faults,
    ),
}
"""For each plugin: the struct of its arguments, their parser, and their validator."""
