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

from ganger.domain.state.objects import TopologyDomainRequest
from ganger.domain.workloads.trimming.trimmed_objects import (
    Trimmed,
    TrimmedEvent,
    TrimmedMetadata,
    TrimmedPod,
    TrimmedPodSpec,
)
from ganger.domain.workloads.trimming.verdicts import ReportedVerdict, kube_scheduler_event_verdict


class SubGroup(NamedTuple):
    """A part of a gang with a minimum of its own: of Pods, or of the parts that name it as their `parent`.

    Without `minimum` all parts below it are needed. `name` is how Pods name it; `parent` is None right below
    the gang. All its Pods have to be in one domain of `topology_key`, a label of nodes.
    They only try to be in one domain of its `preference`.
    """

    name: str
    parent: str | None = None
    minimum: int | None = None
    topology_key: str | None = None
    preference: TopologyDomainRequest | None = None


class PodSet(NamedTuple):
    """A `number` of Pods that a gang is to have, with their common spec and labels."""

    number: int
    spec: TrimmedPodSpec
    labels: Mapping[str, str] = {}


class ForeignGang(NamedTuple):
    """A gang of another system, such as Volcano or Kueue. It has the name of its object.

    `minimum` is how many Pods it needs, or with `subgroups` how many of those right below it (None: all).
    `owners` are uids of objects whose Pods belong to it though they do not name it. `priority_class` is that
    of its object, where it has one; its Pods have a priority in any case. `pod_sets` are known for gangs
    that may have no Pods while they wait. If they are not, `requests` can have what all its Pods request
    together. `not_judged` are the fields that it sets, that limit where its Pods go, and that are not read.
    `unplaceable` is a field that requires a topology, but names no node label. A gang `is_inferred` if its
    object is for quota, and no user has asked for a gang. `task_minimums` has the Pods of each task that
    belong to the minimum.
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


def gang_size_annotation(pod: TrimmedPod, annotation: str) -> int | None:
    """The number of Pods in an annotation of `pod`; None if it has none, or one that no gang can have."""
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
        """Whether its controllers set and remove the scheduling gate `name`."""
        return bool(self.gate) and name.startswith(self.gate)

    def reactivation_advice(self, name: str, reason: str) -> str:
        """Return what users must do if the system does not try the gang `name` again; empty if it does.

        `reason` is that of the verdict that the gang is not admitted.
        """
        return ""

    def parse_gang(self, metadata: TrimmedMetadata, body: dict[str, Any]) -> ForeignGang:
        """Return the gang that an object stands for. `body` is the whole object, without null fields."""
        raise NotImplementedError(f"no objects of {self.system} are gangs")

    @abstractmethod
    def gang_name_of(self, pod: TrimmedPod) -> str | None:
        """Return the name of the gang that `pod` names, in its own namespace; None if it names none."""

    def owner_uids_of(self, pod: TrimmedPod) -> Iterable[str]:
        """Return the uids of the objects that may own `pod` and be owners of a gang."""
        return ()

    def gang_implied_by(self, pod: TrimmedPod) -> ForeignGang | None:
        """Return the gang that the metadata of `pod` implies, for a gang that has no object (yet)."""
        return None

    def verdict_from_event(self, event: TrimmedEvent) -> ReportedVerdict | None:
        """Return what a Kubernetes Event of its scheduler adds to the conditions of the Event's object."""
        return kube_scheduler_event_verdict(event)
