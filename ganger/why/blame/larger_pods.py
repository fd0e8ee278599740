"""Finds when the Pods of a service got larger.

The Pods decide, since the log has no DaemonSets, and a webhook can add to a template. The size of a role is
the request of its largest Pod, so old and new Pods can alternate in a rollout. If an edit of a template
explains a rise, that edit gives it its time and its writer.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import pairwise
from typing import NamedTuple

from msgspec.structs import replace

from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.resources import effective_requests, to_quantity
from ganger.domain.objects import Pod
from ganger.history.recent_versions import Version
from ganger.interpreting.admission.api_types.meta import generated_prefix
from ganger.interpreting.creation.containers import CONTAINER_FIELDS
from ganger.interpreting.creation.defaults import with_pod_defaults
from ganger.interpreting.describing.field_changes import changed_fields
from ganger.interpreting.describing.writers import writer_of
from ganger.interpreting.findings.changes import Action, Change, FieldChange
from ganger.interpreting.findings.edits import Manifest
from ganger.interpreting.workloads.jobs.reader import JobReader
from ganger.why.blame.past_runs import facts_if_valid
from ganger.why.blame.service_pods import KINDS_WITH_ONE_ROLE, OLD, WATCH_LAG_US, DatedPod, Moment
from ganger.why.case.case import SCHEDULED_KINDS
from ganger.worker.object_views import manifest_in


class Resize(NamedTuple):
    """A step of a request, in base units."""

    moment: Moment
    resource: str
    before: int
    after: int


def template_resizes(reader: JobReader, versions: Iterable[Version]) -> Iterator[Resize]:
    """Yield each change of a request in the templates of a service, the oldest first."""
    manifests = ((each.event, each.manifest) for each in versions if each.manifest is not None)
    for (_, old), (event, new) in pairwise(manifests):
        if old.get("spec") == new.get("spec"):
            continue
        old_roles = _requests_by_role(reader, old)
        for role, requests in _requests_by_role(reader, new).items():
            for resource, after in requests.items():
                before = old_roles.get(role, requests).get(resource, 0)
                if before == after:
                    continue
                fields = _fields_that_set(resource, changed_fields(reader.declared.name, old, new))
                writers = {writer_of(event, field) for field in fields}
                writer = writers.pop() if len(writers) == 1 else None
                yield Resize(Moment(event.position, event.at, writer), resource, before, after)


def _fields_that_set(resource: str, fields: Sequence[FieldChange]) -> list[FieldChange]:
    amounts = [field for field in fields if field.path[-1] == resource]
    containers = [field for field in fields if not set(field.path[-2:]).isdisjoint(CONTAINER_FIELDS)]
    return amounts or containers or [field for field in fields if field.path[0] == "spec"]


def differ_from_templates(reader: JobReader, service: Manifest, pods: Iterable[Pod]) -> bool:
    """Whether something besides the service's templates has set the requests of one of its Pods."""
    templates = _requests_by_role(reader, service).values()
    return any(dict(pod.spec.shape.requests) not in templates for pod in pods)


def _requests_by_role(reader: JobReader, manifest: Manifest) -> dict[str, dict[str, int]]:
    facts = facts_if_valid(reader, manifest)
    specs = {role.name: (role.template or {}).get("spec") or {} for role in (facts.roles if facts else ())}
    try:
        return {name: effective_requests(with_pod_defaults(spec, (), None)) for name, spec in specs.items()}
    except AttributeError, TypeError, ValueError:  # no API server checks the template of a custom kind
        return {}


def enlargements_of(
    kind: str, service: Ref, pods: Iterable[DatedPod], edits: Sequence[Resize]
) -> list[Change]:
    """Return a change for each rise of a request, also if it was taken back. `edits` are of the templates."""
    roles = defaultdict(list)
    for pod in pods:
        roles[_role_of(service, pod)].append(pod)
    changes = [each for role in roles.values() for each in _changes_of_role(kind, service, role, edits)]
    if len(roles) == 1:
        return changes
    joined: dict[object, Change] = {}
    for change in sorted(changes, key=lambda change: change.position):
        likeness = change.fields, change.writer, change.taken_back is None
        first = joined.setdefault(likeness, change)
        if first is not change:
            joined[likeness] = replace(
                first, pods=first.pods + change.pods, rollout=first.rollout + change.rollout
            )
    return list(joined.values())


