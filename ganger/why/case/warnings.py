"""All that `kubectl describe` would show against a job: Events, failed conditions and evictions.

No reason and no reporter is known here. An Event is over when its object has made progress since: a Pod
has come to its node or its image was pulled, a controller made a Pod, a queue admitted the job. A log has
no time for the start of a container, so the Events of a running Pod or a bound claim are over after ten
minutes. Evictions stay.

Once a job has started, most of these warnings belong to its start. `warnings_after_start` has the others.
"""

import re
from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Final, NamedTuple

import msgspec

from ganger.domain.kube.kinds import PERSISTENT_VOLUME_CLAIM
from ganger.domain.kube.messages import is_pointer_to_group
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.times import SECOND
from ganger.domain.objects import Group, Pod
from ganger.interpreting.findings.finding import Quoted
from ganger.interpreting.workloads.failed_conditions import (
    CONTAINERS_NOT_READY,
    FailedCondition,
    failed_conditions_of,
    quote_condition,
)
from ganger.interpreting.workloads.jobs.reader import JobPart
from ganger.interpreting.workloads.read_kinds.events import (
    KUBE_EVENT,
    PROGRESS,
    ROUTINE,
    is_eviction_event,
    repeat_interval_us,
)
from ganger.interpreting.workloads.read_kinds.gang_queues import KAI_POD_GROUP, VOLCANO_POD_GROUP
from ganger.interpreting.workloads.read_kinds.pod_status import (
    READY,
    stored_failed_conditions,
    stored_trouble_status,
    unready_since,
)
from ganger.interpreting.workloads.read_scope import is_snapshot_without_history
from ganger.interpreting.workloads.stops.pod_names import PodNames
from ganger.interpreting.workloads.trimming.verdicts import GATED
from ganger.why.case.case import Case
from ganger.why.case.failed_pods import has_failed_part
from ganger.why.case.kueue.stored import condition_of, workload_of_group

RECENT_US: Final = 600 * SECOND
_START_US: Final = 60 * SECOND
"""For so long after the start of a job's last Pod, warnings are ordinary: a probe fails, a peer is absent."""
_RACE_MESSAGE: Final = re.compile(r'(?<![\w.])([A-Za-z]++)[\w.]*+ "([^"]+)" (?:already exists|not found)$')


class ObjectWarning(NamedTuple):
    """A warning message about an object.

    `may_be_cause` is False if it is outdated or only a symptom. `still_holds` is True if the object itself
    shows that it is not over: it is a condition of a live object, or its Pod is not ready.
    """

    about: Ref
    said: Quoted
    may_be_cause: bool = False
    still_holds: bool = False
    condition: str = ""
    """The failed condition that has the message, as in `Available=False`."""


def current_warnings(case: Case) -> list[ObjectWarning]:
    """Return the job's current warnings, the newest first. A simulated cluster and a copy have none."""
    return _collect_warnings(case, last_progress=max((pod.created_us for pod in case.job.pods), default=0))


def _collect_warnings(case: Case, *, last_progress: int) -> list[ObjectWarning]:
    """Leave out the Events of the job's own objects that ended before the time `last_progress`."""
    if case.forked_at is not None or not (case.state.observed or case.state.read_objects):
        return []
    groups = _all_groups_of_job(case)
    warnings = [
        *_owner_warnings(case, last_progress),
        *_group_warnings(case, groups),
        *(each for pod in case.job.pods for each in _pod_warnings(case, pod)),
        *_claim_warnings(case),
    ]
    if not warnings:
        return []
    job_objects = {(_normalize_kind(part.ref.kind), part.ref.name) for part in case.job.parts}
    job_objects |= {("podgroup", group.name) for group in groups}
    job_objects |= {("pod", pod.name) for pod in case.job.pods}
    current = (each for each in warnings if not _is_stale_cache_error(each.said, job_objects))
    with_details = (each for each in current if not is_pointer_to_group(each.said.message))
    return sorted(with_details, key=lambda each: (-each.said.last, not each.may_be_cause, each.about))


def warnings_after_start(case: Case) -> list[ObjectWarning]:
    """Return the warnings of a job that has started: those that still hold, and the recent ones.

    A new Pod is no progress here, or a job that keeps creating Pods would always look well.
    """
    warnings = _collect_warnings(case, last_progress=0)
    if not warnings:
        return []
    job = case.job
    starts = {pod.subject: pod.started_us or pod.created_us for pod in job.pods}
    if starts:
        starts |= dict.fromkeys((part.ref.subject for part in job.parts), min(starts.values()))
    facts = job.parts[0].facts if job.parts else None
    end = facts and (facts.succeeded or facts.failed)
    settled = end.since if end else max(starts.values(), default=0) + _START_US

    def follows_start(warning: ObjectWarning) -> bool:
        """A warning that began well after its object's start is no effect of the start of other Pods."""
        own_start = None if end else starts.get(warning.about.subject)
        began_later = own_start is not None and warning.said.since > own_start + _START_US
        return began_later or warning.said.last > settled

    return [
        each
        for each in warnings
        if (each.still_holds and not end) or (follows_start(each) and is_recent_warning(case, each.said))
    ]


