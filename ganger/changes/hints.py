"""The parts of sentences that name a flag of `ganger changes`. The web page has its own words for them."""

from typing import Final

LIST_CHANGES: Final = "`ganger changes --all` lists the changes"
LIST_NOTES: Final = "`ganger changes --all` lists"
SET_END: Final = "set --until"
