"""The two labels with which Pods declare a gang that has no object."""

import re
from collections.abc import Iterable
from typing import Final

from ganger.domain.state.objects import Pod

GANG_NAME: Final = "pod-group.scheduling.sigs.k8s.io/name"
GANG_MINIMUM: Final = "pod-group.scheduling.sigs.k8s.io/min-available"

_RULE: Final = "must be a whole number of at least 1"


def minimum_in(text: str) -> int | None:
    """The number of Pods in `text`; None if it is none that a gang can need."""
    return int(text) or None if re.fullmatch("[0-9]{1,9}", text) else None


def unreadable_minimum(pods: Iterable[Pod]) -> str | None:
    """What is wrong with the minimum in the labels of one of `pods`; None if nothing, or they have none."""
    for pod in pods:
        labels = dict(pod.labels)
        if GANG_NAME not in labels:
            return None
        text = labels.get(GANG_MINIMUM)
        if minimum_in(text or "") is None:
            found = "Required value" if text is None else f'Invalid value: "{text}"'
            return f"pod {pod.name}: metadata.labels[{GANG_MINIMUM}]: {found}: {_RULE}"
    return None
