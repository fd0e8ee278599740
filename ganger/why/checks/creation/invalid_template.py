"""A Pod of a template is invalid, or its priority differs from that of its PriorityClass."""

import re
from collections.abc import Iterator
from typing import Any, Final

from ganger.domain.admission.pods import pod_faults, set_defaults
from ganger.domain.admission.priority import NO_CLASS, SYSTEM_CLASSES
from ganger.domain.creation.containers import Json, containers_of, stated
from ganger.domain.creation.defaults import defaults_of
from ganger.domain.findings.codes import Code
from ganger.domain.findings.finding import Remedy
from ganger.domain.findings.phrase import Phrase, Ref
from ganger.domain.kube.kinds import PRIORITY_CLASS
from ganger.domain.kube.quantities import milli
from ganger.domain.state.unread_claims import never_read_kinds
from ganger.domain.workloads.creation.missing_pods import MissingPods, as_pod
from ganger.domain.workloads.creation.refusals import CreationRefusal
from ganger.domain.workloads.read_kinds.policies import (
    LIMIT_RANGE,
)
from ganger.why.case.case import Case
from ganger.why.checks.creation.template_check import (
    Objection,
    TemplateCheck,
    deletion,
    knows_templates,
    resubmit,
    to_create,
)

_JUDGED: Final = re.compile(
    r"spec\.(nodeSelector|affinity|tolerations|topologySpread|(\w+\[\d+\]\.)?resources(?!\.claims))"
)
"""The fields that a log keeps whole, and that controllers do not fill in."""


class InvalidTemplate(TemplateCheck):
    """The API server finds a Pod invalid: as it is written, or after the defaults of a LimitRange."""

    codes = (Code.CREATION_INVALID_TEMPLATE,)
    reads = (LIMIT_RANGE,)

    def objections(self, case: Case, pods: MissingPods) -> Iterator[Objection]:
        if not (faults := _faults(pods.spec)):
            return
        if defaults := list(_defaults_below_requests(case, pods)):
            yield from defaults
        else:
            yield Objection(tuple((fault,) for fault in faults), (resubmit(case, "with a valid template"),))

    def reported(self, case: Case, refusal: CreationRefusal) -> Objection | None:
        field = refusal.words["what"]
        if _JUDGED.match(field) and knows_templates(case) and case.has_read(LIMIT_RANGE):
            return None
        return Objection(((f"{field} of a Pod is invalid",),), (resubmit(case, "with a valid template"),))


def _faults(spec: Json) -> list[str]:
    pod = as_pod(spec)
    set_defaults(pod)
    return [str(fault) for fault in pod_faults(pod) if _JUDGED.match(fault.field)]


def _defaults_below_requests(case: Case, pods: MissingPods) -> Iterator[Objection]:
    for container in containers_of(pods.asked):
        for resource, request in stated(container, "requests").items():
            givers = (each for each in case.objects(LIMIT_RANGE) if resource in defaults_of(each, "limits"))
            if resource in stated(container, "limits") or (giver := next(givers, None)) is None:
                continue
            if milli(limit := defaults_of(giver, "limits")[resource]) < milli(request):
                ref = Ref(LIMIT_RANGE.name, case.ref.namespace, giver["metadata"]["name"])
                clauses = (
                    (f"container {container.get('name')} requests {request} {resource} and sets no limit",),
                    (ref, f" gives it the limit {limit}, which is below the request"),
                )
                yield Objection(clauses, (_limit_as_requested(case, resource), deletion(ref)))


def _limit_as_requested(case: Case, resource: str) -> Remedy:
    def change(spec: dict[str, Any]) -> None:
        for each in containers_of(spec):
            if resource in stated(each, "requests"):
                each["resources"]["limits"] = {
                    resource: stated(each, "requests")[resource],
                    **stated(each, "limits"),
                }

    return resubmit(case, f"with limits.{resource} equal to the request", change)


class PriorityMismatch(TemplateCheck):
    """A template sets a priority or a preemption policy other than that of its PriorityClass."""

    codes = (Code.CREATION_PRIORITY_MISMATCH,)

    def objections(self, case: Case, pods: MissingPods) -> Iterator[Objection]:
        name = pods.spec.get("priorityClassName")
        facts = (SYSTEM_CLASSES | case.state.priority_classes).get(name) if name else NO_CLASS
        if facts is None or (not name and never_read_kinds(case.state, PRIORITY_CLASS)):
            return
        giver: Phrase = (Ref(PRIORITY_CLASS.name, "", name),) if name else ("a Pod without a PriorityClass",)
        if name and not pods.asked.get("priorityClassName"):
            giver = ("the default ", *giver)
        for field, computed in (("priority", facts.value), ("preemptionPolicy", facts.preemption_policy)):
            if (given := pods.spec.get(field)) not in (None, computed):
                clauses = (
                    (f"the template sets {field} {given}",),
                    (*giver, f" has {computed}; they must be equal"),
                )
                yield Objection(clauses, (_without(case, field),))

    def reported(self, case: Case, refusal: CreationRefusal) -> Objection | None:
        field = "priority" if refusal.words["what"] == "priority" else "preemptionPolicy"
        is_set = any(field in pods.asked for pods in to_create(case).pods)
        if knows_templates(case) and not (is_set and never_read_kinds(case.state, PRIORITY_CLASS)):
            return None
        return Objection(((f"{field} of a Pod is not that of its PriorityClass",),), (_without(case, field),))


def _without(case: Case, field: str) -> Remedy:
    return resubmit(case, f"without {field}", lambda spec: spec.pop(field, None))
