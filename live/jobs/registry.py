"""The kinds of job that have a reader. Any other is known by owner references and Events alone."""

from typing import Final

from ganger.live.jobs.reader import JobReader

READERS: Final[tuple[JobReader, ...]] = ()
