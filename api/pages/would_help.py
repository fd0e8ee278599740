"""The part of a page that says what would help, and the page on which such a change is tried."""

from collections.abc import Collection
from functools import partial

from fastapi import Request
from fastapi.responses import Response

from ganger.api.clusters import Existing, Served
from ganger.api.concurrency_limits import has_left
from ganger.api.pages.comparison import TrialView
from ganger.api.pages.frame import At, PageFrame, page_router
from ganger.api.pages.links import Links, path_of
from ganger.api.pages.templating import LATER, with_later_parts
from ganger.api.queries import state_in
from ganger.api.subjects import kind_in_path
from ganger.api.tenants.answers import sight_of
from ganger.domain.findings.finding import WAIT_FOR_JOBS
from ganger.whatif.tried_help import changes_to_try
from ganger.why.answer.explanation import Explanation
from ganger.why.answer.headline import headline_of, remedies_of
from ganger.why.kept_help import HelpQuestion, change_names
from ganger.why.question import why

router = page_router()


async def help_part(
    request: Request, served: Served, page: PageFrame, question: HelpQuestion, shown: Explanation
) -> str:
    """Return the part with what would help an object, whose page has `shown` an answer without a search."""

    def find() -> dict[str, object]:
        sees = sight_of(request)
        found = served.help.why(question, partial(has_left, request), sees=sees)
        linked = [name for name, each in changes_to_try(found, sees).items() if each.kind != WAIT_FOR_JOBS]
        path = f"{path_of(question.kind, question.key)}/whatif"
        return {**help_values(found.explanation, shown, linked), "path": path}

    return await page.later_part("help.html", find)


def help_values(answer: Explanation, shown: Explanation, linked: Collection[str] = ()) -> dict[str, object]:
    """Return the values of `help.html`. Each remedy has its name if that is `linked` to a comparison.

    The search can find another outlook than the count that is `shown`. Then its headline replaces that one.
    """
    remedies = remedies_of(answer)
    names = (name if name in linked else "" for name in change_names(remedies))
    listed = list(zip(remedies, names, strict=True))
    return {
        "answer": answer,
        "corrects_headline": headline_of(answer).line != headline_of(shown).line,
        "first": [(each, name) for each, name in listed if each.level == 1],
        "further": [(each, name) for each, name in listed if each.level > 1],
    }


@router.get("/namespaces/{namespace}/{kind}/{name}/whatif")
def what_if(
    request: Request, served: Existing, namespace: str, kind: str, name: str, change: str, at: At = None
) -> Response:
    """The cluster without and with a `change` that would help an object."""
    found = kind_in_path(kind, namespaced=True)
    key = found.key_of(namespace, name)
    with state_in(served.cluster, at) as (state, now):
        page = PageFrame(request, served.cluster, at, state, now)
    page.repeat(change=change)
    question = HelpQuestion(found, key, None if at is None else page.moment)
    told = why(served.cluster, found, key, position=None if at is None else page.position, level=0)

    def find() -> dict[str, object]:
        tried = served.trials.tried(question, change, partial(has_left, request), sight_of(request))
        view = TrialView(tried, Links(request, at))
        return {"tried": tried, "view": view, "is_observed": served.cluster.is_observed}

    answer = page.html(
        "whatif.html",
        title=f"What if: {told.object.title}",
        about=f"{found.name}/{key}",
        here=page.now.to(f"{path_of(found, key)}/whatif", change=change),
        later=LATER,
    )
    return with_later_parts(answer, partial(page.later_part, "comparison.html", find))
