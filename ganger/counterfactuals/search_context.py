"""The input that all searches for helpful changes share, and builders of their edits and remedies."""

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from copy import deepcopy
from dataclasses import dataclass
from functools import cached_property
from typing import Any, NamedTuple

from msgspec.structs import replace

from ganger.counterfactuals.protected_pods import ProtectedPods
from ganger.counterfactuals.shortfall import RoomShortfall
from ganger.counterfactuals.waiting_claims import WaitingClaims
from ganger.domain.kube.phrase import ForExisting, join_phrases
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.taints import Taint
from ganger.domain.kube.wording import by_count, format_pod_names
from ganger.domain.objects import Group, Pod
from ganger.domain.queue.queue import Entity
from ganger.domain.scheduling.gpu.followers import with_follower_placeholders
from ganger.domain.state.state import State
from ganger.explaining.bad_conditions import bad_conditions_by_node
from ganger.interpreting.findings.edits import Manifest, RecreateObjects, Rewrite
from ganger.interpreting.findings.finding import Remedy
from ganger.interpreting.findings.remedy_kinds import RemedyKind
from ganger.interpreting.workloads.jobs.owner_lookup import OwnerLookup

_USER_METADATA = ("name", "namespace", "labels", "annotations")


class OtherJob(NamedTuple):
    """A job that runs, with all its `pods`. `can_end` returns whether waiting for it makes sense."""

    subject: str
    pods: Sequence[Pod]
    can_end: Callable[[], bool]
    end_sort_key: Callable[[], tuple[int, ...]]


@dataclass(frozen=True)
class SearchContext:
    """The input of a search for remedies: the cluster state, the waiting Pod or group, and lookups.

    `stored` returns the manifest for a kind and key. `workload_of` returns a Pod's owner, such as
    `Job/default/llama`, and `job_of` its whole job. `imposed` are nodeSelector entries added by a queue.
    If the running jobs were removed from `state`, `before_jobs_end` is the state that still has them.
    """

    state: State
    entity: Entity
    stored: Callable[[str, str], Manifest]
    makers: OwnerLookup
    workload_of: Callable[[Pod], str | None]
    job_of: Callable[[Pod], OtherJob]
    imposed: Collection[tuple[str, str]] = ()
    before_jobs_end: State | None = None
    nodes_with_unhealthy_devices: Callable[[], Collection[str]] = tuple

    @cached_property
    def waiting_pods(self) -> list[Pod]:
        """The waiting Pods of the entity, oldest first, without those that are being deleted."""
        return [pod for pod in self.state.pending_pods_of(self.entity) if pod.deletion is None]

    @cached_property
    def pods_to_place(self) -> list[Pod]:
        """The waiting Pods, plus placeholders for the followers of a leader that do not exist yet."""
        return with_follower_placeholders(
            self.state, self.groups[0] if self.groups else None, self.waiting_pods
        )

    @cached_property
    def shortfall(self) -> RoomShortfall:
        today = None if self.before_jobs_end is None else self.shortfall_before_jobs_end
        return self._shortfall_in(self.state, today)

    @cached_property
    def shortfall_before_jobs_end(self) -> RoomShortfall:
        return self.shortfall if self.before_jobs_end is None else self._shortfall_in(self.before_jobs_end)

    def _shortfall_in(self, state: State, today: RoomShortfall | None = None) -> RoomShortfall:
        root = self.groups[0] if self.groups else None
        needed = len(self.waiting_pods) if root is None else self.state.count_missing_pods(root)
        return RoomShortfall(
            state, self.pods_to_place, needed, None if root is None else root.topology_key, today
        )

    @cached_property
    def nodes_by_taints(self) -> dict[tuple[tuple[Taint, ...], bool], list[str]]:
        """The names of all nodes, sorted, by their taints and whether they are unschedulable."""
        found: dict[tuple[tuple[Taint, ...], bool], list[str]] = {}
        for facts in map(self.state.nodes.facts, self.state.nodes.names()):
            found.setdefault((facts.taints, facts.unschedulable), []).append(facts.name)
        return found

    def healthy_nodes_among(self, nodes: Sequence[str]) -> list[str]:
        """Return those of `nodes` that have no bad condition, in their order."""
        faulty = bad_conditions_by_node(self.state, self.makers.manifests_at, nodes)
        return [node for node in nodes if node not in faulty]

    @cached_property
    def pods_by_node(self) -> dict[str, list[Pod]]:
        """The Pods that are on nodes and have not ended."""
        return self.state.bound_pods_by_node()

    @cached_property
    def waiting_claims(self) -> WaitingClaims:
        return WaitingClaims(self.state, self.waiting_pods)

    @cached_property
    def leaf_group_keys(self) -> list[str]:
        """The keys of the waiting job's PodGroups, including those that are referenced but missing."""
        return [] if self.entity.is_pod else self.state.leaf_group_keys(self.entity.kind, self.entity.key)

    @cached_property
    def groups(self) -> list[Group]:
        """The waiting job's groups, parents first; empty for a single Pod or if the root is missing."""
        return self.groups_of_entity(self.entity.name)

    def groups_of_entity(self, subject: str) -> list[Group]:
        """Return a root group and its descendants, parents first; empty for a Pod or a missing root."""
        root = None if subject.startswith("Pod/") else self.state.group_of(subject)
        return [] if root is None else list(self.state.forest.tree(root).groups())

    @cached_property
    def shapes(self) -> list[PodShape]:
        """The distinct shapes of the waiting Pods, in order."""
        return list(dict.fromkeys(pod.spec.shape for pod in self.waiting_pods))

    def is_waiting_entity_member(self, pod: Pod) -> bool:
        return self.state.entity_name(pod) == self.entity.name

    @cached_property
    def _protected(self) -> ProtectedPods:
        return ProtectedPods(self.state, self.waiting_pods, self.makers, self.workload_of)

    def may_delete(self, pod: Pod) -> bool:
        """Whether `pod` is of another job, not terminating, and not needed by this job or the cluster."""
        return pod.deletion is None and not (
            self.is_waiting_entity_member(pod) or self._protected.must_keep_running([pod])
        )

    def recreate_pods_edit(self, pods: Iterable[Pod], rewrite: Rewrite) -> RecreateObjects:
        return RecreateObjects(tuple(pod.key for pod in pods), (), rewrite)

    def recreate_entity_edit(self, rewrite: Rewrite) -> RecreateObjects | None:
        """The edit that deletes the whole entity and creates it again, each part changed by `rewrite`.

        None if that would delete running Pods.
        """
        if any(
            self.state.members_of(leaf).bound or self.state.members_of(leaf).foreign
            for leaf in self.leaf_group_keys
        ):
            return None
        pods = tuple(pod.key for pod in self.state.pending_pods_of(self.entity))
        return RecreateObjects(pods, tuple((group.kind, group.key) for group in self.groups), rewrite)

    def renamed_manifest_copy(self, kind: str, key: str, name: str) -> Manifest:
        """The manifest of a new object `name` that is like an existing one, without a node."""
        made = as_user_manifest(self.stored(kind, key))
        made["metadata"]["name"] = name
        made["spec"].pop("nodeName", None)
        return made


