"""Describes changes of objects that ganger only reads: a suspended job, a refused creation, a failed pull.

The log has each version of such an object. What changed follows from the version before.
"""

import enum
import re
from bisect import bisect_right
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import cached_property
from typing import Any, Final, NamedTuple

import msgspec

from ganger.domain.events import ObjectGone, ObjectObserved, Payload, PodDeleted, subject_of_read_object
from ganger.domain.events.upcasters import EVENT_READER
from ganger.domain.kube.kinds import find_kind
from ganger.domain.kube.phrase import Audience, Phrase, Ref, always_visible, join_phrases, refs_in
from ganger.domain.kube.wording import count_noun
from ganger.domain.state.read_objects import ReadObject
from ganger.domain.state.state import State
from ganger.interpreting.describing.change_words import describe_fields, format_value
from ganger.interpreting.findings.changes import FieldChange
from ganger.interpreting.findings.finding import Quoted
from ganger.interpreting.workloads.jobs.job_kind import JOB_KIND
from ganger.interpreting.workloads.jobs.owners import OwnerMetadata
from ganger.interpreting.workloads.jobs.reader import JobFacts, JobReader
from ganger.interpreting.workloads.jobs.registry import READER_OF, ReadersByKind, parse_declared_readers
from ganger.interpreting.workloads.read_kinds.events import KUBE_EVENT
from ganger.interpreting.workloads.read_kinds.kueue import KUEUE_WORKLOAD
from ganger.interpreting.workloads.read_kinds.pod_status import POD_STATUS, has_only_conditions
from ganger.interpreting.workloads.reporters.disruptions import DEACTIVATED
from ganger.interpreting.workloads.reporters.kubelet import HOOK
from ganger.store.chain import StoredEvent
from ganger.store.log_reader import PAGE
from ganger.worker.cluster_view import ClusterView

# What Kueue did with a job: when it got quota, when it was evicted, and by which job.
#
# Kueue writes each step as a condition of the job's Workload. A condition is new if it differs from that of
# the version before. The preemptor is named by the uid of its Workload alone, so that is looked up.


_PREEMPTOR: Final = re.compile(r"Preempted to accommodate a workload \(UID: ([^\s,)]+)")
_PREVIOUSLY_PREFIX: Final = "Previously: "
"""Kueue puts it before the message of an eviction when the Workload gets quota again."""

_PREEMPTION_CLAUSES: Final = {
    "InClusterQueue": ", which has priority in the same ClusterQueue",
    "InCohortReclamation": ", whose ClusterQueue took back the quota that it had lent",
    "InCohortReclaimWhileBorrowing": ", which has a higher priority and borrows in the same cohort",
    "InCohortFairSharing": ", for fair sharing in the cohort",
}
"""The clause that explains a preemption, by the reason of the condition Preempted."""


# The kinds of job that a log had declared at each position, so that its past does not change.


class DeclaredKinds:
    """Looks up the reader of a kind. Without a `cluster`, only the built-in kinds have one."""

    def __init__(self, cluster: ClusterView | None) -> None:
        self._cluster = cluster

    def reader_at(self, position: int, kind: str) -> JobReader | None:
        """Return the reader that was declared for `kind` at `position`; None if the kind was no job."""
        if kind in READER_OF:
            return READER_OF[kind]
        count = bisect_right(self._changes, position, key=lambda each: each[0])
        return self._changes[count - 1][1].get(kind) if count else None

    @cached_property
    def _changes(self) -> list[tuple[int, ReadersByKind]]:
        """The readers after each event of a JobKind, with its position."""
        if self._cluster is None:
            return []
        log, name = self._cluster.log, JOB_KIND.kind.name
        subjects = [f"{name}/{key}" for key in log.search_object_keys(name, "", page=PAGE)]
        events = {stored for _, stored in log.events_with_their_subject(subjects, until=log.head().position)}
        changes, bodies = [], dict[str, bytes]()
        for stored in sorted(events):
            seen = EVENT_READER.decode_event(stored.type, stored.line).payload
            if isinstance(seen, ObjectObserved):
                bodies[seen.key] = bytes(seen.object)
            elif isinstance(seen, ObjectGone):
                bodies.pop(seen.key, None)
            changes.append((stored.position, parse_declared_readers(*bodies.values())))
        return changes


