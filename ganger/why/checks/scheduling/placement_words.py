"""Words that several checks of placement share."""

from typing import Final

from msgspec.structs import replace

from ganger.domain.describing.figures import CauseKind
from ganger.domain.findings.codes import Code
from ganger.domain.findings.finding import Finding, Remedy
from ganger.domain.findings.phrase import Phrase, Ref
from ganger.domain.kube.kinds import POD
from ganger.domain.kube.wording import named, number_of, of_its
from ganger.domain.workloads.jobs.reader import role_index
from ganger.domain.workloads.jobs.viewing import JobView
from ganger.why.case.case import Case
from ganger.why.explaining.analysis import Analysis, RootCause

_WHY_NONE_IS_FREE: Final = (
    Code.SCHEDULING_DEADLOCK,
    "scheduling.devicesUnhealthy",
    "scheduling.devicePluginGone",
    "scheduling.resourceMisspelt",
    "scheduling.resourceAbsent",
)


def its_pods(case: Case, number: int, one: str, many: str) -> Phrase:
    """`2 of its 6 Pods do not fit`, where `one` is `does not fit` and `many` is `do not fit`."""
    if case.ref.kind == POD.name:
        return (f"it {one}",)
    total = max(case.job.wanted or 0, sum(not pod.terminal for pod in case.job.pods))
    return (
        f"{pending_of_one_role(case.job, number) or of_its(number, total)} {number_of(number, one, many)}",
    )


def pending_of_one_role(job: JobView, number: int) -> str:
    """Name `number` pending Pods by their role, as in `its head Pod`; empty unless one of several has all."""
    roles = job.parts[0].facts.roles if job.parts and job.parts[0].facts else ()
    found = (
        {role_index(roles, pod) for pod in job.pending}
        if sum(each.number > 0 for each in roles) > 1
        else set()
    )
    if len(found) != 1 or (index := found.pop()) is None or number > len(job.pending):
        return ""
    return of_its(number, roles[index].number).replace("Pod", f"{roles[index].name} Pod")


def cause_clauses(told: Analysis) -> tuple[Phrase, ...]:
    """What decided a refusal. Without a cause, that is the message of the plugin."""
    if told.cause is None:
        return ((told.summary or told.note,),)
    return told.cause.clauses


def about_cause(finding: Finding, told: Analysis) -> Finding:
    """`finding` with the objects of the cause. Another check may know why a resource is short."""
    if (cause := told.cause) is None:
        return finding
    is_bare_shortage = cause.kind is CauseKind.RESOURCES and len(finding.clauses) == 1
    return replace(
        finding,
        objects=tuple(map(Ref.of, cause.objects)),
        resource=cause.resource,
        remedies=(*finding.remedies, *creating_absent(cause)),
        repeats=_WHY_NONE_IS_FREE if is_bare_shortage else (),
    )


def creating_absent(cause: RootCause | None) -> tuple[Remedy, ...]:
    """It cannot be tested: only its user knows what such an object should say."""
    if cause is None or not cause.absent:
        return ()
    names = number_of(len(cause.absent), "that name", "these names")
    return (Remedy(kind="createObject", phrase=(f"create {named(cause.absent)}, or correct {names}",)),)
