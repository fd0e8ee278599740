"""Sends one Pod of each template of a job to an API server's dry run, and uses the Pod that comes back.

The Pod's owner has the real kind, such as a ReplicaSet for a Deployment, a Job for a JobSet, or a
RayCluster for a RayJob. The owner's name can differ from the real name.

ganger's own checks decide on a refusal for a quota, or for an object that the change or the operator
creates. If the Pod only names such an object, it is sent again without that name.
"""

import dataclasses
import re
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from copy import deepcopy
from functools import cached_property
from typing import Any, Final, NamedTuple

from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.profile import DEFAULT_SCHEDULER
from ganger.domain.kube.resources import effective_requests
from ganger.domain.kube.wording import first_few
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.edits import Manifest
from ganger.interpreting.findings.finding import Finding, Quoted
from ganger.interpreting.workloads.creation.refusals import CreationRefusal, parse_creation_refusal
from ganger.interpreting.workloads.creation.template_defaults import template_as_created
from ganger.interpreting.workloads.jobs.job_view import JobView, view_of
from ganger.interpreting.workloads.jobs.pods_of_jobs import PodMaker, owner_reference
from ganger.interpreting.workloads.jobs.reader import PodRole
from ganger.interpreting.workloads.jobs.unchecked_fields import unchecked_clauses, unchecked_fields_of_pod
from ganger.interpreting.workloads.kubectl_apply import ServerRefusal
from ganger.interpreting.workloads.validation.manifest_faults import is_built_in_kind
from ganger.why.case.case import Case
from ganger.why.checks.creation.resource_quota import QuotaExceededCheck
from ganger.why.checks.creation.template_check import Objection, creation_refused_finding, resubmit_remedy
from ganger.why.checks.runner import findings_of

_KUEUE: Final = "kueue.x-k8s.io/"
_PLACING_FIELDS: Final = ("affinity", "nodeSelector", "resourceClaims", "schedulerName", "schedulingGates")
_FIELDS_BY_REFUSAL: Final = {
    Code.CREATION_PRIORITY_CLASS_MISSING: ("priorityClassName", "priority", "preemptionPolicy"),
    Code.CREATION_RUNTIME_CLASS_MISSING: ("runtimeClassName",),
    Code.CREATION_SERVICE_ACCOUNT_MISSING: ("serviceAccountName", "serviceAccount"),
}
_KINDS_BY_REFUSAL: Final = {Code.CREATION_LIMIT_RANGE: "LimitRange", Code.CREATION_POD_SECURITY: "Namespace"}
"""The kinds whose objects decide a refusal that does not name them."""
_CAUSES: Final[Mapping[str, str]] = {
    Code.CREATION_INVALID_TEMPLATE: "the API server rejects {pods} as invalid",
    Code.CREATION_LIMIT_RANGE: "a LimitRange rejects {pods}",
    Code.CREATION_POD_SECURITY: "the Pod Security level {name} forbids {pods}",
    Code.CREATION_POLICY_DENIED: "ValidatingAdmissionPolicy {name} denies {pods}",
    Code.CREATION_PRIORITY_CLASS_MISSING: "the API server does not find PriorityClass {name} for {pods}",
    Code.CREATION_PRIORITY_MISMATCH: "the API server rejects {pods} for contradicting the PriorityClass",
    Code.CREATION_QUOTA_NEEDS_RESOURCES: "ResourceQuota {name} rejects {pods} for missing requests or limits",
    Code.CREATION_RUNTIME_CLASS_MISSING: "the API server does not find RuntimeClass {name} for {pods}",
    Code.CREATION_SERVICE_ACCOUNT_MISSING: "the API server does not find ServiceAccount {name} for {pods}",
    Code.CREATION_WEBHOOK_DENIED: "the webhook {name} denies {pods}",
    Code.CREATION_WEBHOOK_FAILED: "the API server could not call the webhook {name} for {pods}",
}


class PodDryRun(NamedTuple):
    """An API server that admits Pods without storing them. `applied` are the objects that it lacks."""

    send: Callable[[Manifest], Manifest | ServerRefusal]
    applied: Collection[Ref]


class AdmittedPods(NamedTuple):
    """A job's roles with the templates that came back, and what the dry run adds to the job's answer.

    `is_changed` means that a webhook changes what the Pods request, or where they may run.
    `open_findings` name what ganger cannot evaluate in the Pods that came back.
    `has_verdict` means that the server has refused a Pod, or accepted one of each role.
    """

    roles: Sequence[PodRole]
    refusals: Sequence[Finding] = ()
    doubt: str = ""
    notes: tuple[str, ...] = ()
    is_changed: bool = False
    open_findings: Sequence[Finding] = ()
    has_verdict: bool = False


