"""Diagnoses the operator of a job that gets no Pods: it is absent, down, or watches other namespaces."""

import re
from collections.abc import Sequence
from typing import Final, NamedTuple

from msgspec.structs import replace

from ganger.domain.kube.phrase import Phrase, Private, Ref
from ganger.domain.kube.wording import by_count, first_few
from ganger.domain.objects import Pod
from ganger.interpreting.findings.commands import kubectl, kubectl_on_object
from ganger.interpreting.findings.finding import Finding, Fix, Remedy
from ganger.interpreting.redaction.pseudonyms import is_like_pseudonym
from ganger.interpreting.workloads.jobs.operators import OperatorSignature, looks_like_operator
from ganger.interpreting.workloads.jobs.reader import JobPart
from ganger.why.case.case import Case
from ganger.why.checks.common.in_the_way import diagnose_obstacle
from ganger.why.checks.common.installations import Installation, installations_in, were_all_pods_read
from ganger.why.checks.common.outages import Outage, outage_from, outage_of_installation
from ganger.why.checks.started import is_pod_running

KUBE_CONTROLLER_MANAGER: Final = OperatorSignature("kube-controller-manager")
_WORD: Final = re.compile(r"[A-Z]+(?![a-z])|[A-Z][a-z]*")
_GENERIC_KIND_WORDS: Final = frozenset("app application cluster deployment job run service set".split())
_BY_NAME: Final = ", which by its name is the operator of this kind, "


class _Diagnosis(NamedTuple):
    clauses: Sequence[Phrase] = ()
    remedies: Sequence[Remedy] = ()


def with_operator_diagnosis(case: Case, finding: Finding) -> Finding:
    """Add the state of the job's operator to `finding`; specific remedies replace the generic one."""
    operator = operator_signature_of(case.job.parts[0])
    installation = _find_operator_installation(case, operator)
    clauses, remedies = (
        _diagnose_absent_operator(case, operator)
        if installation is None
        else _diagnose_installed_operator(case, operator, installation)
    )
    kept = (each for each in finding.remedies if not (remedies and each.kind == Fix.CHECK_CONTROLLER))
    return replace(finding, clauses=(*finding.clauses, *clauses), remedies=(*kept, *remedies))


def is_operator_down(case: Case) -> bool:
    """Whether the job's operator is installed, and none of its Pods is seen to run."""
    found = _find_operator_installation(case, operator_signature_of(case.job.parts[0]))
    return found is not None and not any(is_pod_running(case, pod) for pod in found.pods)


def lacks_operator(case: Case) -> bool:
    """Whether the operator of a custom kind seems to be absent, is down, or watches other namespaces."""
    operator = operator_signature_of(case.job.parts[0])
    if (
        operator is KUBE_CONTROLLER_MANAGER
        or is_like_pseudonym(case.ref.name)
        or not were_all_pods_read(case)
    ):
        return False
    found = _find_operator_installation(case, operator)
    return found is None or found.ignores_namespace(case.ref.namespace) or is_operator_down(case)


def find_operator_pod(case: Case, operator: OperatorSignature) -> Ref | None:
    """Return the operator's Pod whose log is most useful for the job; None if no Pod was found."""
    found = _find_operator_installation(case, operator)
    return Ref.parse(_preferred_operator_pod(case, found).subject) if found and found.pods else None


def kubectl_logs_command(pod: Ref) -> str:
    return kubectl("logs", pod.name, "--all-containers", namespace=pod.namespace)


def is_untouched_by_controller(case: Case) -> bool:
    """Whether the job has no status, and nothing was created for it."""
    job = case.job
    return has_no_status(job.parts[0]) and not (job.pods or job.groups or job.parts[1:])


def has_no_status(part: JobPart) -> bool:
    """Return True if the object certainly has no status, and ganger has not merely trimmed it away."""
    if part.declared is None or part.manifest is None or "status" not in part.declared.kept:
        return False
    return "status" not in part.manifest or (
        part.declared.name == "Job.batch" and not part.manifest["status"]
    )


def operator_signature_of(part: JobPart) -> OperatorSignature:
    """Return the name pattern of the object's operator; for an unknown kind, guessed from the kind."""
    if part.declared is not None and "." not in part.declared.kind.group:
        return KUBE_CONTROLLER_MANAGER
    if part.reader is not None and (known := part.reader.operator_signature(part.manifest)):
        return known
    words = (each.lower() for each in (part.ref.kind, *_WORD.findall(part.ref.kind)) if len(each) > 2)
    return OperatorSignature(
        "|".join(re.escape(each) for each in words if each not in _GENERIC_KIND_WORDS) or "(?!)"
    )


