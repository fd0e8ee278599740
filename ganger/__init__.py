"""Tells you why a gang of Kubernetes Pods did not start, and what would start it.

    with ganger.open("incident.jsonl.zst") as cluster:
        print(cluster.why("job/train", namespace="lab", at=15).verdict)

`fold` is the reducer, and `decide` the scheduler. `ganger.testing.MemoryCluster` runs both in memory, and
`create_app` returns the HTTP API.

Each name is imported when it is first used, since every `ganger` command imports this module.
To read the code, start with `domain/`. docs/architecture.md leads to each part.
"""

TYPE_CHECKING = False
if TYPE_CHECKING:
    __version__: str

    from ganger.asgi import create_app as create_app
    from ganger.audit.all_periods.items import PeriodPage as PeriodPage
    from ganger.audit.rejection_items import RejectionCounts as RejectionCounts
    from ganger.audit.rejection_items import RejectionPage as RejectionPage
    from ganger.audit.story.items import StoryPage as StoryPage
    from ganger.changes.items import Changes as Changes
    from ganger.domain.cycle import decide as decide
    from ganger.domain.errors import GangerError as GangerError
    from ganger.domain.events import Event as Event
    from ganger.domain.reducer import apply as apply
    from ganger.domain.reducer import fold as fold
    from ganger.domain.state.snapshots.codec import decode_state as decode_state
    from ganger.domain.state.snapshots.codec import encode_state as encode_state
    from ganger.domain.state.state import State as State
    from ganger.history.log_pages import LogPage as LogPage
    from ganger.interpreting.describing.effects import GroupQuorum as GroupQuorum
    from ganger.interpreting.describing.queue_listing import QueuedEntity as QueuedEntity
    from ganger.library.opened_cluster import OpenedCluster as OpenedCluster
    from ganger.library.opening import open as open  # noqa: A004 - as in `gzip.open`
    from ganger.library.opening import read_events as read_events
    from ganger.library.state_views import NodeUsage as NodeUsage
    from ganger.library.state_views import nodes_of as nodes_of
    from ganger.library.state_views import queue_of as queue_of
    from ganger.library.state_views import quorum_of as quorum_of
    from ganger.replay.result import ReplayResult as ReplayResult
    from ganger.replay.steps import Step as Step
    from ganger.report.totals import Report as Report
    from ganger.reproduce.reproduce import Reproduction as Reproduction
    from ganger.whatif.answer import WhatIf as WhatIf
    from ganger.whatif.configured_replay import ConfiguredReplay as ConfiguredReplay
    from ganger.why.answer.explanation import Explanation as Explanation

_MODULES = {
    "Changes": "ganger.changes.items",
    "ConfiguredReplay": "ganger.whatif.configured_replay",
    "Event": "ganger.domain.events",
    "Explanation": "ganger.why.answer.explanation",
    "GangerError": "ganger.domain.errors",
    "GroupQuorum": "ganger.interpreting.describing.effects",
    "LogPage": "ganger.history.log_pages",
    "NodeUsage": "ganger.library.state_views",
    "OpenedCluster": "ganger.library.opened_cluster",
    "PeriodPage": "ganger.audit.all_periods.items",
    "QueuedEntity": "ganger.interpreting.describing.queue_listing",
    "RejectionCounts": "ganger.audit.rejection_items",
    "RejectionPage": "ganger.audit.rejection_items",
    "ReplayResult": "ganger.replay.result",
    "Report": "ganger.report.totals",
    "Reproduction": "ganger.reproduce.reproduce",
    "State": "ganger.domain.state.state",
    "Step": "ganger.replay.steps",
    "StoryPage": "ganger.audit.story.items",
    "WhatIf": "ganger.whatif.answer",
    "apply": "ganger.domain.reducer",
    "create_app": "ganger.asgi",
    "decide": "ganger.domain.cycle",
    "decode_state": "ganger.domain.state.snapshots.codec",
    "encode_state": "ganger.domain.state.snapshots.codec",
    "fold": "ganger.domain.reducer",
    "nodes_of": "ganger.library.state_views",
    "open": "ganger.library.opening",
    "queue_of": "ganger.library.state_views",
    "quorum_of": "ganger.library.state_views",
    "read_events": "ganger.library.opening",
}

_PUBLIC_SUBMODULES = ("asgi", "models", "testing")

if not TYPE_CHECKING:  # else a type checker would accept any name
    __all__ = [name for name in _MODULES if name != "open"]  # a star must not hide Python's own

    def __getattr__(name: str) -> object:
        from importlib import import_module

        if name in _MODULES:
            from ganger.domain.nodes.plugins.installed import set_plugin_loader
            from ganger.worker.load_plugins import load_installed_plugin

            set_plugin_loader(load_installed_plugin)  # so that every name finds the same plugins
            return getattr(import_module(_MODULES[name]), name)
        if name in _PUBLIC_SUBMODULES:
            return import_module(f"ganger.{name}")
        if name == "__version__":
            return import_module("ganger.domain.scheduler_version").VERSION
        start = "ganger.open(PATH) opens a log or a store, and ganger.open(context=NAME) a running cluster"
        raise AttributeError(f"module 'ganger' has no attribute {name!r}: {start}")

    def __dir__() -> list[str]:
        return sorted({*globals(), *_MODULES, "__version__"})
