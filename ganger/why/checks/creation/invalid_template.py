"""A Pod of a template is invalid, or its priority differs from that of its PriorityClass."""

import re
from collections.abc import Iterator
from typing import Any, Final

from ganger.domain.errors import FieldError
from ganger.domain.kube.kinds import PRIORITY_CLASS
from ganger.domain.kube.phrase import Phrase, Ref
from ganger.domain.kube.quantities import to_milli
from ganger.domain.kube.wording import count_noun
from ganger.domain.state.unread_claims import never_read_kinds
from ganger.interpreting.admission.pods import pod_faults, set_template_defaults
from ganger.interpreting.admission.priority import NO_CLASS, SYSTEM_CLASSES
from ganger.interpreting.creation.containers import Json, containers_of, declared_requests_or_limits
from ganger.interpreting.creation.defaults import limit_range_defaults, with_pod_defaults
from ganger.interpreting.creation.pod_level import raised_to_cover_containers
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.finding import Remedy
from ganger.interpreting.workloads.creation.missing_pods import MissingPods, decode_pod_spec
from ganger.interpreting.workloads.creation.refusals import CreationRefusal
from ganger.interpreting.workloads.creation.template_defaults import template_as_created
from ganger.interpreting.workloads.jobs.controller_additions import find_long_set_name
from ganger.interpreting.workloads.read_kinds.policies import (
    LIMIT_RANGE,
)
from ganger.why.case.case import Case
from ganger.why.checks.creation.template_check import (
    Objection,
    TemplateCheck,
    are_templates_readable,
    delete_policy_remedy,
    pods_to_create,
    resubmit_remedy,
)

_VALIDATED_FIELDS: Final = re.compile(
    r"spec\.(nodeSelector|affinity|tolerations|topologySpread|(\w+\[\d+\]\.)?resources(?!\.claims))"
)
"""The fields that a log stores whole, and that controllers do not fill in."""


class InvalidTemplateCheck(TemplateCheck):
    """The Pod is invalid, often because a LimitRange adds a limit below the request.

    ganger itself validates only resources, selectors, affinity, tolerations, spread, and the length of a
    StatefulSet's name.
    """

    codes = (Code.CREATION_INVALID_TEMPLATE,)
    reads = (LIMIT_RANGE,)

    def objections(self, case: Case, pods: MissingPods) -> Iterator[Objection]:
        if (name := find_long_set_name(case.job.parts, pods.role)) and name.is_certain:
            shorter = f"with a name that is at least {count_noun(name.excess, 'character')} shorter"
            yield Objection((name.cause,), (resubmit_remedy(case, shorter),), details=((name.rule,),))
        if not (faults := _pod_spec_errors(pods.spec)):
            return
        if defaults := list(_low_default_limit_objections(case, pods)):
            yield from defaults
        elif uncovered := _uncovered_containers_objection(case, pods):
            yield uncovered
        else:
            yield Objection(
                (f"{faults[0].field} in its Pod template is invalid",),
                (resubmit_remedy(case, "with a valid template"),),
                details=tuple((str(fault),) for fault in faults),
            )

    def objection_from_event(self, case: Case, refusal: CreationRefusal) -> Objection | None:
        field = refusal.words["what"]
        if (
            _VALIDATED_FIELDS.match(field)
            and are_templates_readable(case)
            and case.has_read_kind(LIMIT_RANGE)
        ):
            return None
        return Objection((f"{field} of a Pod is invalid",), (resubmit_remedy(case, "with a valid template"),))


def _pod_spec_errors(spec: Json) -> list[FieldError]:
    pod = decode_pod_spec(spec)
    set_template_defaults(pod)
    return [fault for fault in pod_faults(pod) if _VALIDATED_FIELDS.match(fault.field)]


