"""The items of a story, as answers have them."""

import msgspec
from msgspec import UNSET, UnsetType

from ganger.domain.findings.shown import ShownFinding


class StoryItem(msgspec.Struct, frozen=True, kw_only=True):
    """`count` events of one `type` that say the same. `position` and `time` are those of the first.

    A rejection has the `findings` of its moment. They are empty if the log was pruned beyond it.
    """

    position: int
    time: str
    type: str
    count: int
    text: str
    findings: tuple[ShownFinding, ...] | UnsetType = UNSET


class StoryPage(msgspec.Struct, frozen=True, kw_only=True):
    """A page of a story. `next` is the `after` of the next page, or its `before` if the newest are first."""

    items: tuple[StoryItem, ...]
    next: int | None
