"""Finds the services that came or grew in the last seven days. A service is a job whose Pods never end.

If the log has the service's object, its number of wanted Pods shows the growth. Otherwise, as for a
DaemonSet, the Pods show it: a Pod that replaced another counts as old as that one.
"""

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final, NamedTuple

from msgspec import UNSET

from ganger.domain.describing.field_changes import changed_fields
from ganger.domain.describing.writers import writer_of
from ganger.domain.findings.changes import Action, Change
from ganger.domain.findings.edits import Manifest
from ganger.domain.findings.phrase import Ref
from ganger.domain.kube.times import SECOND
from ganger.domain.log.events import PodAdded, PodUpdated
from ganger.domain.log.upcasters import EVENT_READER
from ganger.domain.state.objects import Pod
from ganger.domain.state.wanted_pods import SUMMARY
from ganger.domain.workloads.jobs.owners import OwnerMetadata
from ganger.history.followed_pods import decode_in_order, follow_pods
from ganger.history.recent_versions import RecentVersions, Version, is_dump
from ganger.why.case.case import SCHEDULED_KINDS, Case
from ganger.why.checks.awaited.ending_jobs import pod_will_end
from ganger.worker.object_views import manifest_in

_BURST_US: Final = 10 * SECOND
"""New Pods that follow each other within this time are one growth."""
_REPLACEMENT_US: Final = 600 * SECOND
"""A Pod that comes later than this after another was deleted does not replace it."""
_MAX_NAME_PREFIX: Final = 58
"""An API server cuts a longer `generateName`."""


class _Growth(NamedTuple):
    """A step by which a service went from `before` to `after` Pods."""

    position: int
    at: int
    before: int
    after: int
    writer: str | None = None


def grown_services(case: Case, stop: Callable[[], None]) -> list[Change]:
    """Return each growth whose Pods are still on nodes, the oldest first. `stop` raises to end the search."""
    if is_dump(case.cluster, case.state):
        return []
    week = RecentVersions(case.cluster.log, case.state, case.now, stop)
    changes: list[Change] = []
    without_object = {}
    for service, pods in _services_with_new_pods(case, week).items():
        kind = _kind_with_wanted_pods(case, service)
        if kind is None:
            without_object[service] = pods
            continue
        growths = _growths_of_object(week, week.of_objects(kind, [service.key]))
        bound = [pod for pod in pods if pod.node is not None and _stays(pod)]
        changes += _changes_of(kind, service, growths, bound)
    for service, lives in _dated_pods(case, week, without_object).items():
        changes += _changes_by_pods(week, service, lives)
    return sorted(changes, key=lambda change: change.position)


def _services_with_new_pods(case: Case, week: RecentVersions) -> dict[Ref, list[Pod]]:
    """Return all Pods of each service that has a new Pod on a node, the oldest first."""
    services = set()
    for pod in case.state.bound_pods():
        week.stop()
        if week.is_new(pod.arrival, pod.created_us) and not pod_will_end(case, pod):
            services.add(case.job_of(pod))
    namespaces = {service.namespace for service in services}
    nearby = (pod for pod in case.state.pods.values() if pod.namespace in namespaces)
    pods = defaultdict(list)
    for pod in sorted(nearby, key=lambda pod: pod.arrival):
        if (job := case.job_of(pod)) in services:
            pods[job].append(pod)
    return pods


def _stays(pod: Pod) -> bool:
    return pod.deletion is None and not pod.terminal


def _changes_of(kind: str, service: Ref, growths: Iterable[_Growth], pods: Sequence[Pod]) -> Iterator[Change]:
    """Give each growth its part of `pods`, which are in the order of their age."""
    for growth in growths:
        if added := tuple(pod.key for pod in pods[growth.before : growth.after] if pod.node is not None):
            yield Change(
                action=Action.GREW,
                kind=kind,
                ref=service,
                position=growth.position,
                at=growth.at,
                writer=growth.writer,
                pods=added,
                pods_before=growth.before,
            )


def _kind_with_wanted_pods(case: Case, service: Ref) -> str | None:
    """Return the service's kind with its API group; None unless the log says how many Pods it wants."""
    for kind, objects in case.state.read_objects.items():
        found = objects.get(service.key) if kind.partition(".")[0] == service.kind else None
        if found is not None and _wanted_pods(found.manifest) is not None:
            return kind
    return None


def _wanted_pods(manifest: Manifest) -> int | None:
    """Return None if the number is unknown, or if the service is being deleted and may be created again."""
    wanted: int | None = manifest.get(SUMMARY, {}).get("wantedPods")
    return None if manifest["metadata"].get("deletionTimestamp") else wanted


def _growths_of_object(week: RecentVersions, versions: Iterable[Version]) -> list[_Growth]:
    """Return the rises of the wanted Pods, as far as they were not taken back."""
    growths: list[_Growth] = []
    previous: Manifest | None = None
    before = 0
    for kind, _, event, manifest in versions:
        if manifest is None or (wanted := _wanted_pods(manifest)) is None:
            continue
        if wanted < before:
            growths = [
                each._replace(after=min(each.after, wanted)) for each in growths if each.before < wanted
            ]
        elif previous is None and week.is_creation(event, manifest):
            growths.append(_Growth(event.position, event.at, 0, wanted, writer_of(event, None)))
        elif previous is not None and wanted > before:
            fields = changed_fields(kind, previous, manifest)
            writers = {writer_of(event, field) for field in fields if field.path[0] == "spec"}
            writer = writers.pop() if len(writers) == 1 else None
            growths.append(_Growth(event.position, event.at, before, wanted, writer))
        previous, before = manifest, wanted
    return growths