class LifecycleChange(enum.Enum):
    """The meaning of a change for the life of a job. `MINOR` is bookkeeping."""

    MINOR = enum.auto()
    SUSPENDED = enum.auto()
    ADMITTED = enum.auto()
    RESUMED = enum.auto()
    RECOVERED = enum.auto()
    EVICTED = enum.auto()
    ENDED = enum.auto()


class AdmissionStep(NamedTuple):
    """A description of one step of Kueue's admission. `holds` is True if the job is blocked after it."""

    phrase: Phrase
    holds: bool = False
    turn: LifecycleChange | None = None


class _Condition(NamedTuple):
    status: str = ""
    reason: str = ""
    message: str = ""
    since: str = ""


class AdmissionDescriber:
    """Describes what changed between versions of a Kueue Workload, which it must get in log order.

    It needs a `cluster` to name preemptors.
    """

    def __init__(self, cluster: ClusterView | None) -> None:
        self._cluster = cluster
        self._conditions: dict[str, dict[str, _Condition]] = {}

    def describe_new_steps(
        self, seen: ObjectObserved, manifest: Mapping[str, Any], stored: StoredEvent
    ) -> list[AdmissionStep]:
        status = manifest.get("status") or {}
        now = {
            each.get("type"): _Condition(
                *(each.get(name) or "" for name in ("status", "reason", "message", "lastTransitionTime"))
            )
            for each in status.get("conditions") or ()
        }
        before, self._conditions[seen.uid] = self._conditions.get(seen.uid, {}), now
        return [
            *self._new_eviction_steps(before, now, stored),
            *_new_admission_steps(before, now, status.get("admission") or {}),
        ]

    def _new_eviction_steps(
        self, before: Mapping[str, _Condition], now: Mapping[str, _Condition], stored: StoredEvent
    ) -> Iterator[AdmissionStep]:
        evicted, earlier = now.get("Evicted", _Condition()), before.get("Evicted", _Condition())
        message = evicted.message.removeprefix(_PREVIOUSLY_PREFIX)
        if evicted.status == "True":
            if (earlier.status, earlier.since) != (evicted.status, evicted.since):
                purpose = _PREEMPTION_CLAUSES.get(now.get("Preempted", _Condition()).reason, "")
                yield AdmissionStep(
                    self._eviction_phrase(evicted.reason, message, purpose, stored),
                    True,
                    LifecycleChange.EVICTED,
                )
        elif message != evicted.message and earlier.status != "True" and evicted.since != earlier.since:
            yield AdmissionStep(
                ("earlier ", *self._eviction_phrase("", message, "", stored)), turn=LifecycleChange.EVICTED
            )

    def _eviction_phrase(self, reason: str, message: str, purpose: str, stored: StoredEvent) -> Phrase:
        if reason == DEACTIVATED:
            return ("deactivated, which suspends the job",)
        found = _PREEMPTOR.match(message)
        if found is None:
            return (": ".join(filter(None, ("evicted", reason, message))),)
        return "preempted by ", self._job_by_workload_uid(found[1], stored) or "another job", purpose

    def _job_by_workload_uid(self, uid: str, stored: StoredEvent) -> Ref | None:
        """Return the job that owns the Kueue Workload with `uid`; None if it is not found.

        Searches the current State, then the State at the event `stored`, then after all events with the same
        timestamp: an API listing may return a preemptor after its victim.
        """
        if (cluster := self._cluster) is None:
            return None
        with cluster.lock:
            if found := _job_by_uid_in_state(cluster.state, uid):
                return found
        for position in (stored.position, cluster.log.position_at(stored.at)):
            if position >= cluster.log.position_before_start() and (
                found := _job_by_uid_in_state(cluster.last_readable_state(position), uid)
            ):
                return found
        return None


def job_of_workload(workload: ReadObject) -> Ref:
    """Return the owner of a Kueue Workload; the Workload itself if it has none, or several Pods own it."""
    itself, owners = (
        Ref.parse(f"Workload/{workload.key}"),
        OwnerMetadata.from_metadata(workload.manifest["metadata"]).owners,
    )
    is_pod_group = len(owners) > 1 and owners[0].kind == "Pod"
    if is_pod_group or not owners:
        return itself
    return Ref(owners[0].kind, itself.namespace, owners[0].name)


