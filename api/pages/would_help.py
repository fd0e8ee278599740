"""The part of a page that says what would help."""

from collections.abc import Callable

from fastapi import Request

from ganger.api.concurrency_limits import has_left
from ganger.api.pages.frame import PageFrame
from ganger.domain.counterfactuals.search_budget import DEADLINE_S
from ganger.domain.explaining.explanation import Explanation
from ganger.queries.why import until


async def help_part(request: Request, page: PageFrame, explain: Callable[..., Explanation]) -> str:
    """What would help an object, which takes longer to find than all the rest of its page."""
    budget = until(DEADLINE_S, lambda: has_left(request))
    return await page.later_part("help.html", lambda: {"answer": explain(budget=budget)})
