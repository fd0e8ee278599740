"""The form of what is said about the volumes and devices of a refused Pod."""

from typing import NamedTuple

from ganger.domain.findings.phrase import Phrase


class ClaimObstacle(NamedTuple):
    """A sentence, the subjects of the `objects` in it, and the `resource` that is short where a volume is.

    `absent` are the objects that it needs and that do not exist, as in `DeviceClass gpu`.
    """

    text: str | Phrase
    objects: tuple[str, ...] = ()
    resource: str | None = None
    absent: tuple[str, ...] = ()
