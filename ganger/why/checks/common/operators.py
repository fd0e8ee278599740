"""Diagnoses the operator of a job that gets no Pods: it is absent, down, or watches other namespaces."""

import re
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Final, NamedTuple

from msgspec.structs import replace

from ganger.advising.unread_objects import is_pod_list_trustworthy
from ganger.domain.findings.commands import kubectl, kubectl_on_object
from ganger.domain.findings.finding import Finding, Fix, Remedy
from ganger.domain.findings.phrase import Audience, Phrase, Private, Ref
from ganger.domain.kube.kinds import POD
from ganger.domain.kube.wording import by_count, first_few
from ganger.domain.redaction.pseudonyms import is_like_pseudonym
from ganger.domain.state.objects import Pod
from ganger.domain.state.state import State
from ganger.domain.workloads.jobs.operators import WATCHED, OperatorSignature, looks_like_operator
from ganger.domain.workloads.jobs.per_state import once_per_state
from ganger.domain.workloads.jobs.reader import JobPart
from ganger.domain.workloads.jobs.readers.apps import DeploymentReader
from ganger.domain.workloads.read_scope import has_unreadable, lacks_other_namespaces
from ganger.domain.workloads.reporters import kubelet
from ganger.why.case.case import Case
from ganger.why.checks.started import failing_containers, is_pod_running

KUBE_CONTROLLER_MANAGER: Final = OperatorSignature("kube-controller-manager")
_WORD: Final = re.compile(r"[A-Z]+(?![a-z])|[A-Z][a-z]*")
_GENERIC_KIND_WORDS: Final = frozenset("app application cluster deployment job run service set".split())
_BY_NAME: Final = ", which by its name is the operator of this kind, "


class _Installation(NamedTuple):
    """An installed operator: a Deployment with its Pods, or a lone Pod. `watched` lists its namespaces.

    An empty `watched` means all namespaces; None means unknown.
    """

    ref: Ref
    pods: Sequence[Pod]
    watched: Sequence[str] | None = None
    is_scaled_to_zero: bool = False

    def ignores_namespace(self, namespace: str) -> bool:
        return bool(self.watched and namespace not in self.watched)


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
        or not _were_all_pods_read(case)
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


def _find_operator_installation(case: Case, operator: OperatorSignature) -> _Installation | None:
    """Return the installation of `operator`, preferring one for the job's namespace, then a running one."""
    place = case.ref.namespace
    return min(
        (each for each in _operator_installations(case.state) if operator.matches_name(each.ref.name)),
        key=lambda each: (
            each.ignores_namespace(place),
            not any(is_pod_running(case, pod) for pod in each.pods),
            each.ref.namespace != place,
            not each.pods,
        ),
        default=None,
    )


def _preferred_operator_pod(case: Case, installation: _Installation) -> Pod:
    return next((pod for pod in installation.pods if is_pod_running(case, pod)), installation.pods[0])


def _diagnose_absent_operator(case: Case, operator: OperatorSignature) -> _Diagnosis:
    top = case.job.parts[0]
    if operator is KUBE_CONTROLLER_MANAGER or top.reader is None:
        return _Diagnosis()  # a managed cluster does not show its control plane
    if is_like_pseudonym(case.ref.name):
        return _Diagnosis([("ganger cannot tell whether its operator runs: the names seem to be redacted",)])
    if not _were_all_pods_read(case):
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
    case: Case, operator: OperatorSignature, installation: _Installation
) -> _Diagnosis:
    clauses, remedies = (
        _diagnose_operator_pod(case, _preferred_operator_pod(case, installation))
        if installation.pods
        else _diagnose_podless_operator(case, installation)
    )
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


def _diagnose_operator_pod(case: Case, pod: Pod) -> _Diagnosis:
    ref = Ref.parse(pod.subject)
    ends = [end for each in failing_containers(case, pod) if (end := each.failure or each.before)]
    if is_pod_running(case, pod):
        return _build_diagnosis(ref, "runs", "read the log of ", kubectl_logs_command(ref))
    if any(end.reason == kubelet.OOM_KILLED for end in ends):
        return _build_diagnosis(
            ref, "runs out of memory (OOMKilled)", "raise the memory limit of ", kubectl_logs_command(ref)
        )
    if ends:
        return _build_diagnosis(ref, "crashes", "read the log of ", kubectl_logs_command(ref))
    found = _build_diagnosis(ref, "does not run", "find out what stops ", kubectl_on_object("describe", ref))
    why = next((each.waits for each in failing_containers(case, pod) if each.waits), "")
    if (placement := case.for_other_job(ref).placement) is not None and placement.cause is not None:
        why = f"it is not scheduled: {Audience.for_tenant(ref.namespace).render(placement.cause.clauses[0])}"
    return found._replace(clauses=[(*found.clauses[0], Private(ref, f": {why}", ""))]) if why else found


def _diagnose_podless_operator(case: Case, installation: _Installation) -> _Diagnosis:
    ref = installation.ref
    if installation.is_scaled_to_zero:
        return _build_diagnosis(
            ref, "is scaled to zero", "scale up ", kubectl_on_object("scale", ref, "--replicas=1")
        )
    if _were_all_pods_read(case):
        return _build_diagnosis(ref, "has no Pod", "find out what stops ", kubectl_on_object("describe", ref))
    logs = kubectl("logs", f"deployment/{ref.name}", "--all-containers", namespace=ref.namespace)
    return _build_diagnosis(ref, "exists, but its Pods were not read", "read the log of ", logs)


def _build_diagnosis(ref: Ref, state: str, step: str, command: str) -> _Diagnosis:
    remedy = Remedy(kind=Fix.CHECK_CONTROLLER, phrase=(step, ref), commands=(command,))
    return _Diagnosis([(ref, _BY_NAME, state)], [remedy])


def _were_all_pods_read(case: Case) -> bool:
    return _were_all_namespaces_read(case.state) and is_pod_list_trustworthy(case.cluster, case.state)


@once_per_state
def _were_all_namespaces_read(state: State) -> bool:
    """Return True if the Pods of all namespaces were read. An audit log has only those that changed."""
    is_audited = state.observed is None or "audit" in state.observed.source.split()
    return not (is_audited or lacks_other_namespaces(state) or has_unreadable(state, POD.name))


@once_per_state
def _operator_installations(state: State) -> list[_Installation]:
    pods = {key: pod for key, pod in state.pods.items() if looks_like_operator(pod.name) and not pod.terminal}
    deployments = state.read_objects.get(DeploymentReader.declared.name, {})
    found = []
    for key in sorted(deployments, reverse=True):  # `a-b` takes its Pods before `a` can
        if looks_like_operator((ref := Ref.parse(f"Deployment/{key}")).name):
            start = f"{ref.namespace}/{f'{ref.name}-'[:58]}"  # a generated name retains 58 characters
            own = (pods.pop(each) for each in sorted(pods) if each.startswith(start))
            found.append(_deployment_installation(ref, deployments[key].manifest, own))
    return [
        *reversed(found),
        *(_Installation(Ref.parse(pods[key].subject), [pods[key]]) for key in sorted(pods)),
    ]


def _deployment_installation(ref: Ref, manifest: Mapping[str, Any], pods: Iterable[Pod]) -> _Installation:
    watched, spec = manifest.get(WATCHED), manifest.get("spec")
    names = list(map(str, watched)) if isinstance(watched, list) else None
    return _Installation(ref, list(pods), names, isinstance(spec, dict) and spec.get("replicas") == 0)
