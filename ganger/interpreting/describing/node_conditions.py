"""Tells from the name of a node's condition which status is the bad one.

The kubelet and node-problem-detector name a problem, as in `DiskPressure` and `KernelDeadlock`. Others
name the good state, as the node monitoring agent of EKS does in `AcceleratedHardwareReady`.
"""

import re
from typing import Final

_GOOD_STATE: Final = re.compile(r"(?<!Not)(?<!Un)(?:Ready|Healthy|Available)$")


def is_bad_status(condition_type: str, status: str | None) -> bool:
    """Whether a status reports a problem. None stands for an absent condition."""
    if _GOOD_STATE.search(condition_type):
        return status not in ("True", None)
    return status == "True"
