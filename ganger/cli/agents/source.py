"""The one source of an MCP server, and how old its facts are."""

import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from typing import NamedTuple

from ganger.cli.agents.results import SourceAge
from ganger.cli.source.backends import Questions, open_question_backend
from ganger.domain.kube.times import SECOND, rfc3339
from ganger.history.times.present import clock_time
from ganger.interpreting.workloads.read_scope import is_snapshot_without_history
from ganger.questions.local_questions import LocalQuestions
from ganger.questions.settings import Settings
from ganger.questions.source import CachedSource
from ganger.worker.clocks import wall_us


class ToolCallContext(NamedTuple):
    """The context of one MCP tool call: the query backend, the age of its data, and notes for the result."""

    questions: Questions
    age: SourceAge | None
    notes: list[str]

    @property
    def has_no_history(self) -> bool:
        """Whether the data is known to be a single snapshot of the cluster, without history."""
        return isinstance(self.questions, LocalQuestions) and is_snapshot_without_history(
            self.questions.cluster.state
        )


class ServedSource(CachedSource[Questions]):
    """The MCP server's data source. A live cluster is read on demand, any other source at startup."""

    def __init__(
        self, settings: Settings, server: str | None, steady_s: Callable[[], float] = time.monotonic
    ) -> None:
        open_backend = partial(open_question_backend, server=server)
        super().__init__(settings, open_backend, is_remote=server is not None, steady_s=steady_s)
        if not self.is_running:
            self.open()

    @contextmanager
    def open_for_tool_call(self) -> Iterator[ToolCallContext]:
        with self.locked_backend() as (questions, notes):
            if self.is_store and isinstance(questions, LocalQuestions):
                questions.cluster.refresh()
            yield ToolCallContext(questions, self._data_freshness(questions), notes)

    def _data_freshness(self, questions: Questions) -> SourceAge | None:
        """Return the timestamp and age of the cluster data; None if it comes from a ganger server.

        For a recording, the timestamp is the recorder's last heartbeat.
        """
        if not isinstance(questions, LocalQuestions):
            return None
        log, at = questions.cluster.log, clock_time(questions.cluster)
        if self.is_store:
            at = log.last_recorder_commit_time() or at
        if self.is_running:  # its clock need not agree with ours
            return SourceAge(as_of=rfc3339(at), age_seconds=int(self.age_s))
        return SourceAge(as_of=rfc3339(at), age_seconds=max(wall_us() - at, 0) // SECOND)