def _new_admission_steps(
    before: Mapping[str, _Condition], now: Mapping[str, _Condition], admission: Mapping[str, Any]
) -> Iterator[AdmissionStep]:
    """Yield a step for a Workload condition that became True: Admitted, QuotaReserved, Finished."""
    new = {name for name, each in now.items() if each.status == "True" and each != before.get(name)}
    if "Admitted" in new:
        yield AdmissionStep(
            (f"admitted{_queue_and_flavor_clause(admission)}",), turn=LifecycleChange.ADMITTED
        )
    elif "QuotaReserved" in new:
        yield AdmissionStep(
            (f"has quota{_queue_and_flavor_clause(admission)}, and is not admitted yet",), holds=True
        )
    if "Finished" in new:
        yield AdmissionStep(("finished",), turn=LifecycleChange.MINOR)


def _queue_and_flavor_clause(admission: Mapping[str, Any]) -> str:
    """Format as ` in ClusterQueue team-a with flavor h100`."""
    parts = admission.get("podSetAssignments") or ()
    flavors = sorted({flavor for each in parts for flavor in (each.get("flavors") or {}).values()})
    queue = f" in ClusterQueue {admission['clusterQueue']}" if admission.get("clusterQueue") else ""
    return queue + (f" with flavor {' and '.join(flavors)}" if flavors else "")


def _job_by_uid_in_state(state: State, uid: str) -> Ref | None:
    workloads = state.read_objects.get(KUEUE_WORKLOAD.name, {}).values()
    return next((job_of_workload(each) for each in workloads if each.uid == uid), None)


_NORMAL_WAIT_REASONS: Final = (None, "ContainerCreating", "PodInitializing")
_FIELDS_OF_STEPS: Final = ("suspend", "replicas", "parallelism")
"""The fields whose change a step such as `suspended` or `wants 4 Pods` already tells."""


class PodProblem(enum.Enum):
    """What a stored status says about a Pod, or about one of its containers."""

    FAILED = enum.auto()
    FAILED_WITH_REASON = enum.auto()
    CONTAINER_BLOCKS = enum.auto()
    CONTAINER_RESTARTED = enum.auto()


class ObservedChange(NamedTuple):
    """A one-line description of a change to a job, a Kubernetes Event or a Pod status.

    `holds` is True if the change can block the job. `said` is a key for merging repeated changes, also across
    Pods; it is empty for lifecycle steps such as a suspension. `is_noise` is True if only counters changed.
    For a job or a Workload, `predicate` is `text` without the object's name, and `end_quote` is what its
    controller says about its end. `reason` is the word that the quoted program gives, such as `FailedMount`.
    """

    text: str
    holds: bool = False
    said: tuple[str, ...] = ()
    turn: LifecycleChange | None = None
    preemptors: tuple[Ref, ...] = ()
    is_noise: bool = False
    pod_problems: frozenset[PodProblem] = frozenset()
    predicate: str = ""
    end_quote: str = ""
    reason: str = ""