def _role_of(service: Ref, pod: DatedPod) -> str:
    """Return a key that is equal for Pods which replace each other."""
    return "" if service.kind in KINDS_WITH_ONE_ROLE else generated_prefix(pod.name) or pod.name


class _Step(NamedTuple):
    """From `moment` on, the Pod with this index has `requests`; None if it has ended."""

    moment: Moment
    pod: int
    requests: Mapping[str, int] | None


class _Size(NamedTuple):
    """From `moment` on, the largest Pod of a role requests `amount`."""

    moment: Moment
    amount: int


def _changes_of_role(
    kind: str, service: Ref, pods: Sequence[DatedPod], edits: Sequence[Resize]
) -> Iterator[Change]:
    if not edits and all(pod.end is None and len(pod.versions) < 2 for pod in pods):
        return  # no Pod was replaced or resized
    steps = _steps_of(pods)
    bound = [each.pod for each in pods if each.pod and each.pod.node]
    for resource in sorted({name for step in steps for name in step.requests or ()}):
        sizes = _sizes_of(steps, resource)
        for index, (old, new) in enumerate(pairwise(sizes), start=1):
            if new.amount < old.amount or new.moment is OLD:
                continue
            of_pod = new.moment if service.kind in SCHEDULED_KINDS else new.moment._replace(writer=None)
            causes = (edit.moment for edit in reversed(edits) if _explains(edit, resource, old, new))
            moment = next(causes, of_pod)
            end = next((each.moment.at for each in sizes[index:] if each.amount <= old.amount), None)
            larger = (pod.key for pod in bound if request_of(pod, resource) > old.amount)
            before = to_quantity(resource, old.amount)
            yield Change(
                action=Action.GREW,
                kind=kind,
                ref=service,
                position=moment.position,
                at=moment.at,
                writer=moment.writer,
                fields=(FieldChange(("requests", resource), before, to_quantity(resource, new.amount)),),
                pods=tuple(larger) if end is None else (),
                rollout=_rollout_of(new, resource, steps, pods),
                taken_back=end,
            )


def _rollout_of(
    size: _Size, resource: str, steps: Iterable[_Step], pods: Sequence[DatedPod]
) -> tuple[tuple[str, int], ...]:
    first_times: dict[str, int] = {}
    for moment, index, requests in steps:
        has_size = requests is not None and requests.get(resource) == size.amount
        if has_size and moment.position >= size.moment.position and (node := pods[index].node):
            first_times.setdefault(node, moment.at)
    return tuple(first_times.items())


def request_of(pod: Pod, resource: str) -> int:
    return int(dict(pod.spec.shape.requests).get(resource, 0))


def _steps_of(pods: Sequence[DatedPod]) -> list[_Step]:
    """Return the steps in order, without the requests with which no Pod has ever had a node."""
    steps = []
    for index, pod in enumerate(pods):
        for moment, event in pod.versions:
            if pod.end is None or moment.position < pod.end.position:
                steps.append(_Step(moment, index, effective_requests(manifest_in(event)["spec"])))
        if pod.end is not None:
            steps.append(_Step(pod.end, index, None))
    placed = {repr(step.requests) for step in steps if pods[step.pod].node}
    steps = [step for step in steps if step.requests is None or repr(step.requests) in placed]
    return sorted(steps, key=lambda step: step.moment.position)


def _sizes_of(steps: Iterable[_Step], resource: str) -> list[_Size]:
    """Return each new size of a role. A role without Pods keeps its size."""
    sizes: list[_Size] = []
    amount_of: dict[int, int] = {}
    pods_with: dict[int, set[int]] = defaultdict(set)
    for moment, pod, requests in steps:
        if pod in amount_of:
            pods_with[amount_of.pop(pod)].remove(pod)
        if requests is not None:
            amount_of[pod] = requests.get(resource, 0)
            pods_with[amount_of[pod]].add(pod)
        largest = max((amount for amount, pods in pods_with.items() if pods), default=None)
        if largest is not None and (not sizes or largest != sizes[-1].amount):
            sizes.append(_Size(moment, largest))
    return sizes


def _explains(edit: Resize, resource: str, old: _Size, new: _Size) -> bool:
    """Whether an edit of a template came between two sizes, and gave the new size or the difference."""
    is_between = edit.moment.position > old.moment.position and edit.moment.at <= new.moment.at + WATCH_LAG_US
    has_amount = edit.after == new.amount or edit.after - edit.before == new.amount - old.amount
    return edit.resource == resource and is_between and has_amount
