"""Where a sentence for the terminal names a flag, a page names its own control."""

from typing import Final

from ganger.audit.rejections import LIST_WAITING_JOBS
from ganger.changes.hints import LIST_CHANGES, LIST_NOTES, SET_END

_ALL_CHANGES: Final = "“include changes that affected no job”"

_WORDS_OF_PAGE: Final = {
    LIST_WAITING_JOBS: "open Jobs and go to that time",
    LIST_CHANGES: f"to list the changes, open Changes and check {_ALL_CHANGES}",
    LIST_NOTES: f"Check {_ALL_CHANGES} to see",
    SET_END: "set “until”",
}


def with_controls_for_flags(text: str) -> str:
    for of_terminal, of_page in _WORDS_OF_PAGE.items():
        text = text.replace(of_terminal, of_page)
    return text