class ObservedChangeDescriber:
    """Describes changes of jobs, Events and Pod statuses, in log order, for the history of `subject`.

    Given a `cluster`, it also names the preemptor in Kueue's preemptions, if the reader `sees` it.
    """

    def __init__(
        self, subject: str, cluster: ClusterView | None = None, sees: Callable[[str], bool] = always_visible
    ) -> None:
        self._asked = Ref.parse(subject)
        self._audience = Audience(self._asked.namespace, sees)
        self._admissions = AdmissionDescriber(cluster)
        self._declared = DeclaredKinds(cluster)
        self._facts: dict[str, JobFacts] = {}
        self._deleted_uids: set[str] = set()
        """A late Event about such a Pod implies nothing of another Pod with its name."""

    def describe(
        self, payload: Payload, stored: StoredEvent, fields: Sequence[FieldChange] | None = None
    ) -> ObservedChange | None:
        """Describe a log event about a job, Kubernetes Event or Pod status; None for other events.

        `fields` are those that the event changes; None if the version before is not known.
        """
        if isinstance(payload, PodDeleted):
            self._deleted_uids.add(payload.uid)
        if not isinstance(payload, ObjectObserved | ObjectGone):
            return None
        ref = Ref.parse(subject_of_read_object(payload))
        if isinstance(payload, ObjectGone):
            turn = (
                LifecycleChange.ENDED
                if self._declared.reader_at(stored.position, payload.kind)
                else LifecycleChange.MINOR
            )
            is_status = payload.kind == POD_STATUS.name
            return ObservedChange(
                f"{self._format_ref(ref)} deleted", turn=LifecycleChange.RECOVERED if is_status else turn
            )
        manifest = msgspec.json.decode(payload.object)
        if payload.kind == KUBE_EVENT.name:
            about = manifest["about"]
            words = f"{manifest['reason']}: {manifest['message']}"
            of = self._suffix_naming_other_object(Ref(about["kind"], ref.namespace, about["name"]))
            text = f"{manifest['by'] or 'an Event'} says{of}: {words}"
            may_block = about.get("uid") not in self._deleted_uids and "isNote" not in manifest
            return ObservedChange(text, may_block, (about["kind"], words), reason=manifest["reason"])
        if payload.kind == POD_STATUS.name and has_only_conditions(manifest["status"]):
            words = "; ".join(map(_describe_condition, manifest["status"]["conditions"]))
            pod = self._format_ref(Ref("Pod", ref.namespace, ref.name))
            # A story leaves it out, since a history lacks the end of these conditions.
            return ObservedChange(
                f"{pod} has {words}", said=(POD_STATUS.name, words), turn=LifecycleChange.MINOR
            )
        if payload.kind == POD_STATUS.name:
            described = list(_describe_pod_problems(manifest["status"]))
            problems = frozenset(problem for problem, _ in described)
            words = "; ".join(text for _, text in described)
            of = self._suffix_naming_other_object(Ref("Pod", ref.namespace, ref.name))
            text, reason = f"kubelet says{of}: {words}", _main_reason_in(manifest["status"])
            return ObservedChange(text, True, (POD_STATUS.name, words), pod_problems=problems, reason=reason)
        if payload.kind == KUEUE_WORKLOAD.name and (
            steps := self._admissions.describe_new_steps(payload, manifest, stored)
        ):
            told = join_phrases((step.phrase for step in steps), "; ")
            text, preemptors = self._audience.render(told), tuple(refs_in([told]))
            change = ObservedChange(text, steps[-1].holds, turn=steps[0].turn, preemptors=preemptors)
        else:
            change = self._describe_job_change(payload, manifest, stored.position, fields)
        return change._replace(text=f"{self._format_ref(ref)} {change.text}", predicate=change.text)

    def _describe_job_change(
        self,
        seen: ObjectObserved,
        manifest: Mapping[str, Any],
        position: int,
        fields: Sequence[FieldChange] | None,
    ) -> ObservedChange:
        changed = ObservedChange(
            "changed", said=(seen.kind, seen.key), turn=LifecycleChange.MINOR, is_noise=fields == []
        )
        if fields:
            changed = ObservedChange(describe_fields(seen.kind, fields))
        if (reader := self._declared.reader_at(position, seen.kind)) is None:
            is_asked = subject_of_read_object(seen) == self._asked.subject
            is_first = is_asked and fields is None and find_kind(self._asked.kind) is None
            return ObservedChange(_describe_first_version(manifest)) if is_first else changed
        try:
            facts = reader.parse_job(manifest)
        except ValueError as error:
            return ObservedChange(f"cannot be read: {error}")
        identity = f"{seen.kind}/{seen.key}/{seen.uid}"
        before, self._facts[identity] = self._facts.get(identity), facts
        steps = list(_describe_job_status_changes(before, facts))
        if not steps:
            return changed
        if others := [field for field in fields or () if field.path[-1] not in _FIELDS_OF_STEPS]:
            steps.append(describe_fields(seen.kind, others))
        end = facts.succeeded or facts.failed
        return ObservedChange(
            ", ".join(steps),
            bool(facts.suspended or facts.failed),
            turn=_lifecycle_change_between(before, facts),
            end_quote=f"{end.reason}: {end.message}" if end else "",
            reason=end.reason if end and not (before and before.has_ended) else "",
        )

    def _format_ref(self, ref: Ref) -> str:
        return Audience(self._asked.namespace).render((ref,))

    def _suffix_naming_other_object(self, ref: Ref) -> str:
        return "" if ref == self._asked and find_kind(ref.kind) else f" of {self._format_ref(ref)}"


