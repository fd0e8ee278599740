"""A Pod is outside the bounds of a LimitRange."""

from collections.abc import Iterator

from msgspec.structs import replace

from ganger.domain.kube.phrase import Phrase, Ref
from ganger.domain.kube.resources import to_quantity
from ganger.interpreting.creation.limit_ranges import BrokenBound, broken_bounds
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.commands import kubectl_set_field
from ganger.interpreting.findings.edits import ChangeObject, Manifest
from ganger.interpreting.findings.finding import Effect, Finding, Fix, Remedy
from ganger.interpreting.workloads.creation.missing_pods import MissingPods
from ganger.interpreting.workloads.creation.refusals import CreationRefusal
from ganger.interpreting.workloads.read_kinds.policies import (
    LIMIT_RANGE,
)
from ganger.why.case.case import Case
from ganger.why.case.kueue.lookup import queued_workload
from ganger.why.checks.creation.template_check import (
    Objection,
    TemplateCheck,
    are_templates_readable,
    resubmit_remedy,
)


class OutsideLimitRangeCheck(TemplateCheck):
    """A container, Pod or volume claim is outside `min`, `max` or `maxLimitRequestRatio` of a LimitRange."""

    codes = (Code.CREATION_LIMIT_RANGE,)
    reads = (LIMIT_RANGE,)

    def run(self, case: Case) -> Iterator[Finding]:
        """Yield the findings, which block already if Kueue refuses the job for the same reason."""
        for finding in super().run(case):
            queued = queued_workload(case)
            if queued is not None and queued.is_refused_for_limit_range:
                yield replace(finding, status=Effect.BLOCKS, said=queued.kueue_message, agrees=True)
            else:
                yield finding

    def objections(self, case: Case, pods: MissingPods) -> Iterator[Objection]:
        for limit_range in case.objects(LIMIT_RANGE):
            ref = Ref(LIMIT_RANGE.name, case.ref.namespace, limit_range["metadata"]["name"])
            for broken in broken_bounds(pods.spec, limit_range):
                yield Objection(
                    _describe_violated_bound(ref, broken),
                    (
                        resubmit_remedy(case, "within the bounds of the LimitRange"),
                        relax_bound_remedy(ref, broken),
                    ),
                )

    def objection_from_event(self, case: Case, refusal: CreationRefusal) -> Objection | None:
        if case.has_read_kind(LIMIT_RANGE) and (
            are_templates_readable(case) or not any(case.objects(LIMIT_RANGE))
        ):
            return None
        what = refusal.words.get("what", "resources")
        return Objection(
            (f"a LimitRange does not allow the {what} of a Pod",),
            (resubmit_remedy(case, "within its bounds"),),
        )


def _describe_violated_bound(ref: Ref, broken: BrokenBound) -> Phrase:
    scope = "Pod" if broken.container is None else "container"
    who = "the Pod" if broken.container is None else f"container {broken.container}"
    rule = {
        "min": f"requires at least {broken.bound} {broken.resource}",
        "max": f"allows at most {broken.bound} {broken.resource}",
    }.get(broken.rule, f"allows a {broken.resource} limit of at most {broken.bound} times the request")
    value = _format_actual_value(broken)
    if value is None:
        actual = f"sets no {broken.side}.{broken.resource}"
    elif broken.rule in ("min", "max"):
        actual = f"requests {value}" if broken.side == "requests" else f"has a limit of {value}"
    else:
        actual = f"has a ratio of {value}"
    return ref, f" {rule} per {scope}, but {who} {actual}"


def _format_actual_value(broken: BrokenBound) -> str | None:
    if broken.amount is None:
        return None
    if broken.rule in ("min", "max"):
        return to_quantity(broken.resource, broken.amount)
    return f"{broken.amount // 1000}.{broken.amount % 1000:03}".rstrip("0").rstrip(".")


def relax_bound_remedy(ref: Ref, broken: BrokenBound) -> Remedy:
    """Return a remedy that relaxes a LimitRange bound enough, or removes it if the Pod sets no value."""
    value = _format_actual_value(broken)

    def set_or_remove_bound(manifest: Manifest) -> None:
        bounds = manifest["spec"]["limits"][broken.item][broken.rule]
        del bounds[broken.resource]
        bounds.update({broken.resource: value} if value else {})

    field = f"{broken.rule}.{broken.resource} of "
    return Remedy(
        kind=Fix.CHANGE_LIMIT_RANGE,
        phrase=(f"set {field}", ref, f" to {value}") if value else (f"remove {field}", ref),
        edits=(ChangeObject(ref.kind, ref.key, set_or_remove_bound),),
        subjects=(ref.subject,),
        before=broken.bound,
        after=value,
        commands=(
            kubectl_set_field(ref, ("spec", "limits", broken.item, broken.rule, broken.resource), value),
        ),
    )
