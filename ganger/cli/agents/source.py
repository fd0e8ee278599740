"""The one source of an MCP server, and how old its facts are."""

import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import NamedTuple

from ganger.cli.agents.results import SourceAge
from ganger.cli.settings import Settings
from ganger.cli.source.backends import Questions
from ganger.cli.source.cached_source import CachedSource
from ganger.cli.source.local_questions import LocalQuestions
from ganger.domain.kube.times import SECOND, rfc3339
from ganger.domain.workloads.read_scope import is_snapshot_without_history
from ganger.worker.clocks import wall_us


class ToolCallContext(NamedTuple):
    """The backend that answers one tool call, the age of its data, and the `notes` so far."""

    questions: Questions
    age: SourceAge | None
    notes: list[str]

    @property
    def has_no_history(self) -> bool:
        """Whether the source is known to be a list, which has no past."""
        return isinstance(self.questions, LocalQuestions) and is_snapshot_without_history(
            self.questions.cluster.state
        )


class ServedSource(CachedSource):
    """The cluster data of an MCP server. A live cluster is listed on demand, other sources at once."""

    def __init__(
        self, settings: Settings, server: str | None, steady_s: Callable[[], float] = time.monotonic
    ) -> None:
        super().__init__(settings, server, steady_s)
        if not self.is_running:
            self.open()

    @contextmanager
    def open_for_tool_call(self) -> Iterator[ToolCallContext]:
        with self.locked_backend() as (questions, notes):
            yield ToolCallContext(questions, self._data_freshness(questions), notes)

    def _data_freshness(self, questions: Questions) -> SourceAge | None:
        """Return the time and age of the data (a record: its last heartbeat); None for a server."""
        if not isinstance(questions, LocalQuestions):
            return None
        log, at = questions.cluster.log, questions.cluster.clock.now()
        if self.is_store:
            at = log.last_recorder_commit_time() or at
        if self.is_running:  # its clock need not agree with ours
            return SourceAge(as_of=rfc3339(at), age_seconds=int(self.age_s))
        return SourceAge(as_of=rfc3339(at), age_seconds=max(wall_us() - at, 0) // SECOND)
