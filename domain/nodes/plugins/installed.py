"""Filters and scores of other packages, which a configuration adds to those of `registry`.

Nothing is loaded here. The caller sets with `set_plugin_loader` how a plugin is loaded, once a
configuration, a decision or an explanation needs it. So this module must stay quick to import.
"""

from collections.abc import Callable, Iterator
from contextlib import contextmanager

from ganger.domain.errors import GangerError, PluginError
lazy from ganger.domain.nodes.plugins.plugin import NodeFilter
lazy from ganger.domain.nodes.plugins.score_plugin import NodeScore

type Plugin = NodeFilter | NodeScore
type Loader = Callable[[str], Plugin | None]
"""Loads the plugin of a name; None if no package has it. Raises PluginError if it cannot be used."""

_INSTALLED: dict[str, Plugin] = {}
_LOADERS: list[Loader] = []


def set_plugin_loader(loader: Loader) -> None:
    """Use `loader` from now on for plugins that are not installed yet."""
    _LOADERS[:] = [loader]


def install(plugin: Plugin) -> None:
    """Register a third-party plugin under its name, replacing any earlier one of that name."""
    _INSTALLED[plugin.name] = plugin


def installed(name: str) -> Plugin | None:
    """Return the named third-party plugin, or None. Raises PluginError if it fails to load."""
    if name not in _INSTALLED:
        for loader in _LOADERS:
            if (found := loader(name)) is not None:
                install(found)
    return _INSTALLED.get(name)


def loaded_plugins() -> list[Plugin]:
    return list(_INSTALLED.values())


def require_plugin(name: str) -> Plugin:
    """Return the named third-party plugin. Raises PluginError if it is missing or fails to load."""
    plugin = installed(name)
    if plugin is None:
        raise PluginError(
            f"the configuration enables plugin {name}, which is not installed here: install the Python"
            f" package that has it as an entry point of the group ganger.plugins, or disable the plugin"
        )
    return plugin


@contextmanager
def wrap_plugin_errors(plugin: str) -> Iterator[None]:
    """Raise an exception from the code of `plugin` as a PluginError that names the plugin."""
    try:
        yield
    except GangerError:
        raise
    except Exception as error:
        raise PluginError(f"plugin {plugin} failed: {type(error).__name__}: {error}") from error