def is_recent_warning(case: Case, said: Quoted) -> bool:
    return _latest_occurrence(case, said) >= case.now - RECENT_US


def _latest_occurrence(case: Case, said: Quoted) -> int:
    """Return the latest time at which an Event can have occurred. A record skips most repetitions."""
    age = said.last - said.since
    return said.last + (repeat_interval_us(age) if age and not is_snapshot_without_history(case.state) else 0)


def _owner_warnings(case: Case, since: int) -> Iterator[ObjectWarning]:
    for part in case.job.parts:
        events = (
            each
            for each in case.kube_events_about(part.uid)
            if not part.is_routine(each) or _outlives_pod_of_failed_job(case, each)
        )
        yield from _event_warnings(part.ref, events, since=since)
        yield from _part_condition_warnings(part)


def _outlives_pod_of_failed_job(case: Case, said: Quoted) -> bool:
    """Return True if an Event names a deleted Pod of a failed job. It then no longer repeats that Pod."""
    if not has_failed_part(case.job):
        return False
    names, existing = PodNames(case.job), {pod.name for pod in case.job.pods}
    return any(word in names and word not in existing for word in said.message.split())


def _part_condition_warnings(part: JobPart) -> Iterator[ObjectWarning]:
    is_live = not (part.facts and part.facts.has_ended)
    for each in part.failed_conditions:
        yield ObjectWarning(part.ref, each.said, each.is_fault and is_live, is_live, each.text)


def _group_warnings(case: Case, groups: Iterable[Group]) -> Iterator[ObjectWarning]:
    pods = case.job.pods
    placed = max((max(pod.created_us, pod.started_us or 0) for pod in pods), default=0)
    of_pods = {pod.uid for pod in pods}  # a gang without an object has the uid of one of its Pods
    for group in (each for each in groups if each.uid not in of_pods):
        workload = workload_of_group(case.state, group)
        if workload is not None and workload["metadata"]["uid"] == group.uid:
            yield from _workload_warnings(case, workload)
            continue
        ref = Ref("PodGroup" if group.foreign else group.kind, group.namespace, group.name)
        yield from _event_warnings(ref, case.kube_events_about(group.uid), since=placed)
        yield from _condition_warnings(ref, failed_conditions_of(_manifest_of_group(case, group), ""))


def _manifest_of_group(case: Case, group: Group) -> Mapping[str, Any] | None:
    if group.foreign:
        return case.get(VOLCANO_POD_GROUP, group.name) or case.get(KAI_POD_GROUP, group.name)
    return case.manifests_at([group.manifest])[group.manifest]


def _workload_warnings(case: Case, workload: Mapping[str, Any]) -> Iterator[ObjectWarning]:
    metadata, admitted = workload["metadata"], condition_of(workload, "Admitted")
    ref, is_admitted = (
        Ref("Workload", metadata["namespace"], metadata["name"]),
        admitted.get("status") == "True",
    )
    since = quote_condition(admitted, "kueue").said.since if is_admitted else 0
    events = case.kube_events_about(metadata["uid"])
    current = (each for each in events if not _is_earlier_refusal(each, workload))
    yield from _event_warnings(ref, current, since=since)
    # NoReservation only repeats that it waits for quota. Before its admission, it has no Pods to be ready.
    conditions = (
        each
        for each in failed_conditions_of(workload, "kueue")
        if each.said.reason != "NoReservation" and (is_admitted or each.type != "PodsReady")
    )
    yield from _condition_warnings(ref, conditions)


def _is_earlier_refusal(event: Quoted, workload: Mapping[str, Any]) -> bool:
    """Whether Kueue has changed its answer since `event`.

    Kueue writes each refusal to the condition QuotaReserved, and then to an Event with the same reason. The
    times do not show which is newer. Source: Kueue 0.19, requeueAndUpdate.
    """
    condition = condition_of(workload, "QuotaReserved")
    if not condition.get("message") or event.message == condition["message"]:
        return False
    is_refused = condition.get("status") == "False"
    return event.reason == "Pending" or (is_refused and event.reason == condition.get("reason"))


def _all_groups_of_job(case: Case) -> list[Group]:
    trees = [case.state.forest.tree(root) for root in case.gangs]
    for tree in trees:  # it grows while it is read
        trees += tree.children
    return [tree.group for tree in trees]


