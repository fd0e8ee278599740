"""Describes an event in one line, for the history of one of its subjects."""

from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final

import msgspec
from msgspec import UNSET

from ganger.domain import events as ev
from ganger.domain.devices.allocations import parse_allocation
from ganger.domain.events import GapCause, GroupAttempted, GroupFinding, NotWatched
from ganger.domain.kube.messages import PREEMPTED, scheduler_in_disruption_text
from ganger.domain.kube.phrase import as_logged
from ganger.domain.kube.resources import to_quantity
from ganger.domain.kube.times import rfc3339
from ganger.domain.kube.wording import by_count, count_noun, first_few, format_positions
from ganger.domain.state.stored_manifests import read_group, read_node, read_status
from ganger.interpreting.describing.change_words import describe_fields
from ganger.interpreting.describing.claim_bindings import claim_binding_status_fields
from ganger.interpreting.describing.rejection_reasons import GANG_REJECTED, NO_REASON, attempt_reasons
from ganger.interpreting.describing.setbacks import describe_rejection_or_pause
from ganger.interpreting.findings.changes import FieldChange

OUTCOME_LABELS = {
    "scheduled": "Scheduled",
    "unschedulable": "Unschedulable",
    "waitingOnPreemption": "WaitingOnPreemption",
    "error": "SchedulerError",
}
"""The name of each outcome of an attempt in the history."""

_DISRUPTED_BY = {
    "DeletionByDeviceTaintManager": "kube-controller-manager",
    "DeletionByPodGC": "kube-controller-manager",
    "DeletionByTaintManager": "kube-controller-manager",
    "EvictionByEvictionAPI": "kube-apiserver",
    "TerminationByKubelet": "kubelet",
}
"""The component that sets the condition DisruptionTarget, for reasons that no scheduler gives."""


def summarize_event(
    payload: ev.Payload,
    subject: str,
    findings: ev.GroupAttempted | None = None,
    changed: Sequence[FieldChange] = (),
    real_subject: Callable[[str], str] = as_logged,
) -> str:
    """Describe a log event in one line for an object's history, without repeating that object's name.

    `subject` names the object, as in `Pod/default/a`. For a repeated attempt, `findings` is the earlier
    attempt that has the details. `changed` has the fields that an update changes, if they are known.
    `real_subject` gives a group the kind that it has in the cluster.
    """

    def about_object(about: str, text: str) -> str:
        kind, _, key = real_subject(about).partition("/")
        return _prefix_object_name(kind, key, real_subject(subject), text)

    match payload:
        case ev.GroupAttempted():
            return _describe_attempt(payload, subject, findings or payload)
        case ev.Advised():
            return f"ganger finds: {describe_advice(payload)}{_advice_caveat_suffix(payload)}"
        case ev.PodAdded() | ev.PodUpdated() | ev.PodDeleted():
            return _prefix_object_name("Pod", payload.key, subject, _describe_pod_change(payload, changed))
        case ev.PodBound() | ev.PodNominated() | ev.PodEvicted() | ev.BindingFailed():
            text = _describe_pod_decision(payload, real_subject)
            return _prefix_object_name("Pod", payload.pod, subject, text)
        case ev.PodAssumed(node=node):
            return _prefix_object_name(
                "Pod", payload.pod, subject, f"has a place on {node}, but is not bound yet"
            )
        case ev.NodesHeld():
            return about_object(payload.entity, _describe_node_reservation(payload))
        case ev.PreemptionPaused() | ev.HoldPaused():
            return about_object(payload.entity, describe_rejection_or_pause(payload))
        case ev.PodStuck() | ev.NodeRefused():
            return _prefix_object_name("Pod", payload.pod, subject, describe_rejection_or_pause(payload))
        case ev.VolumeChosen(node=node, volume=volume):
            gets = f"a new volume for {node}" if volume is None else f"the volume {volume}"
            return _prefix_object_name("PersistentVolumeClaim", payload.claim, subject, f"gets {gets}")
        case ev.DevicesAllocated() | ev.ClaimReserved() | ev.DevicesDeallocated():
            return _prefix_object_name(
                "ResourceClaim", payload.claim, subject, _describe_claim_change(payload)
            )
        case ev.PodPlaced(node=node):
            return _prefix_object_name("Pod", payload.pod, subject, f"bound to {node}")
        case ev.VerdictObserved():
            return _describe_verdict(payload, real_subject(payload.subject), real_subject(subject))
        case ev.ClusterObserved() if payload.schedules:
            return f"ganger decides for the Pods with schedulerName {' or '.join(payload.schedules)}"
        case ev.ClusterObserved() if payload.minor:
            return f"the log follows a cluster of Kubernetes 1.{payload.minor}"
        case ev.ClusterObserved():
            return "the log begins to follow a cluster"
        case ev.KindListed():
            return f"each {payload.kind} of {'a namespace' if payload.namespace else 'the cluster'} was read"
        case ev.NotWatched():
            return describe_watch_gap(payload)
        case ev.NotUnderstood():
            return _prefix_object_name(payload.kind, payload.key, subject, f"cannot be read: {payload.error}")
        case ev.ObjectObserved() | ev.ObjectGone():
            return _describe_observed_event_or_object(payload, subject)
        case ev.SchedulerConfigured():
            return "the scheduler was configured"
        case ev.Added() | ev.Updated() | ev.Deleted():
            about = f"{ev.kind_of(payload)}/{payload.key}"
            return about_object(about, _describe_object_change(payload, changed))


