"""A check: one cause for which a job may not start."""

from abc import ABC, abstractmethod
from collections.abc import Iterable
from typing import ClassVar

from ganger.domain.findings.finding import Finding
from ganger.live.read_kinds.declaration import ReadKind
from ganger.queries.why.case.case import Case


class Check(ABC):
    """Checks add findings. None sees or edits those of another."""

    codes: ClassVar[tuple[str, ...]]
    """The codes of its findings, all of one stage."""

    reads: ClassVar[tuple[ReadKind, ...]] = ()
    """The kinds without which its silence proves nothing. It runs without them, too."""

    is_last_resort: ClassVar[bool] = False
    """Whether it runs only if no other check finds what holds the job."""

    def applies(self, case: Case) -> bool:
        """Whether the job has this check ahead of it. If not, what it `reads` is not missed."""
        return True

    @abstractmethod
    def run(self, case: Case) -> Iterable[Finding]:
        """Its findings; none if it has nothing to say."""
