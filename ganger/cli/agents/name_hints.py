"""Suggests names to an agent that has asked about an unknown job or queue."""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from difflib import get_close_matches
from typing import Final

from ganger.cli.errors import FromServer
from ganger.cli.source.backends import Questions
from ganger.domain.errors import NotFound
from ganger.interpreting.findings.shown import JobCounts
from ganger.questions.errors import CannotDo
from ganger.questions.targets import NameQuery

_MAX_SUGGESTIONS: Final = 10


@contextmanager
def suggesting_waiting_jobs(questions: Questions, target: NameQuery, at: str | None) -> Iterator[None]:
    """Add a list of the waiting jobs to a NotFound in the block."""
    try:
        yield
    except (NotFound, FromServer) as error:
        if isinstance(error, FromServer) and error.reason != "NotFound":
            raise
        hints = waiting_jobs_hint(questions, "/".join(target.words), at)
        raise CannotDo(". ".join((str(error), *hints))) from error


def waiting_jobs_hint(questions: Questions, name: str, at: str | None) -> Iterator[str]:
    if waiting := [_full_job_name(job) for job in _list_unstarted_jobs(questions, at)]:
        yield f"Jobs that have not started: {format_closest_names(name, waiting)}"


def format_closest_names(name: str, names: Sequence[str]) -> str:
    more = f" and {len(names) - _MAX_SUGGESTIONS} more" if len(names) > _MAX_SUGGESTIONS else ""
    return ", ".join(get_close_matches(name, names, _MAX_SUGGESTIONS, cutoff=0)) + more


def _list_unstarted_jobs(questions: Questions, at: str | None) -> list[JobCounts]:
    """List the unstarted jobs; empty if listing is forbidden, as the user may still read a single job."""
    try:
        return [each.job for each in questions.overview(None, at=at).items]
    except FromServer as refusal:
        if refusal.reason != "Forbidden":
            raise
        return []


def _full_job_name(job: JobCounts) -> str:
    return f"{job.kind.lower()}/{job.namespace}/{job.name}"
