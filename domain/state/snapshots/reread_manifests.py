"""Completes a State that an earlier release has encoded, from the manifests of its objects.

A log that begins with such a State carries these manifests. So it is decided as the whole log would be.
"""

from collections.abc import Iterable

from msgspec import Raw
from msgspec.structs import replace

from ganger.domain import events as ev
from ganger.domain.kube.kinds import NODE
from ganger.domain.objects import COMPOSITE, POD_GROUP
from ganger.domain.state.snapshots.codec import copy_state
from ganger.domain.state.state import State
from ganger.domain.state.stored_manifests import read_group, read_node, read_pod


def manifest_positions(state: State) -> list[int]:
    """Return the sorted positions of the events that `reread_manifests` needs."""
    kinds = (state.pods, state.groups, state.composites, state.node_records)
    return sorted({record.manifest for records in kinds for record in records.values()} - {0})


def reread_manifests(state: State, events: Iterable[ev.Event]) -> State:
    """Return `state`, which this changes, with the facts that formats before 23 lack."""
    has_new_shapes = False
    for event in events:
        match event.payload:
            case ev.PodAdded(key=key, object=Raw() as raw) | ev.PodUpdated(key=key, object=Raw() as raw):
                has_new_shapes |= _reread_pod(state, key, raw)
            case ev.Added(key=key, object=Raw() as raw) | ev.Updated(key=key, object=Raw() as raw):
                _reread_node_or_group(state, ev.kind_of(event.payload), key, raw)
            case _:
                continue
    return copy_state(state) if has_new_shapes else state  # which counts the Pods by their new shapes


def _reread_pod(state: State, key: str, raw: Raw) -> bool:
    """Return whether the Pod's shape has changed."""
    if (pod := state.pods.get(key)) is None:
        return False
    old, new = pod.spec.shape, state.specs.read(read_pod(raw)).shape
    if (old.features, old.images) == (new.features, new.images):
        return False
    pod.spec = replace(pod.spec, shape=replace(old, features=new.features, images=new.images))
    return True


def _reread_node_or_group(state: State, kind: str, key: str, raw: Raw) -> None:
    is_observed = state.observed is not None
    if kind == NODE.name and key in state.nodes:
        features = read_node(raw, is_observed=is_observed).features
        state.nodes.put(replace(state.nodes.facts(key), features=features))
    elif kind in (POD_GROUP, COMPOSITE) and (group := state.groups_of_kind(kind).get(key)) is not None:
        read = read_group(raw, kind, arrival=0, created_us=0, is_observed=is_observed)
        group.lacks_preemption_policy = read.lacks_preemption_policy