def admit_pods_in_dry_run(server: PodDryRun, case: Case, roles: Sequence[PodRole]) -> AdmittedPods:
    """Send the first Pod of each role. A role whose Pod gets no verdict keeps its template."""
    admitted, doubts, notes, is_changed = list(roles), list[str](), list[str](), False
    unanswered = {role.name for role in roles if role.number}
    for index, role in enumerate(roles):
        if not role.number or role.template is None:
            continue
        answer = _send_without_absent_objects(server, case, _first_pod(case, role))
        pods = "its Pods" if len(roles) == 1 else f"its {role.name} Pods"
        if not isinstance(answer, ServerRefusal):
            unanswered.discard(role.name)
            admitted[index] = role._replace(template=(template := _template_from(answer, role)))
            doubts += unchecked_clauses(unchecked_fields_of_pod(template))
            if changed := list(_changed_fields(case, role.template, template)):
                notes.append(f"In a dry run, the API server changes the {first_few(changed)} of {pods}.")
                is_changed = True
        elif answer.missing_right_clause:
            return AdmittedPods(
                roles, notes=(f"Its Pods were not sent to the dry run: {answer.missing_right_clause}.",)
            )
        elif _is_left_to_own_checks(server, case, refusal := _parse_refusal(answer, case.now)):
            notes.append(f"The dry run of {pods} ended early, and only ganger checked them: {answer.message}")
        elif answer.is_verdict and _is_real_pod(case, role, refusal):
            return AdmittedPods(roles, [_refusal_finding(case, role, pods, refusal)], has_verdict=True)
        else:
            doubts.append(f"the dry run of {pods} was inconclusive: {answer.message}")
    found = findings_of(_with_roles(case, admitted)) if is_changed else ()
    # One Pod with a webhook's sidecar may pass a ResourceQuota where all do not.
    over_quota = [each for each in found if each.needs_change and each.code in QuotaExceededCheck.codes]
    unknown = [each for each in found if each.leaves_placement_open]
    doubt = next(iter(doubts), "")
    return AdmittedPods(admitted, over_quota, doubt, tuple(notes), is_changed, unknown, not unanswered)


def _send_without_absent_objects(server: PodDryRun, case: Case, pod: Manifest) -> Manifest | ServerRefusal:
    """Send a Pod, and again without each reference to an object that the server does not have yet.

    So the policies and webhooks that come later still see it. Kueue's webhook reads the Pod's owner.
    """
    left_out: Manifest = {}
    owners = [
        Ref(each["kind"], case.ref.namespace, each["name"]) for each in pod["metadata"]["ownerReferences"]
    ]
    while isinstance(answer := server.send(pod), ServerRefusal):
        refusal = _parse_refusal(answer, case.now)
        fields = (
            _FIELDS_BY_REFUSAL.get(refusal.code, ()) if _is_left_to_own_checks(server, case, refusal) else ()
        )
        if any(name in pod["spec"] for name in fields):
            left_out |= {name: pod["spec"].get(name) for name in fields}
            pod["spec"] = {name: value for name, value in pod["spec"].items() if name not in fields}
        elif not (
            _lacks_object(answer.message, [case.ref, *owners])
            and pod["metadata"].pop("ownerReferences", None)
        ):
            return answer
    return {
        **answer,
        "spec": {name: each for name, each in (answer["spec"] | left_out).items() if each is not None},
    }


def _first_pod(case: Case, role: PodRole) -> Manifest:
    top = case.job.parts[0]
    owner = owner_reference(top.manifest or {}, top.uid)
    if role.owner is not None:
        name = role.naming.owner_name(0) if role.naming else case.ref.name
        owner |= {"apiVersion": role.owner.api_version, "kind": role.owner.name, "name": name}
    metadata = {"namespace": case.ref.namespace, "ownerReferences": [owner]}
    taken = (case.original or case).state.pods  # the server still has the Pods that the change replaces
    maker = PodMaker(case.ref.name[:200], metadata, taken=taken)
    return next(maker.make_pods_for_role(role._replace(domains=None), role.template or {}))


def _template_from(returned: Manifest, role: PodRole) -> Manifest:
    """Return an admitted Pod without what is only its own, and without what Kueue adds to a bare Pod."""
    written = (role.template or {}).get("metadata") or {}
    of_one_pod = dict(role.naming.labels) if role.naming else {}
    metadata = {
        part: {
            key: value
            for key, value in (returned["metadata"].get(part) or {}).items()
            if key in (written.get(part) or ()) or not (key in of_one_pod or key.startswith(_KUEUE))
        }
        for part in ("labels", "annotations")
    }
    spec = deepcopy(returned["spec"])
    own, gates = (role.template or {})["spec"].get("schedulingGates") or (), spec.pop("schedulingGates", ())
    if gates := [each for each in gates if each in own or not each["name"].startswith(_KUEUE)]:
        spec["schedulingGates"] = gates
    if kept := role.kept_volumes:
        spec["volumes"] = [each for each in spec.get("volumes", ()) if each["name"] not in kept]
        spec["volumes"] += (each for each in (role.template or {})["spec"]["volumes"] if each["name"] in kept)
    _remove_merged_label_keys([spec.get("affinity"), spec.get("topologySpreadConstraints")])
    return {"metadata": metadata, "spec": spec}


