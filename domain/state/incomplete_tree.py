"""Incomplete trees: the condition that their Pods get after some minutes (KEP-6012).

It follows from the State and the time, so that no event is needed for it. A change that would end it stores
it first, since Kubernetes does not take it back (`reducer._keep_condition`). Where ganger schedules a real
cluster, the Pods have the condition at once: nothing else tells their owner why they wait.
"""

from msgspec.structs import replace

from ganger.domain.state.group_forest import MOST_LEVELS, Chain, Flaw
from ganger.domain.state.objects import POD_GROUP, Condition, Pod
from ganger.domain.state.queue import OWN_PLUGIN, Entity
from ganger.domain.state.state import State


def flaw_of(chain: Chain) -> str:
    """Why `chain` does not lead to a root."""
    match chain.flaw:
        case Flaw.MISSING:
            assert chain.missing is not None
            kind, _, key = chain.missing.partition("/")
            called = "pod group" if kind == POD_GROUP else "composite pod group"
            return f"{called} {key} not found in workload forest"
        case Flaw.RING:
            names = [group.name for group in chain.groups]
            return f"cycle detected in hierarchy: {' -> '.join([*names, str(chain.groups[-1].parent)])}"
        case _:
            return f"hierarchy depth {len(chain.groups)} exceeds maximum tree depth {MOST_LEVELS}"


def reports_incomplete(entity: Entity, now: int) -> bool:
    """Whether the Pods of `entity` have the condition at `now`."""
    return entity.reports_incomplete_us is not None and now >= entity.reports_incomplete_us


def reported(state: State, entity: Entity, pod: Pod) -> Condition:
    """The condition with which `pod` reports that the tree of its `entity` is incomplete."""
    assert pod.group is not None
    assert entity.reports_incomplete_us is not None
    assert entity.gate is not None
    began = pod.queued_us if state.schedules else max(entity.reports_incomplete_us, pod.queued_us)
    text = entity.gate.text if entity.gate.plugin == OWN_PLUGIN else flaw_of(state.root_of(pod.group))
    before = pod.condition
    same = before is not None and before.status == "False"
    since = before.since if before is not None and same else began
    return Condition("False", "Unschedulable", text, since, pod.generation)


def as_of(state: State, pod: Pod, now: int) -> Pod:
    """`pod` with the condition that it has at `now`: often `pod` itself."""
    entity = None if pod.group is None else state.entity_of(pod)
    if entity is None or entity.reports_incomplete_us is None:
        return pod
    has_it = state.schedules or reports_incomplete(entity, now)
    return replace(pod, condition=reported(state, entity, pod)) if has_it else pod
