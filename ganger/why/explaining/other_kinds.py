"""Explains nodes, and kinds of objects that are not scheduled."""

from ganger.domain.describing.figures import Capacity, OnNode, VerdictKind
from ganger.domain.kube.node_facts import NodeFacts
from ganger.domain.kube.resources import PODS, quantity_of
from ganger.domain.kube.taints import written
from ganger.domain.kube.times import rfc3339_micro
from ganger.domain.kube.wording import named, number_of, so_many
from ganger.domain.state.objects import NodeRecord, StoredObject
from ganger.domain.state.state import State
from ganger.why.explaining.analysis import Analysis
from ganger.why.explaining.question import Question, ref_of
from ganger.why.explaining.volumes.unbound import binding_of


def explain_node(question: Question, record: NodeRecord) -> Analysis:
    """Capacity and Pods of the node, and why it accepts no Pods, if so."""
    state = question.state
    facts = state.nodes.facts(record.key)
    pods = sorted(
        (pod for pod in state.pods.values() if pod.node == record.key and not pod.terminal),
        key=lambda pod: pod.arrival,
    )
    note = f"{so_many(len(pods), 'Pod')} {number_of(len(pods), 'is', 'are')} on it"
    if facts.unschedulable:
        note += "; it is cordoned (spec.unschedulable)"
    if facts.taints:
        note += f"; its taints are {', '.join(map(written, facts.taints))}"
    return Analysis(
        object=ref_of("Node", record.key, record.uid),
        at=question.at,
        verdict=VerdictKind.UNSCHEDULABLE if facts.unschedulable else VerdictKind.PRESENT,
        note=note,
        bound=(OnNode(node=record.key, pods=tuple(pod.key for pod in pods)),) if pods else (),
        since=rfc3339_micro(record.created_us),
        capacity=_capacity(state, facts),
    )


def _capacity(state: State, facts: NodeFacts) -> tuple[Capacity, ...]:
    """Each resource of a node, `pods` first."""
    used = state.nodes.used(facts.name)
    capacity = []
    for resource in sorted(facts.allocatable, key=lambda name: (name != PODS, name)):
        has, taken = int(facts.allocatable[resource]), used.get(resource, 0)
        capacity.append(
            Capacity(
                name=resource,
                allocatable=quantity_of(resource, has),
                used=quantity_of(resource, taken),
                free=quantity_of(resource, max(has - taken, 0)),
            )
        )
    return tuple(capacity)


def explain_kept(question: Question, kind: str, kept: StoredObject) -> Analysis:
    """An object that is not scheduled."""
    note = "it exists; this kind of object is not scheduled"
    if kind == "PriorityClass":
        note = f"it gives priority {question.state.priority_classes[kept.key].value}"
    if kind == "PersistentVolumeClaim":
        note = _volume_claim_note(question.state, kept.key)
    return Analysis(
        object=ref_of(kind, kept.key, kept.uid),
        at=question.at,
        verdict=VerdictKind.PRESENT,
        note=note,
        since=rfc3339_micro(kept.created_us),
    )


def _volume_claim_note(state: State, key: str) -> str:
    note = f"it {binding_of(state, state.volumes.claims[key])}"
    pods = {
        *state.claims.cluster.users.get(key, ()),
        *state.claims.pending_for(f"PersistentVolumeClaim/{key}"),
    }
    return f"{note}; used by Pod {named(sorted(pods))}" if pods else note
