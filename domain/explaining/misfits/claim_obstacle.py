"""The form of what is said about the volumes and devices of a refused Pod."""

from typing import NamedTuple


class ClaimObstacle(NamedTuple):
    """A sentence, the subjects of the `objects` in it, and the `resource` that is short where a volume is."""

    text: str
    objects: tuple[str, ...] = ()
    resource: str | None = None
