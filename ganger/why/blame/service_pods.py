"""Reads the Pods that services have, or have had in the last seven days."""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final, NamedTuple

from msgspec import UNSET

from ganger.domain.events import Event, PodAdded, PodUpdated
from ganger.domain.events.upcasters import EVENT_READER
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.times import SECOND
from ganger.domain.objects import Pod
from ganger.history.followed_pods import decode_in_order, follow_pods
from ganger.history.recent_versions import RecentVersions
from ganger.interpreting.admission.api_types.meta import MAX_GENERATED_PREFIX
from ganger.interpreting.describing.writers import writer_of
from ganger.interpreting.workloads.jobs.owners import OwnerMetadata
from ganger.why.case.case import SCHEDULED_KINDS, Case
from ganger.worker.object_views import manifest_in

KINDS_WITH_ONE_ROLE: Final = ("DaemonSet", "Deployment", "ReplicaSet", "StatefulSet")
WATCH_LAG_US: Final = 10 * SECOND
"""The log can have a Pod so long before the edit that caused it."""


class Moment(NamedTuple):
    """The event with which a Pod was created, changed or ended."""

    position: int
    at: int
    writer: str | None = None


OLD: Final = Moment(0, 0)


@dataclass
class DatedPod:
    """A Pod that has an `end`, or a `pod` that stays. `origin` is its creation, or that of a predecessor."""

    name: str
    versions: list[tuple[Moment, Event]]
    """The events with its manifests."""
    origin: Moment
    node: str | None = None
    end: Moment | None = None
    pod: Pod | None = None


def dated_pods(
    case: Case, week: RecentVersions, services: Mapping[Ref, Sequence[Pod]]
) -> dict[Ref, list[DatedPod]]:
    """Return the Pods that each service has, or has had in the week."""
    service_of = {pod.subject: service for service, pods in services.items() for pod in pods}
    for service, pods in services.items():
        if service.kind not in SCHEDULED_KINDS:
            manifests = case.manifests_at([pod.manifest for pod in pods])
            owners = set(map(_owner_name, manifests.values())) or {service.name}
            service_of |= dict.fromkeys(_former_pods(case, week, service.namespace, owners), service)
    history = []
    for _, stored in week.log.events_with_their_subject(list(service_of), until=case.state.position):
        week.stop()
        history.append(stored)
    events = {event.position: event for event in decode_in_order(history)}
    followed = follow_pods(case.cluster, list(events.values()))
    last_positions = {life.uid: position for position, (life, _) in followed.stages.items()}
    manifest_events = defaultdict(list)
    for position, (life, _) in followed.stages.items():
        if position in events and _has_manifest(events[position]):
            manifest_events[life.uid].append(events[position])
    dated: dict[Ref, list[DatedPod]] = defaultdict(list)
    for life in followed.lives:
        is_new = week.is_new(life.position, life.created)
        old_until = week.after if is_new else max(week.after, life.position)
        versions = [(_moment_of(event, old_until), event) for event in manifest_events[life.uid]]
        pod = DatedPod(life.name, versions, OLD, life.node)
        if added := events.get(life.position):
            pod.origin = _moment_of(added, old_until)
        if life.ended is None:
            pod.pod = case.state.pods.get(life.key)
        else:
            pod.end = Moment(last_positions[life.uid], life.removed or case.now)
        if life.removed is None or last_positions[life.uid] > week.after:
            dated[service_of[f"Pod/{life.key}"]].append(pod)
    return dated


def _moment_of(event: Event, old_until: int) -> Moment:
    return Moment(event.position, event.at, writer_of(event, None)) if event.position > old_until else OLD


def _has_manifest(event: Event) -> bool:
    return isinstance(event.payload, PodAdded | PodUpdated) and event.payload.object is not UNSET


def _owner_name(pod: Mapping[str, Any]) -> str:
    """Return the name of the Pod's controller, which a rollout keeps; without one, that of the Pod."""
    metadata = OwnerMetadata.from_metadata(pod["metadata"])
    if not metadata.owners:
        return str(pod["metadata"]["name"])
    return (metadata.parent_by_labels(metadata.owners[0]) or metadata.owners[0]).name


def _former_pods(case: Case, week: RecentVersions, namespace: str, owners: set[str]) -> Iterator[str]:
    """Yield the subjects of the Pods of `owners` that were deleted in the week. They begin with that name."""
    log, until = week.log, case.state.position
    prefixes = {f"Pod/{namespace}/{owner[:MAX_GENERATED_PREFIX]}" for owner in owners}
    pods = sorted({pod for prefix in prefixes for pod in log.subjects_with_prefix(prefix)})
    gone = [pod for pod in pods if pod.removeprefix("Pod/") not in case.state.pods]
    recent = set()
    for subject, _ in log.events_with_their_subject(gone, after=week.after, until=until):
        week.stop()
        recent.add(subject)
    for subject, stored in log.events_with_their_subject(sorted(recent), until=until):
        week.stop()
        event = EVENT_READER.decode_event(stored.type, stored.line)
        if _has_manifest(event) and _owner_name(manifest_in(event)) in owners:
            yield subject