class _Moment(NamedTuple):
    """The event with which a Pod was created, or ended."""

    position: int
    at: int
    writer: str | None = None


_OLD: Final = _Moment(0, 0)


@dataclass
class _DatedPod:
    """A Pod that has an `end`, or a `pod` that stays. `origin` is its creation, or that of a predecessor."""

    origin: _Moment
    node: str | None = None
    end: _Moment | None = None
    pod: Pod | None = None


def _dated_pods(
    case: Case, week: RecentVersions, services: Mapping[Ref, Sequence[Pod]]
) -> dict[Ref, list[_DatedPod]]:
    """Return the Pods that each service has, or has had in the week."""
    service_of = {pod.subject: service for service, pods in services.items() for pod in pods}
    for service, pods in services.items():
        if service.kind not in SCHEDULED_KINDS:
            manifests = case.manifests_at([pod.manifest for pod in pods])
            owners = set(map(_owner_name, manifests.values()))
            service_of |= dict.fromkeys(_former_pods(case, week, service.namespace, owners), service)
    history = []
    for _, stored in week.log.events_with_their_subject(list(service_of), until=case.state.position):
        week.stop()
        history.append(stored)
    events = {event.position: event for event in decode_in_order(history)}
    followed = follow_pods(case.cluster, list(events.values()))
    last_positions = {life.uid: position for position, (life, _) in followed.stages.items()}
    dated: dict[Ref, list[_DatedPod]] = defaultdict(list)
    for life in followed.lives:
        pod = _DatedPod(_OLD, life.node)
        if week.is_new(life.position, life.created) and (added := events.get(life.position)):
            pod.origin = _Moment(added.position, added.at, writer_of(added, None))
        if life.ended is None:
            pod.pod = case.state.pods.get(life.key)
        else:
            pod.end = _Moment(last_positions[life.uid], life.removed or case.now)
        if life.removed is None or last_positions[life.uid] > week.after:
            dated[service_of[f"Pod/{life.key}"]].append(pod)
    return dated


def _owner_name(pod: Mapping[str, Any]) -> str:
    """Return the name of the Pod's controller, which a rollout keeps; without one, that of the Pod."""
    metadata = OwnerMetadata.from_metadata(pod["metadata"])
    if not metadata.owners:
        return str(pod["metadata"]["name"])
    return (metadata.parent_by_labels(metadata.owners[0]) or metadata.owners[0]).name


def _former_pods(case: Case, week: RecentVersions, namespace: str, owners: set[str]) -> Iterator[str]:
    """Yield the subjects of the Pods of `owners` that were deleted in the week. They begin with that name."""
    log, until = week.log, case.state.position
    prefixes = {f"Pod/{namespace}/{owner[:_MAX_NAME_PREFIX]}" for owner in owners}
    pods = sorted({pod for prefix in prefixes for pod in log.subjects_with_prefix(prefix)})
    gone = [pod for pod in pods if pod.removeprefix("Pod/") not in case.state.pods]
    recent = set()
    for subject, _ in log.events_with_their_subject(gone, after=week.after, until=until):
        week.stop()
        recent.add(subject)
    for subject, stored in log.events_with_their_subject(sorted(recent), until=until):
        week.stop()
        event = EVENT_READER.decode_event(stored.type, stored.line)
        payload = event.payload
        has_manifest = isinstance(payload, PodAdded | PodUpdated) and payload.object is not UNSET
        if has_manifest and _owner_name(manifest_in(event)) in owners:
            yield subject


def _changes_by_pods(week: RecentVersions, service: Ref, lives: Sequence[_DatedPod]) -> Iterator[Change]:
    if service.kind == "DaemonSet":
        _date_by_node(week, lives)
    else:
        _date_by_count(lives)
    staying = sorted((each for each in lives if each.pod), key=lambda each: each.origin.position)
    growths: list[_Growth] = []
    previous = _OLD
    for count, origin in enumerate(each.origin for each in staying):
        if growths and origin.at - previous.at <= _BURST_US:
            growths[-1] = growths[-1]._replace(after=count + 1)
        elif origin is not _OLD:
            growths.append(_Growth(origin.position, origin.at, count, count + 1, origin.writer))
        previous = origin
    return _changes_of(service.kind, service, growths, [each.pod for each in staying if each.pod])


def _date_by_node(week: RecentVersions, lives: Sequence[_DatedPod]) -> None:
    """Date a DaemonSet's Pod as the first on its node; on a node that joined later, as the first of all."""
    oldest_first = sorted(lives, key=lambda life: life.origin.position)
    first = oldest_first[0].origin
    first_on_node: dict[str | None, _Moment] = {}
    for life in oldest_first:
        node = week.state.node_records.get(life.node or "")
        has_joined = node is None or (
            week.is_new(node.arrival, node.created_us) and node.arrival > first.position
        )
        life.origin = first if has_joined else first_on_node.setdefault(life.node, life.origin)


def _date_by_count(lives: Sequence[_DatedPod]) -> None:
    """Date the n-th oldest Pod that stays by the creation since which the service has had n Pods.

    A short dip does not count, so a rollout or a replaced Pod changes no date.
    """
    steps = [(life.origin, True) for life in lives] + [(life.end, False) for life in lives if life.end]
    count = 0
    reached: dict[int, _Moment] = {}
    left_at: dict[int, int] = {}
    for moment, is_creation in sorted(steps, key=lambda step: step[0].position):
        if is_creation:
            count += 1
            if count not in reached or moment.at - left_at[count] > _REPLACEMENT_US:
                reached[count] = moment
        else:
            left_at[count] = moment.at
            count -= 1
    for count, life in enumerate((each for each in lives if each.pod), start=1):
        life.origin = reached[count]
