"""Diagnoses the operator of a job that gets no Pods: it is absent, down, or watches other namespaces."""

import re
from collections.abc import Sequence
from itertools import chain
from typing import Final, NamedTuple

import msgspec
from msgspec.structs import replace

from ganger.domain.kube.phrase import Phrase, Private, Ref
from ganger.domain.kube.wording import by_count, first_few
from ganger.domain.objects import Pod
from ganger.interpreting.findings.commands import Command, kubectl, kubectl_logs, kubectl_on_object
from ganger.interpreting.findings.finding import Finding, Fix, Remedy
from ganger.interpreting.redaction.pseudonyms import is_like_pseudonym
from ganger.interpreting.workloads.jobs.manifests import ManifestSection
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
_CANNOT_TELL: Final = "ganger cannot tell whether its operator is running"
_BY_NAME: Final = ", which is named like its operator, "


class _Diagnosis(NamedTuple):
    """What is known about an operator. `cause` is set if that explains why it creates nothing."""

    clauses: Sequence[Phrase] = ()
    remedies: Sequence[Remedy] = ()
    cause: Phrase = ()


def with_operator_diagnosis(case: Case, finding: Finding) -> Finding:
    """Add the state of the job's operator to `finding`; specific remedies replace the generic one.

    A fault of the operator becomes the summary, and the symptom becomes a clause.
    """
    operator = operator_signature_of(case.job.parts[0])
    installation = _find_operator_installation(case, operator)
    clauses, remedies, cause = (
        _diagnose_absent_operator(case, operator)
        if installation is None
        else _diagnose_installed_operator(case, operator, installation)
    )
    kept = (each for each in finding.remedies if not (remedies and each.kind == Fix.CHECK_CONTROLLER))
    summary, *facts = (cause, *clauses, *finding.facts) if cause else (*finding.facts, *clauses)
    return replace(finding, summary=summary, clauses=tuple(facts), remedies=(*kept, *remedies))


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


def kubectl_logs_command(pod: Ref) -> Command:
    return kubectl_logs(pod, "--all-containers")


def is_untouched_by_controller(case: Case) -> bool:
    """Whether the job has no status, and nothing was created for it."""
    return has_no_status(case.job.parts[0]) and not owns_objects(case)


def owns_objects(case: Case) -> bool:
    """Whether any object was created for the job, which shows that a controller has handled it."""
    job = case.job
    if job.pods or job.groups or job.parts[1:]:
        return True
    return job.parts[0].uid in case.cached_for_all_jobs(_owner_uids)


def _owner_uids(case: Case) -> set[str]:
    """Return the uids of the owners of all objects but Pods and groups."""
    read = (each.body for table in case.state.read_objects.values() for each in table.values())
    stored = (each.body for table in case.state.other_objects.values() for each in table.values())
    bodies = (each for each in chain(read, stored) if b'"ownerReferences"' in each)
    owners = (ManifestSection(msgspec.json.decode(each)).at("metadata") for each in bodies)
    return {each.text("uid") for metadata in owners for each in metadata.items_of("ownerReferences")} - {""}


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
        return _Diagnosis([(f"{_CANNOT_TELL} because the names seem to be redacted",)])
    if not were_all_pods_read(case):
        return _Diagnosis([(f"{_CANNOT_TELL} because not all Pods were read",)])
    is_known = top.reader.operator_signature(top.manifest) is not None
    name = top.reader.controller if is_known else f"the operator of {top.ref.kind}"
    clause = f"no Pod is named like {name if is_known else f'an operator of {top.ref.kind}'}"
    elsewhere = "read its log if it runs under another name or outside the cluster"
    if is_untouched_by_controller(case):
        cause = f"{name} {'does not seem to' if is_known else 'may not'} be installed"
        step = f"install {name}, or {elsewhere}"
    elif is_known:
        cause, step = f"{name} does not seem to be running", f"start {name}, or {elsewhere}"
    else:
        cause, step = "", f"find {name}, and read its log"
        clause = f"a controller has handled it, although {clause}"
    remedy = Remedy(
        kind=Fix.CHECK_CONTROLLER, phrase=(step,), commands=(kubectl("get", "deployments", "-A"),)
    )
    return _Diagnosis([(clause,)], [remedy], (cause,) if cause else ())


def _diagnose_installed_operator(
    case: Case, operator: OperatorSignature, installation: Installation
) -> _Diagnosis:
    diagnosis = _diagnose_operator_state(case, installation)
    place, ref = case.ref.namespace, installation.ref
    if operator is KUBE_CONTROLLER_MANAGER:
        return diagnosis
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
        down = (diagnosis.cause,) if diagnosis.cause else ()
        return _Diagnosis(
            [*down, *diagnosis.clauses, ("that operator watches only ", watched)],
            [widen, *diagnosis.remedies],
            (f"its operator does not seem to watch namespace {place}",),
        )
    was_seen = owns_objects(case) or "status" in (case.job.parts[0].manifest or {})
    if was_seen or not any(is_pod_running(case, pod) for pod in installation.pods):
        return diagnosis
    if installation.watched is None:
        scope = f"ganger cannot tell whether that operator watches namespace {place}"
    else:
        which = f"namespace {place}" if installation.watched else "all namespaces"
        scope = f"according to its Deployment, that operator watches {which}"
    return diagnosis._replace(clauses=[*diagnosis.clauses, (scope,)])


def _diagnose_operator_state(case: Case, installation: Installation) -> _Diagnosis:
    if installation.pods:
        return _diagnose_operator_pod(case, _preferred_operator_pod(case, installation))
    if outage := outage_of_installation(case, installation):
        return _diagnosis_from(outage)
    ref = installation.ref
    if were_all_pods_read(case):
        return _diagnosis_from(_unexplained_outage(ref, "has no Pod"))
    logs = kubectl_logs(Ref("Deployment", ref.namespace, ref.name), "--all-containers")
    return _refer_to_log(ref, "exists, but its Pods were not read", logs)


def _diagnose_operator_pod(case: Case, pod: Pod) -> _Diagnosis:
    ref = Ref.parse(pod.subject)
    if is_pod_running(case, pod):
        return _refer_to_log(ref, "is running", kubectl_logs_command(ref))
    if obstacle := diagnose_obstacle(case, ref):
        return _diagnosis_from(outage_from(obstacle, "is not running"))
    return _diagnosis_from(_unexplained_outage(ref, "is not running"))


def _unexplained_outage(ref: Ref, state: str) -> Outage:
    look = kubectl_on_object("describe", ref)
    remedy = Remedy(kind=Fix.CHECK_CONTROLLER, phrase=("find out what stops ", ref), commands=(look,))
    return Outage(ref, (state,), remedy)


def _diagnosis_from(outage: Outage) -> _Diagnosis:
    clauses = [("the operator seems to be down", *outage.because)] if outage.because else []
    return _Diagnosis(clauses, [outage.remedy], (outage.ref, _BY_NAME, *outage.state))


def _refer_to_log(ref: Ref, state: str, command: Command) -> _Diagnosis:
    remedy = Remedy(kind=Fix.CHECK_CONTROLLER, phrase=("read the log of ", ref), commands=(command,))
    return _Diagnosis([(ref, _BY_NAME, state)], [remedy])
