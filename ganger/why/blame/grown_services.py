"""Finds the services that came, grew or rolled out in the last seven days. A service's Pods never end.

If the log has the service's object, its number of wanted Pods shows the growth. Otherwise, as for a
DaemonSet, the Pods show it: a Pod that replaced another counts as old as that one. A service also grows
if its Pods get larger.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from typing import Final, NamedTuple

from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.times import SECOND
from ganger.domain.objects import Pod
from ganger.domain.state.wanted_pods import SUMMARY
from ganger.history.recent_versions import RecentVersions, Version, is_dump
from ganger.interpreting.describing.field_changes import changed_fields
from ganger.interpreting.describing.writers import writer_of
from ganger.interpreting.findings.changes import Action, Change
from ganger.interpreting.findings.edits import Manifest
from ganger.interpreting.workloads.jobs.lasting_kinds import DAEMON_SET
from ganger.interpreting.workloads.jobs.registry import READERS, readers_in
from ganger.why.blame.larger_pods import Resize, differ_from_templates, enlargements_of, template_resizes
from ganger.why.blame.rollouts import rollouts_of, template_edits
from ganger.why.blame.service_pods import OLD, DatedPod, Moment, dated_pods
from ganger.why.case.case import Case
from ganger.why.checks.awaited.ending_jobs import pod_will_end

_BURST_US: Final = 10 * SECOND
"""New Pods that follow each other within this time are one growth."""
_REPLACEMENT_US: Final = 600 * SECOND
"""A Pod that comes later than this after another was deleted does not replace it."""


class _Growth(NamedTuple):
    """A step by which a service went from `before` to `after` Pods. It has lost `lost` of these since."""

    position: int
    at: int
    before: int
    after: int
    writer: str | None = None
    lost: int = 0
    taken_back: int | None = None

    def after_fall_to(self, wanted: int, at: int) -> _Growth:
        if self.taken_back is not None:
            return self
        lost = max(self.lost, self.after - max(wanted, self.before))
        return self._replace(lost=lost, taken_back=at if wanted <= self.before else None)


def growths_of_services(case: Case, week: RecentVersions, *, of_all: bool = False) -> list[Change]:
    """Return the growths and rollouts in `week`, the oldest first, also if taken back or without a node.

    `of_all` includes the services that have no new Pod on a node now, as far as the log has their objects.
    """
    if is_dump(case.cluster, case.state):
        return []
    services = _services_with_new_pods(case, week)
    kinds = dict(_logged_services(case)) if of_all else {}
    kinds |= {service: kind for service in services if (kind := _kind_with_wanted_pods(case, service))}
    changes: list[Change] = []
    edits: dict[Ref, list[Resize]] = {}
    rollout_edits: dict[Ref, list[Moment]] = {}
    followed = {service: pods for service, pods in services.items() if service not in kinds}
    for service, kind in kinds.items():
        versions = list(week.of_objects(kind, [service.key]))
        if service not in services and not _is_top_level(versions):
            continue
        pods = services.get(service, [])
        bound = [pod for pod in pods if pod.node is not None and _stays(pod)]
        changes += _changes_of(kind, service, _growths_of_object(week, versions), bound)
        reader = readers_in(case.state)[kind]
        edits[service] = list(template_resizes(reader, versions))
        stored = case.state.read_objects.get(kind, {}).get(service.key)
        rollout_edits[service] = list(template_edits(versions))
        is_edited = edits[service] or rollout_edits[service]
        if is_edited or (stored and differ_from_templates(reader, stored.manifest, bound)):
            followed[service] = pods or list(case.for_other_job(service).job.pods if stored else ())
    for service, lives in dated_pods(case, week, followed).items():
        week.stop()
        kind = kinds.get(service, service.kind)
        enlargements = enlargements_of(kind, service, lives, edits.get(service, ()))
        changes += enlargements
        stored = case.state.read_objects.get(kind, {}).get(service.key)
        wanted = _wanted_pods(stored.manifest) if stored else None
        changes += rollouts_of(kind, service, lives, rollout_edits.get(service, ()), enlargements, wanted)
        if service not in kinds:
            changes += _changes_by_pods(week, service, lives)
    return sorted(changes, key=lambda change: change.position)


def _logged_services(case: Case) -> Iterator[tuple[Ref, str]]:
    """Yield each Deployment or the like in the log, and its kind with the API group."""
    for reader in READERS:
        if reader.rolls_out:
            for subject in case.cluster.log.subjects_with_prefix(f"{reader.declared.kind.name}/"):
                yield Ref.parse(subject), reader.declared.name


def _is_top_level(versions: Iterable[Version]) -> bool:
    return any(not each.manifest["metadata"].get("ownerReferences") for each in versions if each.manifest)


def _services_with_new_pods(case: Case, week: RecentVersions) -> dict[Ref, list[Pod]]:
    """Return all Pods of each service that has a new or edited Pod on a node, the oldest first."""
    services = set()
    for pod in case.state.bound_pods():
        week.stop()
        is_edited = pod.manifest > max(pod.arrival, week.after)
        if (is_edited or week.is_new(pod.arrival, pod.created_us)) and not pod_will_end(case, pod):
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
        lasting = pods[growth.before : growth.after - growth.lost]
        yield Change(
            action=Action.GREW,
            kind=kind,
            ref=service,
            position=growth.position,
            at=growth.at,
            writer=growth.writer,
            pods=tuple(pod.key for pod in lasting if pod.node is not None),
            pods_before=growth.before,
            pods_after=growth.after,
            taken_back=growth.taken_back,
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


def _growths_of_object(week: RecentVersions, versions: Sequence[Version]) -> list[_Growth]:
    """Return the rises of the wanted Pods."""
    growths: list[_Growth] = []
    previous: Manifest | None = None
    before = 0
    for kind, _, event, manifest in versions:
        if manifest is None or (wanted := _wanted_pods(manifest)) is None:
            continue
        if wanted < before:
            growths = [each.after_fall_to(wanted, event.at) for each in growths]
        elif previous is None and week.is_creation(event, manifest):
            growths.append(_Growth(event.position, event.at, 0, wanted, writer_of(event, None)))
        elif previous is not None and wanted > before:
            fields = changed_fields(kind, previous, manifest)
            writers = {writer_of(event, field) for field in fields if field.path[0] == "spec"}
            writer = writers.pop() if len(writers) == 1 else None
            growths.append(_Growth(event.position, event.at, before, wanted, writer))
        previous, before = manifest, wanted
    if versions and versions[-1].manifest is None:
        return [each.after_fall_to(0, versions[-1].event.at) for each in growths]
    return growths


def _changes_by_pods(week: RecentVersions, service: Ref, lives: Sequence[DatedPod]) -> Iterator[Change]:
    if service.kind == DAEMON_SET:
        _date_by_node(week, lives)
    else:
        _date_by_count(lives)
    staying = sorted((each for each in lives if each.pod), key=lambda each: each.origin.position)
    growths: list[_Growth] = []
    previous = OLD
    for count, origin in enumerate(each.origin for each in staying):
        if growths and origin.at - previous.at <= _BURST_US:
            growths[-1] = growths[-1]._replace(after=count + 1)
        elif origin is not OLD:
            growths.append(_Growth(origin.position, origin.at, count, count + 1, origin.writer))
        previous = origin
    return _changes_of(service.kind, service, growths, [each.pod for each in staying if each.pod])


def _date_by_node(week: RecentVersions, lives: Sequence[DatedPod]) -> None:
    """Date a DaemonSet's Pod as the first on its node; on a node that joined later, as the first of all."""
    oldest_first = sorted(lives, key=lambda life: life.origin.position)
    first = oldest_first[0].origin
    first_on_node: dict[str | None, Moment] = {}
    for life in oldest_first:
        node = week.state.node_records.get(life.node or "")
        has_joined = node is None or (
            week.is_new(node.arrival, node.created_us) and node.arrival > first.position
        )
        life.origin = first if has_joined else first_on_node.setdefault(life.node, life.origin)


def _date_by_count(lives: Sequence[DatedPod]) -> None:
    """Date the n-th oldest Pod that stays by the creation since which the service has had n Pods.

    A short dip does not count, so a rollout or a replaced Pod changes no date.
    """
    steps = [(life.origin, True) for life in lives] + [(life.end, False) for life in lives if life.end]
    count = 0
    reached: dict[int, Moment] = {}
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