def _remove_merged_label_keys(value: Any) -> None:
    """Remove the requirements that an API server makes of `matchLabelKeys` and one Pod's labels."""
    if isinstance(value, dict) and (selector := value.get("labelSelector") or {}).get("matchExpressions"):
        keys = (*value.get("matchLabelKeys", ()), *value.get("mismatchLabelKeys", ()))
        if rest := [each for each in selector.pop("matchExpressions") if each["key"] not in keys]:
            selector["matchExpressions"] = rest
    for inner in value.values() if isinstance(value, dict) else value if isinstance(value, list) else ():
        _remove_merged_label_keys(inner)


def _changed_fields(case: Case, template: Mapping[str, Any], admitted: Manifest) -> Iterator[str]:
    """Yield the names of what decides placement, and differs from what ganger expects of admission."""
    before, after = template_as_created(case.state, case.ref.namespace, template)["spec"], admitted["spec"]
    before.setdefault("schedulerName", DEFAULT_SCHEDULER)
    yield from (name for name in _PLACING_FIELDS if (before.get(name) or None) != (after.get(name) or None))
    if effective_requests(before) != effective_requests(after):
        yield "requests"


def _parse_refusal(answer: ServerRefusal, now: int) -> CreationRefusal:
    said = Quoted(by="kube-apiserver", reason="FailedCreate", message=answer.message, since=now, last=now)
    return parse_creation_refusal(said) or CreationRefusal(Code.CREATION_REFUSED, said, {})


def _lacks_object(message: str, refs: Collection[Ref]) -> bool:
    """Whether the API server, or a webhook that quotes it, says that one of these objects does not exist."""
    pattern = r'\b{0}[\w.]* (?:"{1}" not|with name {1} was) found'
    return any(
        re.search(pattern.format(*map(re.escape, (ref.kind, ref.name))), message, re.I) for ref in refs
    )


def _is_left_to_own_checks(server: PodDryRun, case: Case, refusal: CreationRefusal) -> bool:
    """Whether a refusal is for a quota, or for an object that the change or the job's operator creates."""
    is_of_operator = not is_built_in_kind(case.job.parts[0].manifest or {})
    return (
        refusal.code == Code.CREATION_QUOTA_EXCEEDED
        or "status unknown for quota" in refusal.said.message
        or _lacks_object(refusal.said.message, server.applied)
        or (is_of_operator and refusal.code == Code.CREATION_SERVICE_ACCOUNT_MISSING)
        or any(ref.kind == _KINDS_BY_REFUSAL.get(refusal.code) for ref in server.applied)
    )


def _is_real_pod(case: Case, role: PodRole, refusal: CreationRefusal) -> bool:
    """Whether the controller's own Pod would get this refusal: an operator may compose or complete it."""
    is_complete = is_built_in_kind(case.job.parts[0].manifest or {})
    return bool(role.path) and (is_complete or refusal.code != Code.CREATION_INVALID_TEMPLATE)


def _refusal_finding(case: Case, role: PodRole, pods: str, refusal: CreationRefusal) -> Finding:
    remedy = resubmit_remedy(case, "in a form that the API server accepts")
    reason = re.sub(r'^pods "[^"]*" is forbidden: ', "", refusal.said.message)
    cause = _CAUSES.get(refusal.code, "the API server rejects {pods}").format(name=refusal.name, pods=pods)
    objection = Objection((f"in a dry run, {cause}",), (remedy,), details=((reason,),), states_effect=True)
    return creation_refused_finding(case, refusal.code, role.number, [objection], None)


@dataclasses.dataclass(frozen=True)
class _CaseWithRoles(Case):
    """A job whose missing Pods are those of `roles`."""

    roles: tuple[PodRole, ...] = ()

    @cached_property
    def job(self) -> JobView:
        return view_of(self.state, self.manifests_at, self.ref, self.makers)._replace(missing=self.roles)


def _with_roles(case: Case, roles: Sequence[PodRole]) -> Case:
    own = {each.name: getattr(case, each.name) for each in dataclasses.fields(Case) if each.init}
    return _CaseWithRoles(**own, roles=tuple(roles))
