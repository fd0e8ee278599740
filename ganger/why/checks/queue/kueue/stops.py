"""The causes that stop a Workload before any figure of quota counts."""

from collections.abc import Iterator
from typing import Final

from msgspec.structs import replace

from ganger.domain.kube.node_selectors import selector_text, selects_labels
from ganger.domain.kube.phrase import Phrase, Private, QuotedText, Ref, join_phrases
from ganger.domain.kube.pod_affinity import NAME_LABEL
from ganger.domain.kube.times import rfc3339
from ganger.domain.kube.wording import by_count, count_noun, first_few, plural
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.commands import kubectl_mark, kubectl_on_object
from ganger.interpreting.findings.edits import ChangeObject, Manifest, PutObject
from ganger.interpreting.findings.finding import Effect, Finding, Fix, Remedy
from ganger.interpreting.quota.answers import QueueStop
from ganger.interpreting.workloads.read_kinds.kueue import (
    CLUSTER_QUEUE,
    KUEUE_GROUP,
    KUEUE_KINDS,
    RESOURCE_FLAVOR,
    WORKLOAD_PRIORITY_CLASS,
)
from ganger.interpreting.workloads.trimming.declaration import ADMISSION_GATES, MAX_POD_SETS
from ganger.why.case.case import Case
from ganger.why.case.kueue.lookup import queued_workload
from ganger.why.case.kueue.queued_workload import QueuedWorkload
from ganger.why.case.kueue.retries import was_rejected_by_check
from ganger.why.checks.check import Check
from ganger.why.checks.queue.kueue.deactivated import deactivated_finding
from ganger.why.checks.queue.kueue.finding import kueue_finding
from ganger.why.checks.queue.kueue.remedies import (
    priority_class_remedy,
    set_fields_remedy,
    switch_queue_remedies,
)

_KINDS: Final = {each.kind.name: each for each in KUEUE_KINDS}


class WorkloadPreconditionsCheck(Check):
    """Kueue does not consider a Workload, whatever quota is free.

    - `queue.objectMissing`: A LocalQueue, ClusterQueue, WorkloadPriorityClass, ResourceFlavor or
      AdmissionCheck that the job needs does not exist.
    - `queue.stopped`: The LocalQueue or ClusterQueue has a `stopPolicy`.
    - `queue.namespaceNotSelected`: The ClusterQueue's `namespaceSelector` does not match the job's namespace.
      A queue without a selector admits no namespace; `{}` admits all namespaces.
    - `queue.keptOut`: The Workload has the annotation `kueue.x-k8s.io/admission-gated-by`, or is `OnHold` or
      `WaitingForReplacementPods`. Or the job has more Pod templates than a Workload can have PodSets.
    - `queue.backoff`: The Workload was evicted, and waits until `status.requeueState.requeueAt`.
    - `queue.admissionCheck`: An AdmissionCheck is not `Ready`, or is not active. After a `Retry`, no remedy
      is marked as tested.
    - `queue.notJudged`: ganger cannot tell: an object was not read, cohorts form a cycle, or a setting is not
      modelled. See docs/reference/quota.md#what-is-not-modelled.
    - `queue.deactivated`: The Workload waits until `spec.active` is true again. If an AdmissionCheck has
      rejected it, remove the cause that the check names first. If it has exceeded its maximum execution
      time, submit the job again with a higher value of the label `kueue.x-k8s.io/max-exec-time-seconds`.
    """

    codes = (
        "queue.objectMissing",
        "queue.stopped",
        "queue.namespaceNotSelected",
        "queue.backoff",
        Code.QUEUE_ADMISSION_CHECK,
        Code.QUEUE_DEACTIVATED,
        "queue.keptOut",
        Code.QUEUE_NOT_JUDGED,
    )

    def run(self, case: Case) -> Iterator[Finding]:
        if (queued := queued_workload(case)) is None or queued.has_reservation:
            return
        for stop in queued.admission.stops:
            if stop.cannot_tell:
                yield _cannot_tell_finding(queued, stop)
            elif stop.cause != "finished" and not _is_rejection(case, stop):
                yield _failed_precondition_finding(queued, stop)


def _is_rejection(case: Case, stop: QueueStop) -> bool:
    """Whether `stop` is a rejection by an AdmissionCheck, or its result. That has a check of its own."""
    return stop.cause in ("deactivated", "checkRefused") and was_rejected_by_check(case)


