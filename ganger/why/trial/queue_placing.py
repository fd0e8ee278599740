"""The nodes to which a queue sends the Pods that it admits."""

from collections.abc import Mapping, Sequence
from typing import Any, Final, NamedTuple

ALL_ROLES: Final = ""


class QueuePlacing(NamedTuple):
    """What a queue adds to Pods when it admits them, such as the nodes of a ResourceFlavor."""

    node_selector: Mapping[str, str]
    tolerations: Sequence[Mapping[str, Any]] = ()