def leave_unchanged(manifest: Manifest) -> None:
    """Do nothing: the rewrite function for objects that are recreated unchanged."""


def combine_remedies(*remedies: Remedy) -> Remedy:
    """Merge several remedies into one. Its list of evicted Pods is that of the first."""
    parts = tuple(part for each in remedies for part in each.parts or (each,))
    if len(parts) == 1:
        return parts[0]
    has_commands = all(part.commands for part in parts)
    return Remedy(
        kind=RemedyKind.combined(part.kind for part in parts),
        phrase=join_phrases((part.phrase for part in parts), ", and "),
        edits=tuple(edit for part in parts for edit in part.edits),
        subjects=tuple(subject for part in parts for subject in part.subjects),
        commands=tuple(each for part in parts for each in part.commands) if has_commands else (),
        evicts=remedies[0].evicts,
        parts=parts,
        misplaces=any(part.misplaces for part in parts),
        for_job=next((part.for_job for part in parts if part.for_job), None),
    )


def remedy_naming_pods(remedy: Remedy, pods: Sequence[Pod]) -> Remedy:
    """Return `remedy` with the Pods that it changes as the target of its action."""
    is_recreated = any(isinstance(each, RecreateObjects) for each in remedy.edits)
    again = ForExisting(f", and create {by_count(len(pods), 'it', 'them')} again")
    return replace(
        remedy.reworded(remedy.action, (f" {format_pod_names(pods)}",), (again,) if is_recreated else ()),
        subjects=remedy.subjects or tuple(pod.subject for pod in pods),
        pods=tuple(pod.key for pod in pods),
    )


def manifest_subject(manifest: Mapping[str, Any]) -> str:
    """`Kind/namespace/name` of a namespaced object."""
    metadata = manifest["metadata"]
    return f"{manifest['kind']}/{metadata['namespace']}/{metadata['name']}"


def as_user_manifest(stored: Mapping[str, Any]) -> Manifest:
    """The manifest of an object as its user would write it, without the fields that the cluster has set."""
    manifest: Manifest = deepcopy(dict(stored))
    manifest["metadata"] = {
        name: value for name, value in manifest["metadata"].items() if name in _USER_METADATA
    }
    manifest.pop("status", None)
    return manifest
