"""Which objects of a dump are removed together: those of one job, and those on one node."""

import math
from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Any

from ganger.domain.kube.kinds import NODE, POD, POD_GROUP
from ganger.domain.kube.phrase import Ref
from ganger.domain.objects import Pod
from ganger.domain.state.state import State
from ganger.history.lookup.jobs import all_jobs, top_level_job_of
from ganger.interpreting.workloads.jobs.job_view import root_group_of
from ganger.worker.cluster_view import ClusterView


class Belonging:
    """Sorts objects, given by their indexes, into `jobs`, `nodes` and `others`, which may be removed.

    Objects that owners or a gang connect are one job. The asked job, the `culprits`, and the nodes of their
    Pods are left out. An Event goes with its object, and is also among the `others`.
    """

    def __init__(
        self,
        cluster: ClusterView,
        state: State,
        objects: Sequence[Mapping[str, Any]],
        job: Ref,
        culprits: Collection[Ref],
        node_ranks: Mapping[str, int],
    ) -> None:
        self._parents: dict[Ref, Ref] = {}
        for one, other in _links(cluster, state, objects):
            self._parents[self._root_of(one)] = self._root_of(other)
        families: dict[Ref, set[int]] = defaultdict(set)
        on_node: dict[str, set[int]] = defaultdict(set)
        for index, each in enumerate(objects):
            families[self._root_of(_subject_of(each))].add(index)
            if node := _node_of(state, each):
                on_node[node].add(index)
        events = {index for index, each in enumerate(objects) if each["kind"] == "Event"}
        own = families.pop(self._root_of(_as_in_manifest(job)), set()) - events
        blamed = set(map(_as_in_manifest, culprits))
        self.culprits = {index for index, each in enumerate(objects) if _subject_of(each) in blamed} - events
        roots = (self._root_of(_as_in_manifest(each)) for each in all_jobs(cluster, state, None))
        jobs = [families[root] for root in dict.fromkeys(roots) if root in families]
        self.jobs = list(filter(self.culprits.isdisjoint, jobs))
        own |= self.culprits
        job_numbers: dict[int, int] = {}
        for objects_of_job in jobs:
            job_numbers |= dict.fromkeys(objects_of_job, min(objects_of_job))

        def node_order(name: str) -> tuple[float, int, list[int]]:
            # The emptiest nodes tend to decide the answer, and the nodes of a gang can only go together.
            # Side by side, they let large halves go.
            its_jobs = sorted(job_numbers.get(index, -1) for index in on_node[name])
            return node_ranks.get(name, math.inf), len(on_node[name]), its_jobs

        names = sorted(on_node, key=node_order)
        self.nodes = [on_node[name] for name in names if own.isdisjoint(on_node[name])]
        self._pods = {index for index, each in enumerate(objects) if each["kind"] == POD.name}
        ended = {index for index in self._pods if state.pods[_subject_of(objects[index]).key].terminal}
        placed = set[int]().union(*on_node.values()) - ended  # most Pods of a long log have ended
        self.jobs_without_nodes = list(filter(placed.isdisjoint, self.jobs))
        self.own = own
        in_jobs = own.union(*jobs) - events
        self.others = [
            {index}
            for index, each in enumerate(objects)
            if index not in in_jobs and each["kind"] != NODE.name
        ]

    def nodes_apart_from_first(self, number: int) -> list[set[int]]:
        """Return the nodes after the first `number` that share no job with these first nodes."""
        first = set[int]().union(*self.nodes[:number])
        shared = set[int]().union(*(job for job in self.jobs if job & first))
        return list(filter(shared.isdisjoint, self.nodes[number:]))

    def jobs_with_own_nodes(self, kept: Collection[int]) -> list[set[int]]:
        """Return each job among `kept`, together with the nodes that it shares with no other job there."""
        present = set(kept)
        jobs = [job & present for job in self.jobs if job & present]
        in_jobs = set[int]().union(*jobs)
        used = [(node, node & in_jobs) for node in self.nodes if node & in_jobs]
        return [job.union(*(node for node, users in used if users <= job)) for job in jobs]

    def jobs_emptied(self, kept: Collection[int]) -> set[int]:
        """Return the objects of the jobs that had Pods, and have none among `kept`."""
        kept_pods = self._pods.intersection(kept)
        return set[int]().union(*(job for job in self.jobs if job & self._pods and not job & kept_pods))

    def _root_of(self, ref: Ref) -> Ref:
        while (parent := self._parents.get(ref, ref)) != ref:
            self._parents[ref] = self._parents.get(parent, parent)
            ref = parent
        return ref


def _links(
    cluster: ClusterView, state: State, objects: Sequence[Mapping[str, Any]]
) -> Iterator[tuple[Ref, Ref]]:
    """Yield each object with each of its owners, and each Pod and group with its job and its gang."""
    for each in objects:
        ref = _subject_of(each)
        for owner in each["metadata"].get("ownerReferences") or ():
            if owner.get("kind") != NODE.name:
                yield ref, Ref(owner.get("kind", ""), ref.namespace, owner.get("name", ""))
        record = state.pods.get(ref.key) if ref.kind == POD.name else state.group_of(ref.subject)
        if record is None:
            continue
        yield ref, _as_in_manifest(top_level_job_of(cluster, state, record))
        if (root := root_group_of(state, record)) is not None:
            yield ref, Ref.parse(root.subject)
        elif isinstance(record, Pod) and record.group:  # a missing group, as with an invalid minimum
            yield ref, Ref.parse(f"{POD_GROUP.name}/{record.group}")


def _subject_of(manifest: Mapping[str, Any]) -> Ref:
    """Return the reference to an object, or to the object that an Event is about."""
    names = manifest.get("involvedObject") or manifest.get("regarding") or manifest["metadata"]
    return Ref(names.get("kind", manifest["kind"]), names.get("namespace") or "", names.get("name", ""))


def _node_of(state: State, manifest: Mapping[str, Any]) -> str | None:
    ref = _subject_of(manifest)
    if ref.kind in (NODE.name, "CSINode"):
        return ref.name
    if ref.kind == POD.name and ref.key in state.pods:
        return state.pods[ref.key].bound_to
    spec = manifest.get("spec")
    return spec.get("nodeName") if isinstance(spec, dict) else None


def _as_in_manifest(job: Ref) -> Ref:
    return Ref(job.kind.partition(".")[0], job.namespace, job.name)