def _low_default_limit_objections(case: Case, pods: MissingPods) -> Iterator[Objection]:
    for container in containers_of(pods.asked):
        for resource, request in declared_requests_or_limits(container, "requests").items():
            givers = (
                each for each in case.objects(LIMIT_RANGE) if resource in limit_range_defaults(each, "limits")
            )
            if (
                resource in declared_requests_or_limits(container, "limits")
                or (giver := next(givers, None)) is None
            ):
                continue
            if to_milli(limit := limit_range_defaults(giver, "limits")[resource]) < to_milli(request):
                ref = Ref(LIMIT_RANGE.name, case.ref.namespace, giver["metadata"]["name"])
                who = f"container {container.get('name')}"
                below = f"below the {request} {resource} that {who} requests"
                yield Objection(
                    (ref, f" sets a default {resource} limit of {limit}, {below}"),
                    (_limit_equals_request_remedy(case, resource), delete_policy_remedy(ref)),
                    details=((f"{who} sets no {resource} limit of its own",),),
                )


def _uncovered_containers_objection(case: Case, pods: MissingPods) -> Objection | None:
    """Object to requests or limits of the Pod itself that are below those of its containers."""
    if not (raised := raised_to_cover_containers(pods.spec)):
        return None

    def raise_amounts(spec: dict[str, Any]) -> None:
        created = template_as_created(case.state, case.ref.namespace, {"spec": spec})["spec"]
        for (side, resource), least in raised_to_cover_containers(created).items():
            spec["resources"][side] = {**declared_requests_or_limits(spec, side), resource: least}

    (side, resource), least = next(iter(raised.items()))
    own = declared_requests_or_limits(pods.spec, side)[resource]
    field = f"spec.resources.{side}.{resource}"
    cause = f"its Pod template is invalid: {field} is {own}, but its containers need {least}"
    amounts = " and ".join(f"{each}.{name}: {amount}" for (each, name), amount in raised.items())
    remedy = resubmit_remedy(case, f"with {amounts} in the Pod's spec.resources", raise_amounts)
    details: list[Phrase] = [("the requests and limits of a Pod must cover those of its containers",)]
    if (side, resource) not in raised_to_cover_containers(with_pod_defaults(pods.asked, (), None)):
        details += (
            (
                Ref(LIMIT_RANGE.name, case.ref.namespace, each["metadata"]["name"]),
                f" gives its containers a default for {resource}",
            )
            for each in case.objects(LIMIT_RANGE)
            if resource in limit_range_defaults(each, "requests")
        )
    return Objection((cause,), (remedy,), details=tuple(details))


def _limit_equals_request_remedy(case: Case, resource: str) -> Remedy:
    def set_limits_to_requests(spec: dict[str, Any]) -> None:
        for each in containers_of(spec):
            if resource in declared_requests_or_limits(each, "requests"):
                each["resources"]["limits"] = {
                    resource: declared_requests_or_limits(each, "requests")[resource],
                    **declared_requests_or_limits(each, "limits"),
                }

    return resubmit_remedy(case, f"with limits.{resource} equal to the request", set_limits_to_requests)


class PriorityMismatchCheck(TemplateCheck):
    """The template's `priority` or `preemptionPolicy` differs from its PriorityClass."""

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
                cause = (f"its Pod template sets {field} to {given}, but ", *giver, f" requires {computed}")
                yield Objection(cause, (_drop_field_remedy(case, field),))

    def objection_from_event(self, case: Case, refusal: CreationRefusal) -> Objection | None:
        field = "priority" if refusal.words["what"] == "priority" else "preemptionPolicy"
        is_set = any(field in pods.asked for pods in pods_to_create(case).pods)
        if are_templates_readable(case) and not (is_set and never_read_kinds(case.state, PRIORITY_CLASS)):
            return None
        return Objection(
            (f"the {field} of a Pod differs from that of its PriorityClass",),
            (_drop_field_remedy(case, field),),
        )


def _drop_field_remedy(case: Case, field: str) -> Remedy:
    return resubmit_remedy(case, f"without {field}", lambda spec: spec.pop(field, None))