def reason_of_decision(payload: ev.Payload) -> str:
    """Return a scheduler's word for its attempt or verdict, such as `Unschedulable`; "" for other events."""
    if isinstance(payload, ev.GroupAttempted):
        return OUTCOME_LABELS.get(payload.outcome, "")
    return payload.reason if isinstance(payload, ev.VerdictObserved) else ""


def _describe_verdict(verdict: ev.VerdictObserved, about: str, subject: str) -> str:
    kind, _, key = about.partition("/")
    text = ": ".join(filter(None, (verdict.reason, verdict.message)))
    text = text or f"{verdict.condition} is {verdict.status or 'not set'}"
    return f"{_author_of(verdict)} says{_object_name_suffix(kind, key, subject)}: {text}"


def _author_of(verdict: ev.VerdictObserved) -> str:
    """Return the component that has set a condition. By default, that is the object's own scheduler."""
    if verdict.reason == PREEMPTED:
        return scheduler_in_disruption_text(verdict.message) or verdict.scheduler
    return _DISRUPTED_BY.get(verdict.reason, verdict.scheduler)


def _describe_observed_event_or_object(payload: ev.ObjectObserved | ev.ObjectGone, subject: str) -> str:
    kind = payload.kind.partition(".")[0]
    if isinstance(payload, ev.ObjectGone):
        gone = {"Event": "is no longer kept", "PodStatus": "no longer shows a problem"}.get(kind, "deleted")
        return _prefix_object_name(kind, payload.key, subject, gone)
    body = msgspec.json.decode(payload.object)
    if kind == "Event":
        about = body["about"]
        of = _object_name_suffix(about["kind"], f"{body['metadata']['namespace']}/{about['name']}", subject)
        return f"{body['by'] or 'an Event'} says{of}: {body['reason']}: {body['message']}"
    if kind == "PodStatus":
        status = body["status"]
        return _prefix_object_name(
            "Pod",
            payload.key,
            subject,
            f"is {status.get('phase', 'Pending')}: {_format_status_reasons(status)}",
        )
    return _prefix_object_name(kind, payload.key, subject, "created or changed")


def _format_status_reasons(status: dict[str, Any]) -> str:
    containers = (*status.get("initContainerStatuses", ()), *status.get("containerStatuses", ()))
    states = (state for each in containers for state in each.get("state", {}).values())
    reasons = dict.fromkeys(each.get("reason") for each in (status, *states))
    return ", ".join(each for each in reasons if each and each != "Completed") or "no reason is given"


def _prefix_object_name(kind: str, key: str, subject: str, text: str) -> str:
    """Prefix the text with the object's kind and name, unless that object's own history is shown."""
    if f"{kind}/{key}" == subject:
        return text
    namespace, _, name = key.rpartition("/")
    near = namespace and subject.split("/")[1:-1] == [namespace]
    return f"{kind} {name if near else key} {text}"


def _object_name_suffix(kind: str, key: str, subject: str) -> str:
    """Return a suffix such as " of Pod a", or "" if that object's own history is shown."""
    return "" if f"{kind}/{key}" == subject else f" of {kind} {key.rpartition('/')[2]}"


def _describe_pod_change(
    payload: ev.PodAdded | ev.PodUpdated | ev.PodDeleted, changed: Sequence[FieldChange]
) -> str:
    match payload:
        case ev.PodAdded(node=None):
            return "created"
        case ev.PodAdded():
            return f"created on {payload.node}"
        case ev.PodDeleted(node=None):
            return "deleted"
        case ev.PodDeleted():
            return f"deleted from {payload.node}"
        case ev.PodUpdated(wait=ev.Wait(since=since, admitted=admitted)):
            return f"has waited since {rfc3339(since)}{', and Kueue has admitted it' if admitted else ''}"
        case ev.PodUpdated():
            parts = ["is no longer preempted"] if payload.spared else []
            if payload.object is not UNSET:
                parts.append(describe_fields("Pod", changed) or "changed")
            if payload.status is not UNSET:
                parts.append(f"is {read_status(payload.status).phase}")
            if payload.deletion is not None:
                parts.append(f"is being deleted, grace period {payload.deletion.grace}s")
            return ", ".join(parts)


