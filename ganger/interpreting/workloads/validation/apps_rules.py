"""Validates a new Deployment, ReplicaSet, StatefulSet or DaemonSet.

Source: dry runs on Kubernetes 1.34.
"""

from collections.abc import Collection

from ganger.interpreting.admission import faults, names
from ganger.interpreting.admission.api_types.core import Pod
from ganger.interpreting.admission.claims.checks import Faults
from ganger.interpreting.workloads.validation import apps
from ganger.interpreting.workloads.validation.templates import (
    enum_faults,
    negative_value_faults,
    pod_from_template,
    pod_selector_faults,
    template_faults,
)


def replica_or_daemon_set_faults(workload: apps.ReplicaSet | apps.DaemonSet) -> Faults:
    return _common_spec_faults(workload.spec or apps.CommonSpec())


def deployment_faults(deployment: apps.Deployment) -> Faults:
    spec = deployment.spec or apps.DeploymentSpec()
    yield from _common_spec_faults(spec)
    if (strategy := spec.strategy) is not None:
        yield from enum_faults("spec.strategy.type", strategy.type, ("Recreate", "RollingUpdate"))
        if strategy.type == "Recreate" and strategy.rolling_update is not None:
            rule = "may not be specified when strategy `type` is 'Recreate'"
            yield faults.forbidden("spec.strategy.rollingUpdate", rule)


def stateful_set_faults(stateful_set: apps.StatefulSet) -> Faults:
    spec, name = stateful_set.spec or apps.StatefulSetSpec(), stateful_set.meta.name or ""
    yield from _common_spec_faults(spec, [each.meta.name or "" for each in spec.volume_claim_templates or ()])
    yield from enum_faults(
        "spec.podManagementPolicy", spec.pod_management_policy, ("OrderedReady", "Parallel")
    )
    names_in_pods = {"spec.serviceName": spec.service_name} if spec.service_name else {}
    for index, claim in enumerate(spec.volume_claim_templates or ()):
        names_in_pods[f"spec.volumeClaimTemplates[{index}].metadata.name"] = claim.meta.name or ""
    for path, value in names_in_pods.items():
        yield from (faults.invalid(path, value, text) for text in names.dns_label_errors(value))
    if not names.subdomain_errors(name):
        yield from (faults.invalid("metadata.name", name, text) for text in names.dns_label_errors(name))


def _common_spec_faults(spec: apps.CommonSpec, claimed: Collection[str] = ()) -> Faults:
    pod = pod_from_template(spec.template)
    yield from negative_value_faults("spec", spec)
    yield from pod_selector_faults("spec", spec.selector, pod)
    if spec.selector is not None and not (spec.selector.match_labels or spec.selector.match_expressions):
        yield faults.invalid("spec.selector", {}, "must not be empty")
    yield from replica_template_faults("spec.template", pod, claimed)


def replica_template_faults(path: str, pod: Pod, claimed: Collection[str]) -> Faults:
    """Yield the validation errors in a long-running Pod template, such as that of a Deployment."""
    at = f"{path}.spec.restartPolicy"
    yield from (each for each in template_faults(path, pod, claimed) if each.field != at)
    yield from enum_faults(at, pod.ensured_spec.restart_policy, ("Always",))
    if pod.ensured_spec.active_deadline_seconds is not None:
        yield faults.forbidden(f"{path}.spec.activeDeadlineSeconds", "not supported in this kind")
