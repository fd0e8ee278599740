"""Where a sentence for the terminal names a flag, a page names its own control."""

from typing import Final

from ganger.interpreting.describing.hints import Hint

_ALL_CHANGES: Final = "“include changes that affected no job”"

CONTROLS: Final = {
    Hint.LIST_WAITING_JOBS: "open Jobs and go to that time",
    Hint.LIST_CHANGES: f"to list the changes, open Changes and check {_ALL_CHANGES}",
    Hint.LIST_NOTES: f"Check {_ALL_CHANGES} to see",
    Hint.SET_END: "set “until”",
}
