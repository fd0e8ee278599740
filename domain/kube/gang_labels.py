"""The two labels with which Pods declare a gang. Source: scheduler-plugins, lightweight coscheduling."""

import re
from typing import Final

GANG_NAME: Final = "pod-group.scheduling.sigs.k8s.io/name"
GANG_MINIMUM: Final = "pod-group.scheduling.sigs.k8s.io/min-available"


def minimum_in(text: str) -> int | None:
    """The number of Pods in `text`; None if it is none that a gang can need."""
    return int(text) or None if re.fullmatch("[0-9]{1,9}", text) else None
