"""The interface of an adapter, which reads the gangs of another system.

The rest of ganger knows one kind of gang. An adapter reads the objects of its system and determines which
gangs they are, which Pods belong to them, and what their scheduler reports. Nothing of it gets further than
the
log.
"""

import re
from abc import ABC, abstractmethod
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, ClassVar, NamedTuple

from ganger.domain.objects import TopologyDomainRequest
from ganger.interpreting.workloads.trimming.trimmed_objects import (
    Trimmed,
    TrimmedEvent,
    TrimmedMetadata,
    TrimmedPod,
    TrimmedPodSpec,
)
from ganger.interpreting.workloads.trimming.verdicts import ReportedVerdict, kube_scheduler_event_verdict


class SubGroup(NamedTuple):
    """A part of a gang with its own minimum, counted in Pods or in child subgroups.

    A `minimum` of None requires all children. Pods refer to the subgroup by `name`. `parent` is None at the
    top level. `topology_key` is the node label of the one domain that its Pods must share; `preference` is
    the same as a soft constraint.
    """

    name: str
    parent: str | None = None
    minimum: int | None = None
    topology_key: str | None = None
    preference: TopologyDomainRequest | None = None


class PodSet(NamedTuple):
    """A set of identical Pods that a gang will have: their count, spec and labels."""

    number: int
    spec: TrimmedPodSpec
    labels: Mapping[str, str] = {}


class ForeignGang(NamedTuple):
    """A gang of another system, such as Volcano or Kueue. It has the name of its object.

    `minimum` is how many Pods it needs, or with `subgroups` how many of those right below it (None: all).
    `owners` are uids of objects whose Pods belong to it though they do not name it. `priority_class` is that
    of its object, where it has one; its Pods have a priority in any case. `pod_sets` are known for gangs
    that may have no Pods while they wait. If they are not, `requests` can have what all its Pods request
    together. `not_judged` lists its placement constraints that ganger does not evaluate.
    `unplaceable` is a field that requires a topology, but names no node label. `is_inferred` is true if the
    object exists only for quota, and no user asked for a gang. `task_minimums` has the Pods of each task that
    belong to the minimum. `min_resources` must be free on all nodes together before its Pods are tried.
    """

    minimum: int | None
    verdicts: Sequence[ReportedVerdict] = ()
    priority_class: str = ""
    owners: Sequence[str] = ()
    subgroups: Sequence[SubGroup] = ()
    topology_key: str | None = None
    pod_sets: Sequence[PodSet] = ()
    requests: Mapping[str, str] = {}
    not_judged: Sequence[str] = ()
    unplaceable: str = ""
    is_inferred: bool = False
    preference: TopologyDomainRequest | None = None
    task_minimums: Mapping[str, int] = {}
    min_resources: Mapping[str, str] = {}


def gang_size_annotation(pod: TrimmedPod, annotation: str) -> int | None:
    """Parse a gang's Pod count from a Pod annotation; None if it is missing or not a valid count."""
    text = (pod.metadata.annotations or {}).get(annotation, "")
    return int(text) if re.fullmatch("[0-9]{1,9}", text) else None


class GangSystemAdapter(ABC):
    """Reads the gangs of one other system, such as Volcano or Kueue."""

    system: ClassVar[str]
    """The name that people use for the system: `Volcano`."""

    kinds: ClassVar[frozenset[tuple[str, str]]] = frozenset()
    """The API group and kind of the objects that are gangs."""

    form: ClassVar[type[Trimmed]] = Trimmed
    """The fields that `parse_gang` reads of such an object. A dump has no others."""

    schedulers: ClassVar[frozenset[str]] = frozenset()
    """The names of its scheduler and its controllers, in `schedulerName` and in Events."""

    has_queues: ClassVar[bool] = False
    """Whether its scheduler refuses Pods for which there is room, because of the quota of their queue."""

    schedules: ClassVar[bool] = True
    """Whether its own scheduler places the Pods. Otherwise they start one by one."""

    minimum_is_size: ClassVar[bool] = False
    """Whether the minimum of a gang follows from the size of its job, so that it cannot be lowered alone."""

    gate: ClassVar[str] = ""
    """The prefix of the scheduling gates that its controllers set and remove."""

    not_admitted: ClassVar[str] = "not admitted"
    """The words for a gang that may not have Pods yet, or whose Pods may not be scheduled yet."""

    lets_go: ClassVar[str] = "it is admitted"
    """The words for the step by which the system ungates a gang: `Kueue admits it`."""

    vague: ClassVar[re.Pattern[str] | None] = None
    """Messages that say that a Pod did not start, but not why."""

    no_room: ClassVar[re.Pattern[str] | None] = None
    """Messages with which a system that places no Pods gates a gang because the nodes lack room."""

    requests_in: ClassVar[tuple[str, ...]] = ()
    """Annotations in which a Pod asks its scheduler for something that is no resource."""

    topology_aliases: ClassVar[str] = ""
    """The kind whose objects can give other names to the labels of nodes."""

    def owns_gate(self, name: str) -> bool:
        """Whether this system's controllers set and remove the scheduling gate with this name."""
        return bool(self.gate) and name.startswith(self.gate)

    def reactivation_advice(self, name: str, reason: str) -> str:
        """Return how a user can reactivate a gang that its system will not retry; empty if it retries.

        `reason` is the system's reason for not admitting the gang.
        """
        return ""

    def parse_gang(self, metadata: TrimmedMetadata, body: dict[str, Any]) -> ForeignGang:
        """Return the gang that an object stands for. `body` is the whole object, without null fields."""
        raise NotImplementedError(f"no objects of {self.system} are gangs")

    @abstractmethod
    def gang_name_of(self, pod: TrimmedPod) -> str | None:
        """Return the name of the gang that `pod` names, in its own namespace; None if it names none."""

    def owner_uids_of(self, pod: TrimmedPod) -> Iterable[str]:
        """Return the uids of the Pod's possible owners, used to match it to a gang with the same owner."""
        return ()

    def gang_implied_by(self, pod: TrimmedPod) -> ForeignGang | None:
        """Return the gang that the metadata of `pod` implies, for a gang that has no object (yet)."""
        return None

    def verdict_from_event(self, event: TrimmedEvent) -> ReportedVerdict | None:
        """Parse the scheduler's verdict on a Pod or gang from a Kubernetes Event; None if it has none."""
        return kube_scheduler_event_verdict(event)
