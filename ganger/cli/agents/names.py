"""The names that an agent gives, and what it may have meant."""

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from ganger.cli.errors import CannotDo
from ganger.cli.source.choose import Questions
from ganger.cli.source.job_names import naming, nearest
from ganger.cli.targets import AskedName, split_name
from ganger.domain.errors import NotFound
from ganger.why.quota.listing import QuotaListing
from ganger.why.quota.tree import part_of
from ganger.why.waiting.overview_items import UnstartedJob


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
        others = nearest(name or "", [each.name for each in listing.queues])
        hints = [f"There are: {others}"] if others else listing.notes
        raise CannotDo(". ".join((str(error), *hints))) from error


def is_among(target: AskedName, manifests: Iterable[Mapping[str, Any]]) -> bool:
    """Whether one of `manifests` has the name of `target`."""
    name, metadata = split_name(target.words).name, (each.get("metadata") for each in manifests)
    return any(isinstance(each, dict) and each.get("name") == name for each in metadata)