def _describe_pod_decision(
    payload: ev.PodBound | ev.PodNominated | ev.PodEvicted | ev.BindingFailed,
    real_subject: Callable[[str], str],
) -> str:
    match payload:
        case ev.PodBound():
            return f"bound to {payload.node}"
        case ev.PodNominated(node=None):
            return "no longer nominated to a node"
        case ev.PodNominated():
            return f"nominated to {payload.node}"
        case ev.PodEvicted(released=True):
            gang = real_subject(payload.preemptor)
            return f"released on {payload.node} for {gang}: its gang stayed below its minimum"
        case ev.PodEvicted():
            return f"preempted on {payload.node} by {real_subject(payload.preemptor)}: {payload.message}"
        case ev.BindingFailed():
            return f"binding to {payload.node} failed: {payload.message}"


def _describe_node_reservation(held: ev.NodesHeld) -> str:
    nodes = sorted({each.node for each in held.room})
    if not nodes:
        return "no longer reserves nodes"
    end = "" if held.expected_end is None else f"; expected to be free at {rfc3339(held.expected_end)}"
    return f"reserves {count_noun(len(nodes), 'node')}: {first_few(nodes)}{end}"


def _describe_claim_change(payload: ev.DevicesAllocated | ev.ClaimReserved | ev.DevicesDeallocated) -> str:
    match payload:
        case ev.DevicesAllocated():
            devices = parse_allocation(msgspec.json.decode(payload.allocation)).devices
            return f"allocated: {', '.join(str(each.device_id) for each in devices) or 'no devices'}"
        case ev.ClaimReserved():
            return f"reserved for {payload.consumer}"
        case ev.DevicesDeallocated():
            return "deallocated"


def _describe_object_change(
    payload: ev.Added | ev.Updated | ev.Deleted, changed: Sequence[FieldChange]
) -> str:
    if isinstance(payload, ev.Deleted):
        return "deleted"
    if isinstance(payload, ev.Added):
        return f"created{_manifest_summary_suffix(payload, payload.object)}"
    kind = ev.kind_of(payload)
    text = describe_fields(kind, changed)
    if payload.object is not UNSET and not text:
        text = f"changed{_manifest_summary_suffix(payload, payload.object)}"
    elif payload.object is not UNSET and claim_binding_status_fields(kind, payload.object):
        text += f"; now{_manifest_summary_suffix(payload, payload.object)}"
    if payload.deletion is None:
        return text
    return f"{text}, being deleted" if text else "is being deleted"


def _manifest_summary_suffix(payload: ev.Added | ev.Updated, manifest: msgspec.Raw) -> str:
    """Return a suffix that summarizes a manifest, such as ": gang, minCount 4"; "" if there is nothing."""
    match ev.kind_of(payload):
        case "PodGroup" | "CompositePodGroup" as kind:
            group = read_group(manifest, kind, arrival=0, created_us=0)
            field = "minCount" if kind == "PodGroup" else "minGroupCount"
            return f": gang, {field} {group.min_count}" if group.policy == "gang" else ": basic"
        case "Node":
            node = read_node(manifest)
            has = [f"{name} {to_quantity(name, amount)}" for name, amount in sorted(node.allocatable.items())]
            marks = ["cordoned"] if node.unschedulable else []
            marks += [f"tainted {taint.key}:{taint.effect}" for taint in node.taints]
            return f": {', '.join([*has, *marks])}" if has or marks else ""
        case kind:
            told = "; ".join(
                f"{name} {text}" for name, text in claim_binding_status_fields(kind, manifest).items() if text
            )
            return f": {told}" if told else ""


def _describe_attempt(attempt: ev.GroupAttempted, subject: str, findings: ev.GroupAttempted) -> str:
    again = "" if attempt.same_as is None else f" (same result as at {format_positions([attempt.same_as])})"
    return f"attempt {attempt.number}: {describe_attempt_result(attempt, subject, findings, again)}"


def describe_attempt_result(
    attempt: ev.GroupAttempted, subject: str, findings: ev.GroupAttempted, again: str = ""
) -> str:
    """Describe a scheduling attempt's outcome for one Pod or group. `again` is a suffix for failures."""
    text = OUTCOME_LABELS.get(attempt.outcome, attempt.outcome)
    if attempt.outcome == "scheduled":
        return f"{text}, {count_placed_pods(findings)} placed" if findings.groups else text
    if not findings.groups:
        return f"{text}: {findings.shapes[0].message}{again}" if findings.shapes else text + again
    text = f"{text}: {describe_failure(findings, subject)}{again}"
    if subject.startswith("Pod/") and attempt.outcome in ("unschedulable", "waitingOnPreemption"):
        return f"{text}; {describe_member_outcome(findings, subject.partition('/')[2])}"
    return text


