"""Sends the question of `ganger periods` to a server, and joins the pages of its answer."""

from typing import Final

from ganger.audit.all_periods.items import PeriodItem, rows_of_items
from ganger.audit.all_periods.rows import PeriodRows
from ganger.cli.source.client import Client
from ganger.questions.notes import progress_bar
from ganger.questions.period_question import PeriodQuestion

_ITEMS_PER_PAGE: Final = 5_000


def fetch_period_rows(client: Client, question: PeriodQuestion) -> PeriodRows:
    """Fetch the periods that are final. Shows progress on a terminal. Raises FromServer."""
    query = {
        **client.resolve_times({"since": question.since, "until": question.until}),
        "namespace": question.namespace,
        "activity": question.activity,
        "wide": "true",
        "limit": str(_ITEMS_PER_PAGE),
    }
    items: list[PeriodItem] = []
    notes: dict[str, None] = {}
    with progress_bar("fetching the periods") as bar:
        while True:
            page = client.periods(query)
            items += page.items
            notes |= dict.fromkeys(page.notes)
            if page.next is None:
                return question.select(rows_of_items(items), notes)
            bar(len(items))
            query["after"] = str(page.next)