def _pod_warnings(case: Case, pod: Pod) -> Iterator[ObjectWarning]:
    state, by = case.state, pod.spec.scheduler
    events, conditions = case.kube_events_about(pod.uid), stored_failed_conditions(state, pod)
    if not (events or conditions or pod.disruption or pod.node is None):
        return
    ref = Ref.parse(pod.subject)
    yield from _pod_event_warnings(case, pod, events)
    # That its containers are not ready is no message worth a quote, unlike that of a readiness gate.
    quotable = (each for each in conditions if each.type != READY or _explains_unreadiness(each.said))
    yield from _condition_warnings(ref, quotable)
    is_refused = pod.node is None and not pod.terminal and by not in state.schedules
    for each, value in ((pod.condition if is_refused else None, "False"), (pod.disruption, "True")):
        if each is not None and each.status == value and each.message and each.reason != GATED:
            at = each.since
            who = by if each is pod.condition else ""
            said = Quoted(by=who, reason=each.reason, message=each.message, since=at, last=at)
            yield ObjectWarning(ref, said, still_holds=not pod.terminal)


def _pod_event_warnings(case: Case, pod: Pod, events: Iterable[Quoted]) -> Iterator[ObjectWarning]:
    unready = 0 if pod.phase == "Pending" else unready_since(case.state, pod)
    is_well = unready is None and stored_trouble_status(case.state, pod) is None and pod.phase != "Failed"
    for warning in _event_warnings(Ref.parse(pod.subject), events, since=pod.started_us or 0):
        said = warning.said
        if not is_well:
            explains = unready is not None and _latest_occurrence(case, said) >= unready - _START_US
            yield warning._replace(still_holds=explains and pod.deletion is None)
        elif is_recent_warning(case, said) or is_eviction_event(said.reason, said.message):
            yield warning._replace(may_be_cause=False)


def _explains_unreadiness(said: Quoted) -> bool:
    return bool(said.message) and said.reason != CONTAINERS_NOT_READY


def _claim_warnings(case: Case) -> Iterator[ObjectWarning]:
    state, pods, namespace = case.state, case.job.pods, case.ref.namespace
    keys = {key for pod in pods if pod.spec.volumes for key in pod.spec.volumes.claim_keys(pod.key)}
    for claim in filter(None, map(state.volumes.claims.get, sorted(keys))):
        ref = Ref("PersistentVolumeClaim", namespace, claim.name)
        for warning in _event_warnings(ref, case.kube_events_about(claim.uid)):
            if not claim.is_bound:
                yield warning
            elif is_recent_warning(case, warning.said):
                yield warning._replace(may_be_cause=False)
        body = state.other_objects[PERSISTENT_VOLUME_CLAIM.name][f"{namespace}/{claim.name}"].body
        yield from _condition_warnings(ref, failed_conditions_of(msgspec.json.decode(body), ""))
    # The State has no uid of a ResourceClaim, so its Events are found by its name.
    if names := {
        name
        for pod in pods
        if pod.spec.entries
        for name in state.claimant_of(pod).claim_names_by_entry().values()
    }:
        every = (each["about"] for each in case.objects(KUBE_EVENT))
        claims = {each["uid"]: each["name"] for each in every if each["kind"] == "ResourceClaim"}
        for uid, name in claims.items():
            if name in names:
                yield from _event_warnings(Ref("ResourceClaim", namespace, name), case.kube_events_about(uid))


def _event_warnings(about: Ref, quotes: Iterable[Quoted], since: int = 0) -> Iterator[ObjectWarning]:
    """Yield the eviction Events, and the warning Events newer than the object's last progress."""
    events = list(quotes)
    since = max([since, *(each.last for each in events if each.reason in PROGRESS)])
    for each in events:
        if is_eviction_event(each.reason, each.message):
            yield ObjectWarning(about, each)
        elif each.last >= since and each.reason not in ROUTINE:
            yield ObjectWarning(about, each, "the object has been modified" not in each.message)


def _condition_warnings(about: Ref, conditions: Iterable[FailedCondition]) -> Iterator[ObjectWarning]:
    return (ObjectWarning(about, each.said, still_holds=True, condition=each.text) for each in conditions)


def _normalize_kind(word: str) -> str:
    return word.lower().removesuffix("s")


def _is_stale_cache_error(quote: Quoted, job_objects: set[tuple[str, str]]) -> bool:
    """Return True for an `already exists` or `not found` message about an existing object of the job."""
    found = _RACE_MESSAGE.search(quote.message)
    return found is not None and (_normalize_kind(found[1]), found[2]) in job_objects
