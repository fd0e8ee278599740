"""A check: one cause for which a job may not start.

A check returns findings as data, and cannot see those of other checks, so a new cause need not know the
others. No check decides whether waiting helps, and no code parses a finding's sentences. Later stages are
checked in advance, or a user would raise a quota, and only then learn that no node has capacity.

The log stores no finding. Otherwise a better check could not explain the past, and the wording would become a
stored format.
"""

from abc import ABC, abstractmethod
from collections.abc import Iterable
from typing import ClassVar

from ganger.interpreting.findings.finding import Finding
from ganger.interpreting.workloads.trimming.declaration import ReadKind
from ganger.why.case.case import Case


class Check(ABC):
    """A test for one cause that stops a job. It yields findings, and never sees those of other checks."""

    codes: ClassVar[tuple[str, ...]]
    """The codes of its findings, all of one stage.

    `make docs` copies their descriptions from the class's docstring to docs/reference/causes.md. With one
    code, that is the docstring up to "Source:". With several codes, each has an item "- `code`: text".
    A code that several checks share is described by only one of them.
    """

    reads: ClassVar[tuple[ReadKind, ...]] = ()
    """The kinds that the check needs. If a kind was not read, the answer says so; the check still runs."""

    is_last_resort: ClassVar[bool] = False
    """Whether the check runs only if no other check finds a blocking cause."""

    tells_equal_jobs_apart: ClassVar[bool] = False
    """Whether the check reads what differs between equal jobs, such as age. If not, they share a run."""

    only_waits: ClassVar[bool] = False
    """Whether all its findings have the status WAITS. Beside one that BLOCKS, none is then the headline."""

    def applies(self, case: Case) -> bool:
        """Return True if the check runs for this job; only then are its unread kinds reported."""
        return True

    @abstractmethod
    def run(self, case: Case) -> Iterable[Finding]:
        """Return the check's findings; none if the job does not have this cause."""
