"""The placement analysis: where a Pod or a group stands with the scheduler, as figures and Phrases.

It is for no reader yet. Its plain strings name only objects of its own namespace, and cluster-wide ones.
Whatever can name an object of another namespace is a subject or a Phrase.
"""

from typing import NamedTuple

import msgspec

from ganger.domain.kube.phrase import Audience, Phrase, Ref, join_phrases, phrase
from ganger.interpreting.describing.figures.attempts import Attempt, Placement, Shape
from ganger.interpreting.describing.figures.causes import Cause, CauseKind, Gate
from ganger.interpreting.describing.figures.groups import Quorum, TreeNode
from ganger.interpreting.describing.figures.node_overview import NodeOverview
from ganger.interpreting.describing.figures.node_use import Capacity, OnNode, PodPlacement
from ganger.interpreting.describing.figures.preemption import Eviction, Preemption
from ganger.interpreting.describing.figures.references import LogMoment, ObjectRef
from ganger.interpreting.describing.figures.rivals import QueuePlace
from ganger.interpreting.describing.figures.verdicts import VerdictKind


class RootCause(msgspec.Struct, frozen=True, kw_only=True):
    """The reason why a Pod or a tree of groups was gated or refused. Each of `clauses` is one fact.

    The first clause is the `summary`: a sentence that is clear on its own, and names none of the job's Pods.
    `absent` are needed objects that do not exist. `Cause`, the rendered form, describes the other fields.
    """

    kind: CauseKind
    path: tuple[str, ...]
    clauses: tuple[Phrase, ...]
    objects: tuple[str, ...] = ()
    pods: tuple[str, ...] = ()
    resource: str | None = None
    domain: str | None = None
    topology_key: str | None = None
    absent: tuple[Ref, ...] = ()
    remarks: tuple[Phrase, ...] = ()
    """The facts that a count of room does not show, such as why some devices cannot be used."""
    has_other_rules: bool = False
    """Whether a node was refused by a rule that no count of room knows, such as anti-affinity."""
    kind_on_nodes: CauseKind | None = None
    """What keeps a group's Pod from the nodes that were tried, also if `kind` is the group's topology."""
    has_unusable_claim: bool = False
    """Whether a claim has stopped the Pod before any node was tried."""

    @property
    def summary(self) -> Phrase:
        return self.clauses[0]

    @property
    def details(self) -> tuple[Phrase, ...]:
        """The facts that the summary leaves out."""
        return self.clauses[1:]

    @property
    def is_outright(self) -> bool:
        """Whether no node is to blame, so that no free capacity would help."""
        return self.kind is CauseKind.MEMBERS or self.has_unusable_claim

    @property
    def phrase(self) -> Phrase:
        return join_phrases(self.clauses, "; ")

    def render_for(self, audience: Audience) -> Cause:
        return Cause(
            kind=self.kind,
            path=self.path,
            text=audience.render(self.phrase),
            clauses=tuple(map(audience.render, self.clauses)),
            objects=tuple(filter(audience.sees, self.objects)),
            pods=self.pods,
            resource=self.resource,
            domain=self.domain,
            topology_key=self.topology_key,
        )


class RefusedShape(NamedTuple):
    """Equal Pods that did not fit, and the taints, labels, ports and other Pods that are in their way."""

    shape: Shape
    obstacles: tuple[Phrase, ...]

    def render_for(self, audience: Audience) -> Shape:
        return msgspec.structs.replace(self.shape, obstacles=tuple(map(audience.render, self.obstacles)))


class Analysis(msgspec.Struct, frozen=True, kw_only=True):
    """The scheduler's view of one object: its queue state, its last attempt, and why it was refused.

    Queue: `entity` is what waits for the object, such as its group, with the queue state `lane`. It was tried
    `attempts` times. `next_try` is the earliest time of the next attempt, None if it needs an event;
    `woken_by` are the events that can cause it.

    Members: `bound` says on which nodes Pods are, `since` when. In a refused attempt, `fitted` members fit,
    and `untried` ones were not tried. `group` is the subject of a Pod's group, `tree` its tree of groups.

    Refusal: `cause` is what decided it, `placements` are the topology domains in which the groups did not
    fit. `lean`: the tree would have started with `siblings: lean`. `proof` is `infeasible` if no placement
    exists, for the reason `proof_by`, else `notFound`; None if nothing was refused. `missed` is a placement
    that exists but that the scheduler did not find. `search_stopped`: the limit ended a search of the
    attempt, and no proof makes up for that. It may not preempt before `paused_until`.

    Details need the attempt to be repeated. `not_repeated` says that other rules made it, `plugin_error` that
    a plugin of another package cannot be used. `looks` has per-node results, from detail level 2 on.
    `evicted` says which entity preempted the object. `capacity` is that of a node.

    `summary` is the scheduler's message, `note` one sentence about the present state. `awaited` names the
    victims that have not ended yet. `reservation_clause` is the part of `note` about its reserved nodes.
    """

    object: ObjectRef
    at: LogMoment
    verdict: VerdictKind
    summary: str = ""
    note: str = ""
    reservation_clause: str = ""
    awaited: Phrase = ()
    entity: str | None = None
    lane: str | None = None
    attempts: int = 0
    next_try: str | None = None
    woken_by: tuple[str, ...] = ()
    hold: Gate | None = None
    line: QueuePlace | None = None
    quorum: Quorum | None = None
    attempt: Attempt | None = None
    refused: tuple[RefusedShape, ...] = ()
    fitted: tuple[str, ...] = ()
    untried: tuple[str, ...] = ()
    group: str | None = None
    tree: TreeNode | None = None
    cause: RootCause | None = None
    placements: tuple[Placement, ...] = ()
    lean: bool = False
    preemption: Preemption | None = None
    paused_until: int | None = None
    evicted: Eviction | None = None
    looks: tuple[NodeOverview, ...] = ()
    proof: str | None = None
    proof_by: str | None = None
    missed: tuple[PodPlacement, ...] = ()
    search_stopped: bool = False
    plugin_error: str = ""
    not_repeated: str = ""
    bound: tuple[OnNode, ...] = ()
    since: str | None = None
    phase: str | None = None
    capacity: tuple[Capacity, ...] = ()


class ClaimObstacle(NamedTuple):
    """An explanation about the volumes or devices of a refused Pod.

    `text` is one sentence with the cause, and `more` has further facts.
    `objects` are the objects that these name. `resource` is lacking on the nodes that reach the volume.
    `absent` are the objects that it needs and that do not exist.
    With `is_about_room`, it says only what a shortage says too, if there is a count.
    """

    text: str | Phrase
    objects: tuple[str, ...] = ()
    resource: str | None = None
    absent: tuple[Ref, ...] = ()
    is_about_room: bool = False
    more: tuple[str, ...] = ()

    @property
    def facts(self) -> tuple[Phrase, ...]:
        return tuple(map(phrase, (self.text, *self.more)))