def _describe_first_version(manifest: Mapping[str, Any]) -> str:
    spec = manifest.get("spec")
    return f"first recorded: {format_value(spec)}" if spec else "first recorded"


def _describe_job_status_changes(before: JobFacts | None, now: JobFacts) -> Iterator[str]:
    """Yield phrases for what changed in a job: its Pod count, suspension, failure or success."""
    if before is None or (not now.failed and _wanted_pod_count(before) != _wanted_pod_count(now)):
        yield f"wants {count_noun(_wanted_pod_count(now), 'Pod')}"
    if bool(now.suspended) != bool(before and before.suspended):
        yield "suspended" if now.suspended else "resumed"
    if now.failed and not (before and before.failed):
        yield _describe_job_end("failed", now.failed)
    if now.succeeded and not (before and before.succeeded):
        yield _describe_job_end("succeeded", now.succeeded)


def _lifecycle_change_between(before: JobFacts | None, now: JobFacts) -> LifecycleChange | None:
    if before and before.has_ended:  # an aborted job can be resumed
        return LifecycleChange.MINOR if now.has_ended else LifecycleChange.RESUMED
    if now.failed or now.succeeded:
        return LifecycleChange.ENDED
    if now.suspended:
        return LifecycleChange.SUSPENDED
    return LifecycleChange.RESUMED if before and before.suspended else None


def _wanted_pod_count(facts: JobFacts) -> int:
    return sum(role.number for role in facts.roles)


def _describe_job_end(how: str, said: Quoted) -> str:
    return ": ".join(filter(None, (how, said.reason, said.message)))


def _describe_condition(condition: Mapping[str, Any]) -> str:
    parts = (f"{condition.get('type')}={condition.get('status')}", condition.get("message"))
    return ": ".join(filter(None, parts))


def _main_reason_in(status: Mapping[str, Any]) -> str:
    """Return `Failed` for a failed Pod, or else why the first of its blocked containers waits."""
    if status.get("phase") == "Failed":
        return "Failed"
    for container in (*(status.get("initContainerStatuses") or ()), *(status.get("containerStatuses") or ())):
        waiting = (container.get("state") or {}).get("waiting") or {}
        if waiting.get("reason") not in _NORMAL_WAIT_REASONS:
            return str(waiting["reason"])
    return ""


def _describe_pod_problems(status: Mapping[str, Any]) -> Iterator[tuple[PodProblem, str]]:
    if status.get("phase") == "Failed":
        reasons = [status[field] for field in ("reason", "message") if status.get(field)]
        problem = PodProblem.FAILED_WITH_REASON if reasons else PodProblem.FAILED
        yield problem, ": ".join(("Failed", *reasons))
    for field, what in (("initContainerStatuses", "init container"), ("containerStatuses", "container")):
        for container in status.get(field) or ():
            state, name = container.get("state") or {}, f"{what} {container.get('name')}"
            waiting, code = state.get("waiting") or {}, (state.get("terminated") or {}).get("exitCode")
            if waiting.get("reason") not in _NORMAL_WAIT_REASONS:
                parts = (f"{name} waits", waiting["reason"], waiting.get("message"))
                yield PodProblem.CONTAINER_BLOCKS, ": ".join(filter(None, parts))
            elif code:
                yield PodProblem.CONTAINER_BLOCKS, f"{name} ended with exit code {code}"
            elif "running" in state and what != "container" and status.get("phase") == "Pending":
                yield PodProblem.CONTAINER_BLOCKS, f"{name} runs"
            elif HOOK in container:
                yield PodProblem.CONTAINER_BLOCKS, f"{name} waits, and has a postStart hook"
            elif "running" in state and container.get("restartCount"):
                yield PodProblem.CONTAINER_RESTARTED, f"{name} runs again"
