"""Objects that would be made, as the events that a recorder would write when it sees them.

So a planned Pod finds its gang by the code by which a real one does.
"""

from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from msgspec import Raw, json

from ganger.domain import events as ev
from ganger.domain.errors import BadRequest
from ganger.domain.events.envelope import canonical_json
from ganger.domain.state.group_terms import scheduled_manifest
from ganger.domain.state.state import State
from ganger.interpreting.observing.observer import Observation, Observer
from ganger.interpreting.workloads.jobs.registry import readers_in
from ganger.trial.trial import Trial


def observed_events_for(
    trial: Trial, objects: Iterable[Mapping[str, Any]], existing_jobs: Iterable[Mapping[str, Any]] = ()
) -> list[ev.Payload]:
    """Return the events that a recorder would write on seeing these objects. The Trial is not changed.

    `existing_jobs` are manifests of jobs that already exist, and yield no events. Raises BadRequest for an
    invalid object.
    """
    state = trial.state
    observer = Observer(schedules=lambda: state.schedules, readers=lambda: readers_in(state))

    def observe(manifest: Mapping[str, Any]) -> Iterator[ev.Payload]:
        group, _, version = str(manifest["apiVersion"]).rpartition("/")
        seen = Observation("ADDED", group, manifest["kind"], dict(manifest), version=version)
        return observer.observe(seen, trial.now)

    for job in existing_jobs:
        list(observe(job))
    payloads = [payload for manifest in objects for payload in observe(manifest)]
    for payload in payloads:
        if isinstance(payload, ev.NotUnderstood):
            raise BadRequest(f'{payload.kind} "{payload.key.rpartition("/")[2]}" is invalid: {payload.error}')
    return [
        *(_as_update_if_exists(state, each) for each in payloads),
        *gang_priority_updates(trial, payloads),
    ]


def _as_update_if_exists(state: State, payload: ev.Payload) -> ev.Payload:
    """Turn an "added" event into an "updated" event if the Pod or group already exists.

    The new Observer has not seen the objects of `state`, so it reports each of them as added.
    """
    if isinstance(payload, ev.PodAdded) and payload.key in state.pods:
        return ev.PodUpdated(key=payload.key, group=payload.group, object=payload.object)
    if not isinstance(payload, ev.Added | ev.Updated) or not isinstance(payload.object, Raw):
        return payload
    kind = ev.kind_of(payload)
    if (group := state.group_of(f"{kind}/{payload.key}") if kind.endswith("PodGroup") else None) is None:
        return payload
    manifest = json.decode(scheduled_manifest(payload))
    manifest["metadata"]["uid"] = group.uid
    fields: dict[str, Any] = {"key": payload.key, "object": Raw(canonical_json(manifest))}
    return ev.PAYLOADS[f"{kind}Updated"](**fields)


def gang_priority_updates(trial: Trial, payloads: list[ev.Payload]) -> Iterator[ev.Payload]:
    """Yield events that give another system's empty gang the highest priority among its new Pods."""
    state, highest = trial.state, dict[str, int]()
    made = {each.key for each in payloads if isinstance(each, ev.PodGroupAdded)}
    for each in payloads:
        if isinstance(each, ev.PodAdded) and each.group in state.groups and each.group not in made:
            priority = json.decode(each.object)["spec"].get("priority") or 0
            highest[each.group] = max(priority, highest.get(each.group, priority))
    for key, priority in highest.items():
        group = state.groups[key]
        if group.foreign and group.priority != priority and not state.members_of(key).created_count:
            manifest = trial.manifest_at(group.manifest)
            body = {**manifest, "spec": {**manifest["spec"], "priority": priority}}
            yield ev.PodGroupUpdated(key=key, object=Raw(canonical_json(body)))
