"""Sends the question of `ganger history` to a server, and joins the pages of its answer."""

from msgspec.structs import replace

from ganger.audit.story.items import StoryPage
from ganger.cli.source.client import Client, history_path
from ganger.domain.kube.phrase import Ref
from ganger.history.history import EntryPage
from ganger.questions.history_question import LARGEST_PAGE, HistoryQuestion


def fetch_entry_page(client: Client, ref: Ref, question: HistoryQuestion) -> EntryPage:
    """Fetch the history of an object or a job in words. Raises FromServer."""
    return _fetch_pages(client, ref, question, "entries", EntryPage)


def fetch_story_page(client: Client, ref: Ref, question: HistoryQuestion) -> StoryPage:
    """Fetch the story of an object or a job. Raises FromServer."""
    return _fetch_pages(client, ref, question, "story", StoryPage)


def _fetch_pages[Page: (EntryPage, StoryPage)](
    client: Client, ref: Ref, question: HistoryQuestion, view: str, kind: type[Page]
) -> Page:
    """Fetch pages until the question's limit or the end, and return them as one page."""
    query = {
        **client.resolve_times({"since": question.since, "until": question.until}),
        "view": view,
        "uid": question.uid,
        "type": question.types,
        "order": "newest" if question.newest_first else "oldest",
        "after": str(question.after),
        "before": None if question.before is None else str(question.before),
    }
    cursor = "before" if question.newest_first else "after"

    def fetch_page(fetched: int) -> Page:
        missing = LARGEST_PAGE if question.limit is None else question.limit - fetched
        limit = str(min(missing, LARGEST_PAGE))
        return client.request("GET", history_path(ref), kind, {**query, "limit": limit})

    whole: Page = fetch_page(0)
    while whole.next is not None and len(whole.items) != question.limit:
        query[cursor] = str(whole.next)
        page: Page = fetch_page(len(whole.items))
        notes = tuple(dict.fromkeys((*(whole.notes or ()), *(page.notes or ()))))
        whole = replace(page, items=(*whole.items, *page.items), notes=notes or page.notes)
    return whole
