"""Tells you why a gang of Kubernetes Pods did not start, and what would start it.

    with ganger.open("incident.jsonl.zst") as cluster:
        print(cluster.why("job/train", namespace="lab", at=15).verdict)

`fold` is the reducer, and `decide` the scheduler. `ganger.testing.MemoryCluster` runs both in memory, and
`create_app` returns the HTTP API.

Each name is imported when it is first used, since every `ganger` command imports this module.
To read the code, start with `domain/`. docs/architecture.md leads to each part.
"""

lazy from importlib import import_module as _import_module

lazy from ganger.asgi import create_app as create_app
lazy from ganger.audit.all_periods.items import PeriodPage as PeriodPage
lazy from ganger.audit.rejection_items import RejectionCounts as RejectionCounts
lazy from ganger.audit.rejection_items import RejectionPage as RejectionPage
lazy from ganger.audit.story.items import StoryPage as StoryPage
lazy from ganger.changes.items import Changes as Changes
lazy from ganger.domain.errors import GangerError as GangerError
lazy from ganger.domain.events import Event as Event
lazy from ganger.domain.scheduler_version import VERSION as __version__  # noqa: N811, F401
lazy from ganger.domain.state.snapshots.codec import encode_state as encode_state
lazy from ganger.history.log_pages import LogPage as LogPage
lazy from ganger.interpreting.describing.effects import GroupQuorum as GroupQuorum
lazy from ganger.interpreting.describing.queue_listing import QueuedEntity as QueuedEntity
lazy from ganger.library.opened_cluster import OpenedCluster as OpenedCluster
lazy from ganger.library.state_views import NodeUsage as NodeUsage
lazy from ganger.library.state_views import nodes_of as nodes_of
lazy from ganger.library.state_views import queue_of as queue_of
lazy from ganger.library.state_views import quorum_of as quorum_of
lazy from ganger.library.with_plugins import State as State
lazy from ganger.library.with_plugins import apply as apply
lazy from ganger.library.with_plugins import decide as decide
lazy from ganger.library.with_plugins import decode_state as decode_state
lazy from ganger.library.with_plugins import fold as fold
lazy from ganger.library.with_plugins import open as open  # noqa: A004 - as in `gzip.open`
lazy from ganger.library.with_plugins import read_events as read_events
lazy from ganger.replay.result import ReplayResult as ReplayResult
lazy from ganger.replay.steps import Step as Step
lazy from ganger.report.totals import Report as Report
lazy from ganger.reproduce.reproduce import Reproduction as Reproduction
lazy from ganger.whatif.answer import WhatIf as WhatIf
lazy from ganger.whatif.configured_replay import ConfiguredReplay as ConfiguredReplay
lazy from ganger.why.answer.explanation import Explanation as Explanation

TYPE_CHECKING = False  # `typing` would be one more import
if not TYPE_CHECKING:  # else a type checker would accept any name
    # A star must not hide Python's own `open`. Under pytest, this module also has names that begin with `@`.
    __all__ = [name for name in dir() if name[0].isalpha() and name not in ("open", "TYPE_CHECKING")]

    def __getattr__(name: str) -> object:
        if name in ("asgi", "models", "testing"):
            return _import_module(f"ganger.{name}")
        start = "ganger.open(PATH) opens a log or a store, and ganger.open(context=NAME) a running cluster"
        raise AttributeError(f"module 'ganger' has no attribute {name!r}: {start}")
