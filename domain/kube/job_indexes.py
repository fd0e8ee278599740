"""The indexes of an Indexed Job, as its status lists them: `1,3-5`."""

import re
from typing import Final

JOB_NAME: Final = "batch.kubernetes.io/job-name"
JOB_UID: Final = "batch.kubernetes.io/controller-uid"
COMPLETION_INDEX: Final = "batch.kubernetes.io/job-completion-index"

_RANGE: Final = re.compile(r"([0-9]{1,10})(?:-([0-9]{1,10}))?")


def count_indexes(text: str) -> int | None:
    """Count the Job indexes in a list such as `1,3-5`; None if the text is malformed."""
    count = 0
    for each in filter(None, text.split(",")):
        if (found := _RANGE.fullmatch(each)) is None:
            return None
        count += max(0, int(found[2] or found[1]) - int(found[1]) + 1)
    return count
