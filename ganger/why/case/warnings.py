"""All that `kubectl describe` would show against a job: Events, failed conditions and evictions.

No reason and no reporter is known here. An Event is over when its object has made progress since: a Pod
has come to its node or its image was pulled, a controller made a Pod, a queue admitted the job. A log has
no time for the start of a container, so the Events of a running Pod or a bound claim are over after ten
minutes. Evictions stay.
"""

import re
from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Final, NamedTuple

from ganger.domain.findings.finding import Quoted
from ganger.domain.findings.phrase import Ref
from ganger.domain.kube.times import SECOND
from ganger.domain.state.objects import Group, Pod
from ganger.domain.workloads.jobs.manifests import name_spec_and_status
from ganger.domain.workloads.read_kinds.events import KUBE_EVENT, PROGRESS, ROUTINE, is_eviction_event
from ganger.domain.workloads.read_kinds.kueue import KUEUE_WORKLOAD
from ganger.domain.workloads.read_kinds.objects import find_manifest
from ganger.domain.workloads.read_kinds.pod_status import stored_trouble_status
from ganger.domain.workloads.trimming.verdicts import GATED
from ganger.why.case.case import Case

_RECENT_US: Final = 600 * SECOND
_BAD_IF_TRUE: Final = re.compile(
    r"(?<!No)(?<!Not)(?:Fail|Error|Invalid|Stalled|Degraded|Exceeded|Evict|Preempt)"
)
_FINE_IF_FALSE: Final = re.compile(
    r"Suspend|Paus|Complete|Finish|Succe|Terminat|Restart|Progress|Reconcil|Updat"
)
_KUBELET_CONDITIONS: Final = ("ContainersReady", "Initialized", "PodReadyToStartContainers", "Ready")
"""The Pod conditions that only repeat the states of the containers."""
_RACE_MESSAGE: Final = re.compile(r'(?<![\w.])([A-Za-z]++)[\w.]*+ "([^"]+)" (?:already exists|not found)$')


class ObjectWarning(NamedTuple):
    """A warning message about an object. `may_be_cause` is False if it is outdated or only a symptom."""

    about: Ref
    said: Quoted
    may_be_cause: bool = False


def current_warnings(case: Case) -> list[ObjectWarning]:
    """Return the job's current warnings, the newest first. A simulated cluster and a copy have none."""
    if case.forked_at is not None or not (case.state.observed or case.state.read_objects):
        return []
    warnings = [
        *_owner_and_group_warnings(case),
        *(each for pod in case.job.pods for each in _pod_warnings(case, pod)),
    ]
    warnings += _claim_warnings(case)
    job_objects = {(_normalize_kind(part.ref.kind), part.ref.name) for part in case.job.parts}
    job_objects |= {("podgroup", group.name) for group in _all_groups_of_job(case)}
    job_objects |= {("pod", pod.name) for pod in case.job.pods}
    current = (each for each in warnings if not _is_stale_cache_error(each.said, job_objects))
    return sorted(current, key=lambda each: (-each.said.last, not each.may_be_cause, each.about))


def _owner_and_group_warnings(case: Case) -> Iterator[ObjectWarning]:
    from ganger.domain.observing.gangs.memberships import suffixed_gang_key

    job = case.job
    last_created = max((pod.created_us for pod in job.pods), default=0)
    for part in job.parts:
        routine = part.reader and part.reader.routine_warning
        quote = (
            s
            for s in case.kube_events_about(part.uid)
            if not (routine and routine.match(f"{s.reason} {s.message}"))
        )
        yield from _event_warnings(part.ref, quote, since=last_created)
        yield from _failed_condition_warnings(
            part.ref, _parse_conditions(part.manifest, part.reader.controller if part.reader else "")
        )
    placed = max([last_created, *(pod.started_us or 0 for pod in job.pods)])
    of_pods = {pod.uid for pod in job.pods}  # a gang without an object has the uid of one of its Pods
    for group in (each for each in _all_groups_of_job(case) if each.uid not in of_pods):
        key = group.key.removesuffix(suffixed_gang_key("", "Kueue"))
        workload = find_manifest(case.state, KUEUE_WORKLOAD, key) if group.foreign else None
        if workload is None or workload["metadata"]["uid"] != group.uid:
            kind = "PodGroup" if group.foreign else group.kind
            yield from _event_warnings(
                Ref(kind, group.namespace, group.name), case.kube_events_about(group.uid), since=placed
            )
            continue
        ref, conditions = Ref.parse(f"Workload/{key}"), _parse_conditions(workload, "kueue")
        admitted = [said.since for name, value, said in conditions if (name, value) == ("Admitted", "True")]
        yield from _event_warnings(ref, case.kube_events_about(group.uid), since=max(admitted, default=0))
        # NoReservation only repeats that the Workload waits for quota.
        conditions = [
            each for each in conditions if (each[0], each[2].reason) != ("Admitted", "NoReservation")
        ]
        # Before its admission, a Workload has no Pods that could be ready.
        yield from _failed_condition_warnings(
            ref, (each for each in conditions if admitted or each[0] != "PodsReady")
        )


