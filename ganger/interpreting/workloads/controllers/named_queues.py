"""The queues that a job names anywhere in its manifest, for any system.

Sources: the labels of Kueue, Volcano and KAI; KubeRay's batch schedulers, which also know those of YuniKorn.
"""

import re
from collections.abc import Iterator, Mapping
from typing import Any, Final, NamedTuple

from ganger.domain.kube.profile import DEFAULT_SCHEDULER
from ganger.interpreting.workloads.validation.placeholders import walk_leaf_values

_QUEUE_KEY: Final = re.compile(r"(?:^|/|\.label\.)queue(?:-?name)?$", re.IGNORECASE)
_IGNORED_FIELDS: Final = frozenset(
    "containers data env initContainers managedFields nodeSelector selector status stringData volumes".split()
)


class NamedQueue(NamedTuple):
    """A queue name found in a manifest, with the label, annotation or field that has it, and its path."""

    name: str
    key: str
    path: str


def named_queues(manifest: Mapping[str, Any]) -> Iterator[NamedQueue]:
    """Yield the scheduler queues that a manifest names in any label, annotation or field.

    Applications often use an unprefixed `queue` label for other purposes. So it counts only with a
    non-default scheduler, or if its value starts with `root.`, as YuniKorn's queue names do.
    """
    texts = [
        each for each in walk_leaf_values(manifest, _IGNORED_FIELDS) if isinstance(each[3], str) and each[3]
    ]
    schedulers = {value for *_, key, value in texts if key in ("schedulerName", "batchScheduler")}
    for path, parent, key, value in texts:
        is_plain = parent in ("labels", "annotations") and "/" not in key
        is_meant = not is_plain or schedulers - {DEFAULT_SCHEDULER} or str(value).startswith("root.")
        if is_meant and _QUEUE_KEY.search(key):
            yield NamedQueue(str(value), key, path)
