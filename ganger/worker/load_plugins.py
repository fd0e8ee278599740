"""Filters and scores of other packages, found by their entry points.

A package names them in the table `[project.entry-points."ganger.plugins"]` of its pyproject.toml, each as
`NAME = "module:Class"`.
"""

from functools import cache
from typing import Any, Final
lazy from importlib.metadata import entry_points

from ganger.domain.errors import PluginError
lazy from ganger.domain.nodes.plugins.installed import Plugin, loaded_plugins
lazy from ganger.domain.nodes.plugins.plugin import NodeFilter
lazy from ganger.domain.nodes.plugins.score_plugin import NodeScore

ENTRY_POINT_GROUP: Final = "ganger.plugins"


def load_installed_plugin(name: str) -> Plugin | None:
    """Load a third-party plugin by its entry point name; None if no installed package has it.

    Raises PluginError if it cannot be loaded or is no plugin, or if two packages have one of the name.
    """
    found = {entry.value: entry for entry in entry_points(group=ENTRY_POINT_GROUP, name=name)}
    if not found:
        return None
    if len(found) > 1:
        raise PluginError(f"plugin {name} is in two packages: {' and '.join(sorted(found))}")
    ((value, entry),) = found.items()
    try:
        return _instantiate_plugin(entry.load(), name)
    except Exception as error:
        raise PluginError(f"plugin {name} cannot be loaded from {value}: {_describe_error(error)}") from error


def modules_of_plugins() -> dict[str, str]:
    """Return the module of each plugin that this process can use, by the plugin's name. It loads none."""
    return _modules_of_entry_points() | {each.name: type(each).__module__ for each in loaded_plugins()}


@cache
def _modules_of_entry_points() -> dict[str, str]:
    return {entry.name: entry.module for entry in entry_points(group=ENTRY_POINT_GROUP)}


def _instantiate_plugin(plugin: Any, name: str) -> Plugin:
    """Instantiate a plugin class. Raises TypeError unless it is a valid filter or score with this name."""
    if not (isinstance(plugin, type) and issubclass(plugin, NodeFilter | NodeScore)):
        raise TypeError("it must be a subclass of NodeFilter or NodeScore")
    for field in ("name", "reason") if issubclass(plugin, NodeFilter) else ("name",):
        if not isinstance(getattr(plugin, field, None), str):
            raise TypeError(f"its {field} must be a string")
    if plugin.name != name:
        raise TypeError(f"its name is {plugin.name}, and must be that of the entry point")
    return plugin()


def _describe_error(error: Exception) -> str:
    return str(error) if type(error) is TypeError else f"{type(error).__name__}: {error}"
