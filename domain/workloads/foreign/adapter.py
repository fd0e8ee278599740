"""What an adapter tells of the gangs of another system.

The rest of ganger knows one kind of gang. An adapter reads the objects of its system and says which gangs
they are, which Pods belong to them, and what their scheduler says. Nothing of it gets further than the log.
"""

import re
from abc import ABC, abstractmethod
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, ClassVar, NamedTuple

from ganger.domain.state.objects import Rack
from ganger.domain.workloads.kept.kept_objects import Kept, KeptEvent, KeptMetadata, KeptPod, KeptPodSpec
from ganger.domain.workloads.kept.verdicts import Verdict, repeated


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
    preference: Rack | None = None


class PodSet(NamedTuple):
    """A `number` of Pods that a gang is to have, and what they all say."""

    number: int
    spec: KeptPodSpec
    labels: Mapping[str, str] = {}


class ForeignGang(NamedTuple):
    """A gang, which has the name of its object.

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
    verdicts: Sequence[Verdict] = ()
    priority_class: str = ""
    owners: Sequence[str] = ()
    subgroups: Sequence[SubGroup] = ()
    topology_key: str | None = None
    pod_sets: Sequence[PodSet] = ()
    requests: Mapping[str, str] = {}
    not_judged: Sequence[str] = ()
    unplaceable: str = ""
    is_inferred: bool = False
    preference: Rack | None = None
    task_minimums: Mapping[str, int] = {}


def size_in(pod: KeptPod, annotation: str) -> int | None:
    """The number of Pods in an annotation of `pod`; None if it has none, or one that no gang can have."""
    text = (pod.metadata.annotations or {}).get(annotation, "")
    return int(text) if re.fullmatch("[0-9]{1,9}", text) else None


class Adapter(ABC):
    """Reads the objects of one system."""

    system: ClassVar[str]
    """What people call it: `Volcano`."""

    kinds: ClassVar[frozenset[tuple[str, str]]] = frozenset()
    """The API group and kind of the objects that are gangs."""

    form: ClassVar[type[Kept]] = Kept
    """The fields that `gang` reads of such an object. A dump has no others."""

    schedulers: ClassVar[frozenset[str]] = frozenset()
    """What its scheduler and its controllers call themselves in `schedulerName` and in Events."""

    has_queues: ClassVar[bool] = False
    """Whether its scheduler refuses Pods for which there is room, because of the quota of their queue."""

    schedules: ClassVar[bool] = True
    """Whether its own scheduler places the Pods. Otherwise they start one by one."""

    minimum_is_size: ClassVar[bool] = False
    """Whether the minimum of a gang follows from the size of its job, so that it cannot be lowered alone."""

    gate: ClassVar[str] = ""
    """What the names of the scheduling gates begin with that its controllers set and remove."""

    not_admitted: ClassVar[str] = "not admitted"
    """What is said of a gang that may not have Pods yet, or whose Pods may not be scheduled yet."""

    lets_go: ClassVar[str] = "it is admitted"
    """What its system does to a gang that it holds, so that this can have Pods: `Kueue admits it`."""

    vague: ClassVar[re.Pattern[str] | None] = None
    """Messages that say that a Pod did not start, but not why."""

    no_room: ClassVar[re.Pattern[str] | None] = None
    """Messages with which a system that places no Pods holds a gang because the nodes lack room."""

    requests_in: ClassVar[tuple[str, ...]] = ()
    """Annotations in which a Pod asks its scheduler for something that is no resource."""

    topology_aliases: ClassVar[str] = ""
    """The kind whose objects can give other names to the labels of nodes."""

    def owns_gate(self, name: str) -> bool:
        """Whether its controllers set and remove the scheduling gate `name`."""
        return bool(self.gate) and name.startswith(self.gate)

    def given_up(self, name: str, reason: str) -> str:
        """What users have to do if the system does not try the gang `name` again; empty if it does.

        `reason` is that of the verdict that the gang is not admitted.
        """
        return ""

    def gang(self, metadata: KeptMetadata, body: dict[str, Any]) -> ForeignGang:
        """The gang that an object is, of which `body` is all it says without null fields."""
        raise NotImplementedError(f"no objects of {self.system} are gangs")

    @abstractmethod
    def gang_of(self, pod: KeptPod) -> str | None:
        """The name of the gang that `pod` says it belongs to, in its own namespace; None if it names none."""

    def owners_of(self, pod: KeptPod) -> Iterable[str]:
        """The uids of what may own `pod` and be owned by a gang."""
        return ()

    def implied_by(self, pod: KeptPod) -> ForeignGang | None:
        """What `pod` says of its gang, which has no object, or none yet."""
        return None

    def said(self, event: KeptEvent) -> Verdict | None:
        """What a Kubernetes Event of its scheduler adds to the conditions of the object that it is about."""
        return repeated(event)