def _missing_priority_finding(queued: QueuedWorkload, name: str) -> Finding:
    classes = queued.priority_classes
    finding = kueue_finding(
        queued,
        "queue.objectMissing",
        (f"WorkloadPriorityClass {name} does not exist",),
        [("Kueue creates no Workload for the job without it",)],
        [priority_class_remedy(queued, *each) for each in classes[:2]]
        or [Remedy(kind=Fix.CREATE_OBJECT, phrase=(f"create {WORKLOAD_PRIORITY_CLASS.kind.name} {name}",))],
    )
    return replace(finding, absent=(Ref(WORKLOAD_PRIORITY_CLASS.kind.name, "", name),))


def _failed_precondition_finding(queued: QueuedWorkload, stop: QueueStop) -> Finding:
    ref = Ref.parse(f"{stop.kind}/{stop.name}")
    match stop.cause:
        case "deactivated":
            return deactivated_finding(queued)
        case "keptOut":
            return _not_enqueued_finding(queued, stop)
        case "backoff":
            return _backoff_finding(queued)
        case "checkRefused":
            if queued.case.forked_at is not None:  # so no change counts as tested
                return _cannot_tell_finding(queued, replace(stop, cause="notModelled"))
            found = kueue_finding(
                queued,
                Code.QUEUE_ADMISSION_CHECK,
                (ref, f" answered {stop.value}, so Kueue has not admitted it"),
                status=Effect.WAITS,
            )
            said = queued.admission_check_message(stop.name)
            return found if said is None else replace(found, said=said, agrees=None)
        case "checkInactive":
            return kueue_finding(
                queued,
                Code.QUEUE_ADMISSION_CHECK,
                (ref, " is not active, so its ClusterQueue admits no jobs"),
            )
        case "held":
            phrase = ("set stopPolicy of ", ref, " to None")
            remedy = set_fields_remedy(
                Fix.RESUME_QUEUE, phrase, _KINDS[stop.kind], stop.name, (("spec", "stopPolicy"), "None")
            )
            summary = (ref, f" is stopped (stopPolicy {stop.value})")
            return kueue_finding(
                queued, "queue.stopped", summary, remedies=[remedy, *switch_queue_remedies(queued)]
            )
        case "namespaceNotSelected":
            return _unselected_namespace_finding(queued)
        case _ if stop.kind == WORKLOAD_PRIORITY_CLASS.kind.name:
            return _missing_priority_finding(queued, stop.name)
        case _:
            return _missing_object_finding(queued, ref)


def _not_enqueued_finding(queued: QueuedWorkload, stop: QueueStop) -> Finding:
    """Return the finding for a Workload that another controller gates before Kueue can queue it."""
    if stop.field == "podSets":
        why = f"it needs {stop.value} PodSets, and a Workload can have at most {MAX_POD_SETS}"
        fewer = f"submit it with at most {MAX_POD_SETS} Pod templates, such as one with more replicas"
        return kueue_finding(
            queued, "queue.keptOut", (why,), remedies=[Remedy(kind=Fix.FIX_TEMPLATE, phrase=(fewer,))]
        )
    if stop.value == "OnHold":
        why, then = "its Workload is OnHold, as happens to a StatefulSet with 0 replicas", "scale the job up"
    elif stop.field == "WaitingForReplacementPods":
        why, then = "its Workload is WaitingForReplacementPods", "create the missing Pods of its group"
    else:
        names = f"={stop.value}" if stop.field == ADMISSION_GATES else ""
        why = f"the annotation {ADMISSION_GATES}{names} keeps it out of its queue"
        then = "find out why the controller named in the annotation has not removed it"
    found = kueue_finding(
        queued, "queue.keptOut", (why,), remedies=[Remedy(kind=Fix.LIFT_HOLD, phrase=(then,))]
    )
    return replace(found, is_unmodelled=True)


def _backoff_finding(queued: QueuedWorkload) -> Finding:
    status = (queued.manifest or {}).get("status") or {}
    until = rfc3339(queued.workload.requeue_at_us or 0)
    summary = f"Kueue evicted it, and will queue it again at {until}"
    clauses: list[Phrase] = []
    if queued.condition("Evicted").get("reason") == "PodsReadyTimeout":
        summary = "Kueue evicted it because its Pods were not ready in time (waitForPodsReady)"
        clauses.append((f"Kueue will queue it again at {until}",))
    if count := (status.get("requeueState") or {}).get("count"):
        clauses.append((f"it is in backoff after {count_noun(count, 'eviction')}",))
    return kueue_finding(queued, "queue.backoff", (summary,), clauses, status=Effect.WAITS)