def _find_operator_installation(case: Case, operator: OperatorSignature) -> Installation | None:
    """Return the installation of `operator`, preferring one for the job's namespace, then a running one."""
    place = case.ref.namespace
    operators = (each for each in installations_in(case.state) if looks_like_operator(each.ref.name))
    return min(
        (each for each in operators if operator.matches_name(each.ref.name)),
        key=lambda each: (
            each.ignores_namespace(place),
            not any(is_pod_running(case, pod) for pod in each.pods),
            each.ref.namespace != place,
            not each.pods,
        ),
        default=None,
    )


def _preferred_operator_pod(case: Case, installation: Installation) -> Pod:
    return next((pod for pod in installation.pods if is_pod_running(case, pod)), installation.pods[0])


def _diagnose_absent_operator(case: Case, operator: OperatorSignature) -> _Diagnosis:
    top = case.job.parts[0]
    if operator is KUBE_CONTROLLER_MANAGER or top.reader is None:
        return _Diagnosis()  # a managed cluster does not show its control plane
    if is_like_pseudonym(case.ref.name):
        return _Diagnosis([("ganger cannot tell whether its operator runs: the names seem to be redacted",)])
    if not were_all_pods_read(case):
        return _Diagnosis([("ganger cannot tell whether its operator runs: not all Pods were read",)])
    name = top.reader.controller
    if top.reader.operator_signature(top.manifest) is None:
        clause = f"no Pod is named like an operator of {top.ref.kind}, so it may not be installed"
        name = f"the operator of {top.ref.kind}"
    elif has_no_status(top):
        clause = f"{name} seems not to be installed: no Pod has its name"
    else:
        clause = f"no Pod is named like {name}"
    step = f"install {name}; if it runs under another name or outside the cluster, its log may tell more"
    look = kubectl("get", "deployments", "-A")
    return _Diagnosis([(clause,)], [Remedy(kind=Fix.CHECK_CONTROLLER, phrase=(step,), commands=(look,))])


def _diagnose_installed_operator(
    case: Case, operator: OperatorSignature, installation: Installation
) -> _Diagnosis:
    clauses, remedies = _diagnose_operator_state(case, installation)
    place, ref = case.ref.namespace, installation.ref
    if operator is KUBE_CONTROLLER_MANAGER:
        return _Diagnosis(clauses, remedies)
    if installation.watched and installation.ignores_namespace(place):
        names = (
            f"{by_count(len(installation.watched), 'namespace', 'namespaces')} "
            f"{first_few(installation.watched)}"
        )
        watched = Private(ref, names, "other namespaces")
        widen = Remedy(
            kind=Fix.WATCH_NAMESPACE,
            phrase=("make ", ref, f" watch namespace {place}, or submit the job where it watches"),
        )
        return _Diagnosis([*clauses, ("that operator watches only ", watched)], [widen, *remedies])
    was_seen = bool(case.job.pods) or "status" in (case.job.parts[0].manifest or {})
    if was_seen or not any(is_pod_running(case, pod) for pod in installation.pods):
        return _Diagnosis(clauses, remedies)
    if installation.watched is None:
        scope = f"ganger cannot tell whether that operator watches namespace {place}"
    else:
        which = f"namespace {place}" if installation.watched else "all namespaces"
        scope = f"by its Deployment, that operator watches {which}"
    return _Diagnosis([*clauses, (scope,)], remedies)


def _diagnose_operator_state(case: Case, installation: Installation) -> _Diagnosis:
    if installation.pods:
        return _diagnose_operator_pod(case, _preferred_operator_pod(case, installation))
    if outage := outage_of_installation(case, installation):
        return _diagnosis_from(outage)
    ref = installation.ref
    if were_all_pods_read(case):
        return _build_diagnosis(ref, "has no Pod", "find out what stops ", kubectl_on_object("describe", ref))
    logs = kubectl("logs", f"deployment/{ref.name}", "--all-containers", namespace=ref.namespace)
    return _build_diagnosis(ref, "exists, but its Pods were not read", "read the log of ", logs)


def _diagnose_operator_pod(case: Case, pod: Pod) -> _Diagnosis:
    ref = Ref.parse(pod.subject)
    if is_pod_running(case, pod):
        return _build_diagnosis(ref, "runs", "read the log of ", kubectl_logs_command(ref))
    if obstacle := diagnose_obstacle(case, ref):
        return _diagnosis_from(outage_from(obstacle, "does not run"))
    return _build_diagnosis(ref, "does not run", "find out what stops ", kubectl_on_object("describe", ref))


def _diagnosis_from(outage: Outage) -> _Diagnosis:
    return _Diagnosis([(outage.ref, _BY_NAME, *outage.state)], [outage.remedy])


def _build_diagnosis(ref: Ref, state: str, step: str, command: str) -> _Diagnosis:
    remedy = Remedy(kind=Fix.CHECK_CONTROLLER, phrase=(step, ref), commands=(command,))
    return _Diagnosis([(ref, _BY_NAME, state)], [remedy])
