"""Which plugins of a profile are on, and with which weight.

Enabled goes before disabled, and an extension point before `multiPoint`, as in kube-scheduler 1.37. The
order of plugins is always that of the default profile.
"""

from collections.abc import Iterator
from typing import NamedTuple

from ganger.domain.admission import faults
from ganger.domain.admission.api_types.kube_scheduler import Plugin, Plugins, PluginSet
from ganger.domain.admission.api_types.structs import fields_of
from ganger.domain.errors import FieldError, PluginError
from ganger.domain.kube.profile import AddedScore, Weights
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