def _unselected_namespace_finding(queued: QueuedWorkload) -> Finding:
    queue, namespace = queued.queue, queued.workload.namespace
    assert queue is not None
    path = ("spec", "namespaceSelector")
    if queue.namespace_selector is None:
        summary = f"ClusterQueue {queue.name} has no namespaceSelector, so it admits no namespace"
        phrase = (
            f"set the namespaceSelector of ClusterQueue {queue.name} to {{}}, which selects all namespaces"
        )
        remedy = set_fields_remedy(Fix.SELECT_NAMESPACE, (phrase,), CLUSTER_QUEUE, queue.name, (path, {}))
        return kueue_finding(
            queued,
            "queue.namespaceNotSelected",
            (summary,),
            remedies=[remedy, *switch_queue_remedies(queued)],
        )
    labels = {**queued.objects.namespaces.get(namespace, {}), NAME_LABEL: namespace}
    unmet = tuple(each for each in queue.namespace_selector if not selects_labels((each,), labels))
    has = join_phrases(
        (f"{key}={labels[key]}",) if key in labels else ("no label ", QuotedText(key))
        for key in dict.fromkeys(each.key for each in unmet)
    )
    summary = f"the namespaceSelector of ClusterQueue {queue.name} does not select Namespace {namespace}"
    clauses = [("the selector requires ", QuotedText(selector_text(unmet)), ", and the Namespace has ", *has)]
    if any(each.key in labels for each in unmet):  # other queues and policies may select the present value
        phrase = f"change the namespaceSelector of ClusterQueue {queue.name} to include Namespace {namespace}"
        edit = kubectl_on_object("edit", Ref("ClusterQueue", "", queue.name))
        remedy = Remedy(kind=Fix.SELECT_NAMESPACE, phrase=(phrase,), commands=(edit,))
    else:
        remedy = _label_namespace_remedy(
            namespace, {each.key: next(iter(each.values), "true") for each in unmet}
        )
    return kueue_finding(
        queued, "queue.namespaceNotSelected", (summary,), clauses, [remedy, *switch_queue_remedies(queued)]
    )


def _label_namespace_remedy(namespace: str, labels: dict[str, str]) -> Remedy:
    def add_labels(manifest: Manifest) -> None:
        manifest["metadata"]["labels"] = {**(manifest["metadata"].get("labels") or {}), **labels}

    words = [f"{key}={value}" for key, value in labels.items()]
    return Remedy(
        kind=Fix.SELECT_NAMESPACE,
        phrase=(f"label Namespace {namespace} with ", QuotedText(", ".join(words))),
        edits=(ChangeObject("Namespace", namespace, add_labels),),
        commands=(kubectl_mark("label", [Ref("Namespace", "", namespace)], *words),),
    )


def _missing_object_finding(queued: QueuedWorkload, ref: Ref) -> Finding:
    clauses: list[Phrase] = []
    create = Remedy(kind=Fix.CREATE_OBJECT, phrase=("create ", ref))
    if ref.kind == "LocalQueue":
        known = sorted(
            each.name for each in queued.objects.local_queues.values() if each.namespace == ref.namespace
        )
        there = (
            f"only {by_count(len(known), 'LocalQueue', 'LocalQueues')} {first_few(known)}"
            if known
            else "no LocalQueue"
        )
        clauses.append((f"its namespace has {there}",))
    elif queued.queue is not None and ref.kind in ("ResourceFlavor", "AdmissionCheck"):
        clauses.append((f"ClusterQueue {queued.queue.name} refers to it, and admits no jobs without it",))
    if ref.kind == RESOURCE_FLAVOR.kind.name:
        flavor = {"apiVersion": f"{KUEUE_GROUP}/v1beta2", "kind": ref.kind, "metadata": {"name": ref.name}}
        create = Remedy(
            kind=create.kind, phrase=create.phrase, edits=(PutObject(flavor),), subjects=(ref.subject,)
        )
    remedies = [*switch_queue_remedies(queued), create]
    finding = kueue_finding(queued, "queue.objectMissing", (ref, " does not exist"), clauses, remedies)
    return replace(finding, absent=(ref,))


def _cannot_tell_finding(queued: QueuedWorkload, stop: QueueStop) -> Finding:
    ref = Ref.parse(f"{stop.kind}/{stop.name}")
    setting = Private(ref, f"{stop.field} {stop.value}", "a setting")
    why: dict[str, Phrase] = {
        "unread": (" was not read",),
        "cycle": (f" is in a cycle of cohorts ({stop.value})",),
        "unknownPolicy": (" has ", setting, ", which ganger does not know"),
        "notModelled": (" has ", setting, ", which ganger does not model"),
        "cutOff": (" shares its quota with more jobs than ganger simulates",),
    }
    reason = (ref, *why[stop.cause]) if stop.name else (f"{plural(stop.kind)} were not read",)
    return Finding(
        code=Code.QUEUE_NOT_JUDGED,
        status=Effect.UNKNOWN,
        summary=("ganger cannot tell whether Kueue will admit it, because ", *reason),
        said=queued.kueue_message,
        not_judged=(stop.field or stop.kind,),
    )
