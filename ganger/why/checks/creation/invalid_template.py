"""The API server finds a Pod invalid: as it is written, or after the defaults of a LimitRange."""

import re
from collections.abc import Iterator
from typing import Any, Final

from ganger.domain.admission.pods import pod_faults, set_defaults
from ganger.domain.creation.containers import Json, containers_of, stated
from ganger.domain.creation.defaults import defaults_of
from ganger.domain.findings.codes import Code
from ganger.domain.findings.finding import Remedy
from ganger.domain.findings.phrase import Ref
from ganger.domain.kube.quantities import milli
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
)

_JUDGED: Final = re.compile(
    r"spec\.(nodeSelector|affinity|tolerations|topologySpread|(\w+\[\d+\]\.)?resources(?!\.claims))"
)
"""The fields that a log keeps whole, and that controllers do not fill in."""


class InvalidTemplate(TemplateCheck):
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
