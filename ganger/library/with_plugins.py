"""The names of `ganger` that build or change a State. Once one is used, the installed plugins are found."""

from ganger.domain.nodes.plugins.installed import set_plugin_loader
from ganger.worker.load_plugins import load_installed_plugin
lazy from ganger.domain.cycle import decide
lazy from ganger.domain.reducer import apply, fold
lazy from ganger.domain.state.snapshots.codec import decode_state
lazy from ganger.domain.state.state import State
lazy from ganger.library.opening import (
    open,  # noqa: A004 - as in `gzip.open`
    read_events,
)

__all__ = ["State", "apply", "decide", "decode_state", "fold", "open", "read_events"]

set_plugin_loader(load_installed_plugin)
