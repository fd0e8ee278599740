"""The names that an agent gives, and what it may have meant."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from difflib import get_close_matches
from typing import Any, Final

from ganger.cli.console import note
from ganger.cli.errors import CannotDo, FromServer
from ganger.cli.source.choose import Questions
from ganger.cli.source.local_questions import LocalQuestions
from ganger.cli.targets import AskedName, split_name
from ganger.domain.errors import NotFound
from ganger.domain.findings.shown import JobCounts
from ganger.domain.kube.kinds import known_kind
from ganger.live.jobs.owners import kind_word
from ganger.queries.lookup.made_by import is_workload
from ganger.queries.overview_items import UnstartedJob
from ganger.queries.quota.listing import QuotaListing
from ganger.queries.quota.tree import part_of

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
        yield f"Jobs that have not started: {_nearest(name, waiting)}"


def jobs_called(
    questions: Questions, target: AskedName, at: str | None, jobs: Sequence[UnstartedJob]
) -> list[UnstartedJob]:
    """Those of `jobs` with `target` in their name, or else the one that it means. Raises as `naming`."""
    text = "/".join(target.words).lower()
    if found := [each for each in jobs if text in f"{each.job.kind.lower()}/{each.job.name}"]:
        return found
    with naming(questions, target, at) as named:
        told, _ = questions.why(named, at=at, level=0, deadline=0)
    return [each for each in jobs if each.job == told.job or each.object == told.object]


def queues_called(listing: QuotaListing, name: str | None, namespace: str | None) -> QuotaListing:
    """The queues around the one with `name`, of those that `namespace` uses. Raises CannotDo."""
    if namespace:
        own = f"Namespace/{namespace}"
        listing = part_of(
            listing, sees=lambda subject: subject == own or not subject.startswith("Namespace/")
        )
    try:
        return part_of(listing, queue=name or None)
    except NotFound as error:
        others = _nearest(name or "", [each.name for each in listing.queues])
        hints = [f"There are: {others}"] if others else listing.notes
        raise CannotDo(". ".join((str(error), *hints))) from error


def _completed(questions: Questions, target: AskedName, at: str | None) -> AskedName:
    """The jobs that have not started tell what NAMESPACE/NAME means, and what a server needs to be told."""
    kind, namespace, name = split_name(target.words)
    if kind is not None and namespace is None and known_kind(kind) is None and not is_workload(kind):
        meant = [job for job in _unstarted(questions, None, at) if (job.namespace, job.name) == (kind, name)]
        if len(meant) == 1:
            return _exactly(meant[0])
    if isinstance(questions, LocalQuestions) or (kind is not None and (namespace is not None or target.only)):
        return target
    jobs = _unstarted(questions, target.namespace if target.only else None, at)
    meant = [job for job in jobs if job.name == name and kind_word(kind or job.kind) == kind_word(job.kind)]
    if kind is None and not meant:
        meant = [job for job in jobs if name in job.name]
    if len(meant) == 1:
        return _exactly(meant[0])
    if kind is None or meant:
        raise NotFound(
            f"{name!r} names {len(meant)} jobs that have not started: give KIND/NAME and namespace"
        )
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


def is_among(target: AskedName, manifests: Iterable[Mapping[str, Any]]) -> bool:
    """Whether one of `manifests` has the name of `target`."""
    name, metadata = split_name(target.words).name, (each.get("metadata") for each in manifests)
    return any(isinstance(each, dict) and each.get("name") == name for each in metadata)


def _nearest(name: str, names: Sequence[str]) -> str:
    """A few of `names`, first those that are most like `name`."""
    more = f" and {len(names) - _CANDIDATES} more" if len(names) > _CANDIDATES else ""
    return ", ".join(get_close_matches(name, names, _CANDIDATES, cutoff=0)) + more
