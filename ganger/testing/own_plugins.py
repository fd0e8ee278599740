"""Passes to another process the plugins that a test has given to `install`."""

import sys
from collections.abc import Iterable
from pathlib import Path
from pkgutil import resolve_name
from typing import NamedTuple

from ganger.domain.events import SchedulerConfigured
from ganger.domain.nodes.plugins.installed import install, installed, set_plugin_loader
from ganger.replay.sources import ReplaySource
from ganger.testing.lines import events_of, initial_state_of
from ganger.worker.load_plugins import load_installed_plugin


class OwnPlugin(NamedTuple):
    """The class of a plugin as `module:Class`, and the `folder` from which its module is imported."""

    name: str
    folder: str

    @classmethod
    def of(cls, plugin: type) -> OwnPlugin:
        module = sys.modules.get(plugin.__module__)
        if not (file := getattr(module, "__file__", None)):
            return cls(f"{plugin.__module__}:{plugin.__qualname__}", "")
        path = Path(file).absolute()
        name = path.stem if plugin.__module__ == "__main__" else plugin.__module__
        folder = path.parents[name.count(".") + (path.stem == "__init__")]
        return cls(f"{name}:{plugin.__qualname__}", str(folder))

    @property
    def import_problem(self) -> str:
        """Return why no other process can import the plugin; empty if one can."""
        if self.folder and "<locals>" not in self.name:
            return ""
        return f"another process cannot import plugin {self.name}: define it at the top of a module"


def unpackaged_plugins_in_log(source: ReplaySource) -> list[OwnPlugin]:
    """Return the scheduler plugins that the log enables and that come from a test, not from a package."""
    configurations = (initial_state_of(source).config, *(event.payload for event in events_of(source)))
    enabled = (each.added_plugins for each in configurations if isinstance(each, SchedulerConfigured))
    names = sorted(set[str]().union(*enabled))
    found = (installed(name) for name in names if load_installed_plugin(name) is None)
    return [OwnPlugin.of(type(each)) for each in found if each is not None]


def install_plugins(plugins: Iterable[OwnPlugin]) -> None:
    """Make `plugins` and those of installed packages available in this process."""
    set_plugin_loader(load_installed_plugin)
    for name, folder in plugins:
        if folder and folder not in sys.path:
            sys.path.append(folder)
        install(resolve_name(name)())
