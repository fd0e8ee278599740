"""Kueue's objects at each time of a load, and the way from a Workload to its ClusterQueue."""

from collections.abc import Callable, Iterator
from itertools import groupby
from typing import Any, Final

import msgspec

from ganger.interpreting.quota.answers import QueueStop
from ganger.interpreting.quota.objects import ClusterQueue, KueueWorkload, QuotaObjects
from ganger.interpreting.quota.stop_reasons import (
    cluster_queue_of,
    cluster_queue_stop_reasons,
    local_queue_stop_reasons,
)
from ganger.interpreting.quota.tree import QuotaTree
from ganger.interpreting.workloads.jobs.manifests import ManifestSection
from ganger.interpreting.workloads.queues.kueue import queues
from ganger.plan.load import CannotPlan, Load

NO_NAMESPACE: Final = ""
"""The namespace of a Workload whose `queue` names a ClusterQueue, not a LocalQueue."""

_READERS: Final[dict[str, tuple[str, Callable[[ManifestSection], Any]]]] = {
    "ClusterQueue": ("cluster_queues", queues.read_cluster_queue),
    "Cohort": ("cohorts", queues.read_cohort),
    "LocalQueue": ("local_queues", queues.read_local_queue),
    "ResourceFlavor": ("flavors", queues.read_flavor),
    "Namespace": ("namespaces", lambda whole: queues.labels_in(whole.at("metadata", "labels"))),
}


def quota_objects_over_time(load: Load) -> Iterator[tuple[int, QuotaObjects]]:
    """Yield (time, Kueue's objects) at the start and after each change. Raises CannotPlan if invalid."""
    current: dict[str, dict[str, Any]] = {field: {} for field, _ in _READERS.values()}
    changes = sorted((each for each in load.queues if each.kind in _READERS), key=lambda each: each.at_us)
    since, last = load.begin_us, QuotaObjects()
    for at, together in groupby(changes, lambda each: max(each.at_us, load.begin_us)):
        for change in together:
            field, read = _READERS[change.kind]
            current[field].pop(change.key, None)
            if change.manifest is not None:
                try:
                    current[field][change.key] = read(ManifestSection(msgspec.json.decode(change.manifest)))
                except ValueError as error:
                    raise CannotPlan(f"{change.kind} {change.key}: {error}") from error
        fields: dict[str, Any] = {field: dict(sorted(each.items())) for field, each in current.items()}
        checks = {name: True for queue in fields["cluster_queues"].values() for name in queue.checks}
        objects = QuotaObjects(**fields, checks=checks, fair_sharing=load.fair_sharing)
        if objects != last:
            if at > since:
                yield since, last
            since, last = at, objects
    yield since, last


def cluster_queue_and_blockers(
    tree: QuotaTree, workload: KueueWorkload
) -> tuple[ClusterQueue | None, list[QueueStop]]:
    """Return the Workload's ClusterQueue, and what blocks it there. Unmodelled settings block nothing."""
    objects = tree.objects
    if workload.namespace == NO_NAMESPACE:
        queue = objects.cluster_queues.get(workload.queue)
        stops = [] if queue else [QueueStop("missing", "ClusterQueue", workload.queue)]
        if queue and queue.namespace_selector is None:  # it selects no namespace, whichever the job has
            stops.append(QueueStop("namespaceNotSelected", "ClusterQueue", queue.name))
    else:
        queue, stops = cluster_queue_of(objects, workload), list(local_queue_stop_reasons(objects, workload))
    stops += cluster_queue_stop_reasons(tree, queue) if queue else ()
    return queue, [stop for stop in stops if not stop.cannot_tell or stop.cause == "cycle"]
