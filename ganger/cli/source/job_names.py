"""Completes the name of a job from the jobs that have not started, and suggests similar names."""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from difflib import get_close_matches
from typing import Final

from ganger.cli.console import note
from ganger.cli.errors import CannotDo, FromServer
from ganger.cli.source.choose import Questions
from ganger.cli.source.local_questions import LocalQuestions
from ganger.cli.targets import AskedName, split_name
from ganger.domain.errors import NotFound
from ganger.domain.findings.shown import JobCounts
from ganger.domain.kube.kinds import find_kind
from ganger.domain.workloads.jobs.owners import normalize_kind
from ganger.history.lookup.made_by import is_workload

_CANDIDATES: Final = 10


@contextmanager
def naming(questions: Questions, target: AskedName, at: str | None) -> Iterator[AskedName]:
    """`target` as `questions` take it. If it is not found in the context, the error names jobs that wait."""
    try:
        yield _completed(questions, target, at)
    except (NotFound, FromServer) as error:
        if isinstance(error, FromServer) and error.reason != "NotFound":
            raise
        hints = hint_of_others(questions, "/".join(target.words), at)
        raise CannotDo(". ".join((str(error), *hints))) from error


def hint_of_others(questions: Questions, name: str, at: str | None) -> Iterator[str]:
    """A sentence with the jobs that wait in any namespace, if there are some."""
    if waiting := [_in_full(job) for job in _unstarted(questions, None, at)]:
        yield f"Jobs that have not started: {nearest(name, waiting)}"


def nearest(name: str, names: Sequence[str]) -> str:
    """A few of `names`, first those that are most like `name`."""
    more = f" and {len(names) - _CANDIDATES} more" if len(names) > _CANDIDATES else ""
    return ", ".join(get_close_matches(name, names, _CANDIDATES, cutoff=0)) + more


def _completed(questions: Questions, target: AskedName, at: str | None) -> AskedName:
    """The jobs that have not started tell what NAMESPACE/NAME means, and what a server needs to be told."""
    kind, namespace, name = split_name(target.words)
    if kind is not None and namespace is None and find_kind(kind) is None and not is_workload(kind):
        meant = [job for job in _unstarted(questions, None, at) if (job.namespace, job.name) == (kind, name)]
        if len(meant) == 1:
            return _exactly(meant[0])
    if isinstance(questions, LocalQuestions) or (kind is not None and (namespace is not None or target.only)):
        return target
    jobs = _unstarted(questions, target.namespace if target.only else None, at)
    meant = [
        job
        for job in jobs
        if job.name == name and normalize_kind(kind or job.kind) == normalize_kind(job.kind)
    ]
    if kind is None and not meant:
        meant = [job for job in jobs if name in job.name]
    if len(meant) == 1:
        return _exactly(meant[0])
    if kind is None or meant:
        count = f"{len(meant)} waiting jobs match" if meant else "no waiting job matches"
        raise NotFound(f"{count} {name!r}: give KIND/NAME and the namespace")
    return target


def _exactly(job: JobCounts) -> AskedName:
    note(f"{job.name} is {_in_full(job)}")
    return AskedName((_in_full(job),), job.namespace, only=True)


def _unstarted(questions: Questions, namespace: str | None, at: str | None) -> list[JobCounts]:
    """A user who may not ask for the list can still ask about a job."""
    try:
        return [each.job for each in questions.overview(namespace, at=at).items]
    except FromServer as refusal:
        if refusal.reason != "Forbidden":
            raise
        return []


def _in_full(job: JobCounts) -> str:
    return f"{job.kind.lower()}/{job.namespace}/{job.name}"
