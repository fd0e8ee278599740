"""Which nodes have the nodeLabels of a flavor. An admitted job runs only on those nodes."""

from collections.abc import Iterator, Mapping

import msgspec
from msgspec.structs import replace

from ganger.domain.kube.wording import named
from ganger.domain.log.envelope import canonical
from ganger.domain.quota.objects import QuotaObjects
from ganger.domain.quota.tree import QuotaTree
from ganger.plan.load import Load, QueueChange
from ganger.plan.queues.jobs import QueuedJobs
from ganger.plan.queues.objects import objects_over_time, route


def on_made_nodes(load: Load) -> Load:
    """`load`, in which the nodes of `--node` belong to every flavor.

    The flavors lose their labels, since one node cannot have two values of one label.
    """

    def unlabelled(change: QueueChange) -> QueueChange:
        if change.kind != "ResourceFlavor" or change.manifest is None:
            return change
        manifest = msgspec.json.decode(change.manifest)
        (manifest.get("spec") or {}).pop("nodeLabels", None)
        return replace(change, manifest=canonical(manifest))

    return replace(load, queues=tuple(map(unlabelled, load.queues))) if load.has_made_nodes else load


def flavor_notes(load: Load) -> Iterator[str]:
    """On the flavors of the last queues whose labels no node has."""
    *_, (_, objects) = objects_over_time(load)
    lacking = _without_nodes(load, objects)
    if lacking and load.has_made_nodes:
        yield f"the nodes of --node get the nodeLabels of ResourceFlavor {named(lacking.values())}"
    elif lacking:
        yield f"{_no_node_has(lacking)}; a job that is admitted there never starts"


def stranded_job(load: Load) -> tuple[int, str, str] | None:
    """The first job for which no flavor of its queue has nodes: its index, one of these flavors, and why."""
    jobs = QueuedJobs(load)
    objects = jobs.versions[-1][1]
    if load.has_made_nodes or not (lacking := _without_nodes(load, objects)):
        return None
    tree = QuotaTree(objects)
    for number, job in enumerate(load.jobs):
        if job.workload is None or job.is_in_place:
            continue
        queue, _ = route(tree, workload := jobs.workload(job, number))
        asked = {name for pods in workload.pod_sets for name, amount in pods.requests.items() if amount}
        for group in queue.groups if queue else ():
            if asked.intersection(group.resources) and lacking.keys() >= set(group.flavors):
                return number, group.flavors[0], _no_node_has({name: lacking[name] for name in group.flavors})
    return None


def _without_nodes(load: Load, objects: QuotaObjects) -> dict[str, str]:
    """The flavors that queues use and no node belongs to: for each name, the name with the labels."""
    used = {
        name for queue in objects.cluster_queues.values() for each in queue.groups for name in each.flavors
    }
    wanted = {
        name: each.node_labels for name, each in objects.flavors.items() if name in used and each.node_labels
    }
    nodes = [
        msgspec.json.decode(each.manifest)["metadata"].get("labels") or {} for each in load.nodes if wanted
    ]
    return {
        name: f"{name} ({', '.join(f'{key}={value}' for key, value in labels.items())})"
        for name, labels in wanted.items()
        if not any(labels.items() <= has.items() for has in nodes)
    }


def _no_node_has(flavors: Mapping[str, str]) -> str:
    return f"no node has the nodeLabels of ResourceFlavor {named(flavors.values())}"