def count_placed_pods(attempt: ev.GroupAttempted) -> int:
    """Return how many Pods a successful attempt has placed."""
    if not attempt.groups:
        return 1
    return sum(group.placed for group in attempt.groups if group.group.startswith("PodGroup/"))


def describe_failure(findings: ev.GroupAttempted, subject: str) -> str:
    """Return Kubernetes' message of a failed attempt for `subject`, after the reasons that it leaves out."""
    if not findings.groups:
        return findings.shapes[0].message if findings.shapes else NO_REASON
    group = next((group for group in findings.groups if group.group == subject), findings.groups[0])
    if findings.outcome == "error":
        return group.message
    reasons = [each for each in attempt_reasons(findings) if each not in (GANG_REJECTED, NO_REASON)]
    missing = ", ".join(reason for reason in reasons if reason not in group.message)
    return "; ".join(filter(None, (missing, group.message)))


def describe_advice(advice: ev.Advised) -> str:
    if advice.binding is not None:
        return f"it does not fit on {advice.binding.node}: {advice.message}"
    if advice.outcome == ev.WOULD_START:
        left = {pod for shape in advice.shapes for pod in shape.pods}
        return describe_fitting_pods([place.node for place in advice.places], len(advice.places) + len(left))
    texts = [*(group.message for group in advice.groups[:1]), *(shape.message for shape in advice.shapes[:1])]
    return "; ".join(filter(None, (advice.message, *texts)))


def describe_fitting_pods(nodes: Sequence[str], waiting: int) -> str:
    """Return a text such as "2 of 3 Pods fit on n1". `nodes` has one entry per Pod that fits."""
    number = len(nodes)
    pods = count_noun(number, "Pod") if number == waiting else f"{number} of {waiting} Pods"
    return f"{pods} {by_count(number, 'fits', 'fit')} on {first_few(sorted(set(nodes)))}"


def _advice_caveat_suffix(advice: ev.Advised) -> str:
    if advice.not_judged:
        return f" (not checked: {', '.join(advice.not_judged)})"
    return " (its scheduler decided otherwise)" if advice.agreement == ev.DIFFERS else ""


# The sentence about a time in which a recorder did not watch its cluster.


GAP_CAUSE_TEXTS: Final[Mapping[GapCause, str]] = {
    "expired": "the API server no longer had the changes",
    "forbidden": "the recorder was not allowed to watch them",
    "listing": "the first list was not complete",
    "notServed": "the cluster no longer had this kind",
    "paused": "the recorder was suspended or overloaded",
    "restored": "the cluster was restored from a backup",
    "silent": "the connection to the API server was silent",
    "stopped": "the recorder did not run",
    "store": "the store could not be written",
    "unauthorized": "the recorder had no valid credentials",
    "undiscovered": "the kind was new, and the recorder had not found it yet",
    "unreachable": "the API server was not available",
}

_MOST_KINDS: Final = 3


def describe_watch_gap(gap: NotWatched) -> str:
    """Describe which kinds were not watched, when and why, and the effect on the log."""
    kinds = sorted(gap.kinds, key=lambda kind: (kind != "pods", kind != "nodes", kind))
    named = ", ".join(kinds)
    if len(kinds) > _MOST_KINDS:
        named = f"{kinds[0]}, {kinds[1]} and {len(kinds) - 2} more kinds"
    since, cause = rfc3339(gap.since), GAP_CAUSE_TEXTS[gap.cause]
    if gap.cause == "store" and gap.lost:  # an outage only delays changes
        cause = "the store went back, as after a failover or a restore"
    if gap.until is None:
        return f"{named} have not been watched since {since} because {cause}"
    changes = "only the result of their changes is known" if gap.lost else "their changes were recorded late"
    return f"{named} were not watched from {since} to {rfc3339(gap.until)} because {cause}, so {changes}"


# What happened to the members of a group in a refused attempt.


def describe_member_outcome(findings: GroupAttempted, pod: str) -> str:
    """Describe whether one Pod did fit, did not fit or was not tried in its group's failed attempt."""
    for group in findings.groups:
        fitted, untried = fitted_and_untried_pods(group)
        if pod in fitted:
            return "it fits, but its group was not scheduled"
        if pod in untried:
            return "it was not tried: its group could no longer reach its minimum"
        if pod in group.untried and group.placed:
            return "its group fits, but the parent group was not scheduled"
    return "it does not fit on any node"


def fitted_and_untried_pods(group: GroupFinding) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Return the keys of the Pods that fitted in a group's failed attempt, and of those never tried.

    Both are empty if a parent group failed and only some Pods fitted, since the log does not record which.
    """
    if group.fitted or not group.placed:
        return group.fitted, group.untried if group.remaining else ()
    return (group.untried, ()) if group.placed == len(group.untried) else ((), ())
