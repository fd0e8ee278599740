"""The one source of an MCP server, and how old its facts are."""

import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import NamedTuple

from ganger.cli.agents.results import SourceAge
from ganger.cli.settings import Settings
from ganger.cli.source.choose import Questions
from ganger.cli.source.kept_open import KeptSource
from ganger.cli.source.local_questions import LocalQuestions
from ganger.domain.kube.times import SECOND, rfc3339
from ganger.domain.workloads.read_scope import is_single_moment
from ganger.worker.clocks import wall_us


class OpenQuestion(NamedTuple):
    """What answers a question, how old its facts are, and the `notes` so far."""

    questions: Questions
    age: SourceAge | None
    notes: list[str]

    @property
    def is_one_moment(self) -> bool:
        """Whether the source is known to be a list, which has no past."""
        return isinstance(self.questions, LocalQuestions) and is_single_moment(self.questions.cluster.state)


class ServedSource(KeptSource):
    """A running cluster is listed when it is asked about. The other sources are opened at once."""

    def __init__(
        self, settings: Settings, server: str | None, steady_s: Callable[[], float] = time.monotonic
    ) -> None:
        super().__init__(settings, server, steady_s)
        if not self.is_running:
            self.open()

    @contextmanager
    def asked(self) -> Iterator[OpenQuestion]:
        """The context of one question."""
        with self.question() as (questions, notes):
            yield OpenQuestion(questions, self._age(questions), notes)

    def _age(self, questions: Questions) -> SourceAge | None:
        """A record ends with the last heartbeat of its recorder. A server does not tell when that was."""
        if not isinstance(questions, LocalQuestions):
            return None
        log, at = questions.cluster.log, questions.cluster.clock.now()
        if self.is_store:
            at = log.recorded_until() or at
        if self.is_running:  # its clock need not agree with ours
            return SourceAge(as_of=rfc3339(at), age_seconds=int(self.age_s))
        return SourceAge(as_of=rfc3339(at), age_seconds=max(wall_us() - at, 0) // SECOND)