def _all_groups_of_job(case: Case) -> list[Group]:
    trees = [case.state.forest.tree(root) for root in case.job.groups]
    for tree in trees:  # it grows while it is read
        trees += tree.children
    return [tree.group for tree in trees]


def _pod_warnings(case: Case, pod: Pod) -> Iterator[ObjectWarning]:
    ref, status, by = Ref.parse(pod.subject), stored_trouble_status(case.state, pod), pod.spec.scheduler
    is_settled = pod.phase == "Succeeded" or (pod.phase == "Running" and status is None)
    yield from _event_warnings(
        ref, case.kube_events_about(pod.uid), since=pod.started_us or 0, now=case.now if is_settled else None
    )
    conditions = _parse_conditions({"metadata": {}, "status": status}, "") if status else []
    yield from _failed_condition_warnings(
        ref, (each for each in conditions if each[0] not in _KUBELET_CONDITIONS)
    )
    is_refused = pod.node is None and not pod.terminal and by not in case.state.schedules
    for each, value in ((pod.condition if is_refused else None, "False"), (pod.disruption, "True")):
        if each is not None and each.status == value and each.message and each.reason != GATED:
            at = each.since
            who = by if each is pod.condition else ""
            yield ObjectWarning(
                ref, Quoted(by=who, reason=each.reason, message=each.message, since=at, last=at)
            )


def _claim_warnings(case: Case) -> Iterator[ObjectWarning]:
    state, pods, namespace = case.state, case.job.pods, case.ref.namespace
    keys = {key for pod in pods if pod.spec.volumes for key in pod.spec.volumes.claim_keys(pod.key)}
    for claim in filter(None, map(state.volumes.claims.get, sorted(keys))):
        ref = Ref("PersistentVolumeClaim", namespace, claim.name)
        yield from _event_warnings(
            ref, case.kube_events_about(claim.uid), now=case.now if claim.is_bound else None
        )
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


def _event_warnings(
    about: Ref, quotes: Iterable[Quoted], since: int = 0, now: int | None = None
) -> Iterator[ObjectWarning]:
    """Yield the eviction Events, and the warning Events newer than the object's last progress.

    Pass `now` for a healthy object: its warnings then expire after ten minutes.
    """
    events = list(quotes)
    since = max(since, (now or 0) - _RECENT_US, *(each.last for each in events if each.reason in PROGRESS))
    for each in events:
        if is_eviction_event(each.reason, each.message):
            yield ObjectWarning(about, each)
        elif each.last >= since and each.reason not in ROUTINE:
            yield ObjectWarning(
                about, each, now is None and "the object has been modified" not in each.message
            )


def _parse_conditions(manifest: Mapping[str, Any] | None, by: str) -> list[tuple[str, str, Quoted]]:
    """Return (type, status, message) for each status condition; empty if they are malformed."""
    try:
        return [
            (name := each.text("type"), each.text("status"), each.quote_status(by, reason or name, message))
            for each in (name_spec_and_status(manifest)[2].items_of("conditions") if manifest else ())
            for reason, message in [(each.text("reason"), each.text("message"))]
        ]
    except ValueError:
        return []


def _failed_condition_warnings(
    about: Ref, conditions: Iterable[tuple[str, str, Quoted]]
) -> Iterator[ObjectWarning]:
    for name, value, said in conditions:
        bad = "True" if _BAD_IF_TRUE.search(name) else "False"
        is_fine = bad == "False" and _FINE_IF_FALSE.search(name) and not _BAD_IF_TRUE.search(said.reason)
        if value == bad and said.message and not is_fine:
            yield ObjectWarning(about, said)


def _normalize_kind(word: str) -> str:
    return word.lower().removesuffix("s")


def _is_stale_cache_error(quote: Quoted, job_objects: set[tuple[str, str]]) -> bool:
    """Return True for an `already exists` or `not found` message about an existing object of the job."""
    found = _RACE_MESSAGE.search(quote.message)
    return found is not None and (_normalize_kind(found[1]), found[2]) in job_objects
