"""Completes the name of a job from the jobs that have not started, and suggests similar names."""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from difflib import get_close_matches
from typing import Final

from ganger.cli.errors import FromServer
from ganger.cli.source.backends import Questions
from ganger.domain.errors import NotFound
from ganger.domain.findings.shown import JobCounts
from ganger.domain.kube.kinds import find_kind
from ganger.domain.workloads.jobs.owners import normalize_kind
from ganger.history.lookup.made_by import is_workload_kind
from ganger.questions.errors import CannotDo
from ganger.questions.local_questions import LocalQuestions
from ganger.questions.notes import print_note
from ganger.questions.targets import NameQuery, split_name

_MAX_SUGGESTIONS: Final = 10


@contextmanager
def resolve_job_name(questions: Questions, target: NameQuery, at: str | None) -> Iterator[NameQuery]:
    """Yield the query with its job name completed. A NotFound in the block gets a list of waiting jobs."""
    try:
        yield _complete_job_name(questions, target, at)
    except (NotFound, FromServer) as error:
        if isinstance(error, FromServer) and error.reason != "NotFound":
            raise
        hints = waiting_jobs_hint(questions, "/".join(target.words), at)
        raise CannotDo(". ".join((str(error), *hints))) from error


def waiting_jobs_hint(questions: Questions, name: str, at: str | None) -> Iterator[str]:
    if waiting := [_full_job_name(job) for job in _list_unstarted_jobs(questions, None, at)]:
        yield f"Jobs that have not started: {format_closest_names(name, waiting)}"


def format_closest_names(name: str, names: Sequence[str]) -> str:
    more = f" and {len(names) - _MAX_SUGGESTIONS} more" if len(names) > _MAX_SUGGESTIONS else ""
    return ", ".join(get_close_matches(name, names, _MAX_SUGGESTIONS, cutoff=0)) + more


def _complete_job_name(questions: Questions, target: NameQuery, at: str | None) -> NameQuery:
    """Complete NAMESPACE/NAME, or with a server a partial name, by searching the unstarted jobs."""
    kind, namespace, name = split_name(target.words)
    if kind is not None and namespace is None and find_kind(kind) is None and not is_workload_kind(kind):
        meant = [
            job
            for job in _list_unstarted_jobs(questions, None, at)
            if (job.namespace, job.name) == (kind, name)
        ]
        if len(meant) == 1:
            return _announce_and_build_name_query(meant[0])
    if isinstance(questions, LocalQuestions) or (kind is not None and (namespace is not None or target.only)):
        return target
    jobs = _list_unstarted_jobs(questions, target.namespace if target.only else None, at)
    meant = [
        job
        for job in jobs
        if job.name == name and normalize_kind(kind or job.kind) == normalize_kind(job.kind)
    ]
    if kind is None and not meant:
        meant = [job for job in jobs if name in job.name]
    if len(meant) == 1:
        return _announce_and_build_name_query(meant[0])
    if kind is None or meant:
        count = f"{len(meant)} waiting jobs match" if meant else "no waiting job matches"
        raise NotFound(f"{count} {name!r}: give KIND/NAME and the namespace")
    return target


def _announce_and_build_name_query(job: JobCounts) -> NameQuery:
    print_note(f"{job.name} is {_full_job_name(job)}")
    return NameQuery((_full_job_name(job),), job.namespace, only=True)


def _list_unstarted_jobs(questions: Questions, namespace: str | None, at: str | None) -> list[JobCounts]:
    """List the unstarted jobs; empty if listing is forbidden, as the user may still read a single job."""
    try:
        return [each.job for each in questions.overview(namespace, at=at).items]
    except FromServer as refusal:
        if refusal.reason != "Forbidden":
            raise
        return []


def _full_job_name(job: JobCounts) -> str:
    return f"{job.kind.lower()}/{job.namespace}/{job.name}"
