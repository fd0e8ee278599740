"""What the reason of a Kubernetes Event means. A log does not keep whether an Event is `Normal`."""

import re
from typing import Final

from ganger.domain.workloads.reporters.kubelet import PULLED, PULLING, STARTED

OF_AUTOSCALERS: Final = frozenset({"Nominated", "NotTriggerScaleUp", "TriggeredScaleUp"})
SUCCESSES: Final = frozenset({"ProvisioningSucceeded", PULLED, PULLING, "SuccessfulAttachVolume"})
PROGRESS: Final = SUCCESSES - {PULLING} | {STARTED}
"""Each ends the warnings about its object before it."""
ROUTINE: Final = OF_AUTOSCALERS | SUCCESSES | {STARTED}
"""They are kept although they are `Normal`, and are no evictions."""

_EVICTION: Final = re.compile(r"Evict|Preempt(?:ed)?$|Reclaim(?:ed)?$")


def is_eviction(reason: str, message: str) -> bool:
    """Some schedulers report one as `Normal`. The taint manager takes one back under the same reason."""
    return _EVICTION.search(reason) is not None and not message.startswith("Cancelling")
