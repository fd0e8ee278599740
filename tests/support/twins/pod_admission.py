"""The admission plugins that ganger's simulator lacks, with the messages of Kubernetes 1.34."""

from collections import Counter

from ganger.domain.errors import Forbidden
from ganger.domain.kube.resources import to_quantity
from ganger.interpreting.creation.defaults import with_pod_defaults
from ganger.interpreting.creation.limit_ranges import broken_bounds
from ganger.interpreting.creation.pod_security import pod_security_violations
from ganger.interpreting.creation.quotas import (
    base_resource_name,
    containers_missing_resources,
    hard_limits,
    is_pod_in_quota_scope,
    pod_quota_usage,
)
from support.stopped_jobs.cluster import name_of
from support.week.cluster import is_active

_LIVE_SERVICE = {"namespace": "hooks", "name": "guard"}


def create_pod(cluster, pod):
    """Create a Pod, or raise a Refused with the API server's message."""
    namespace = pod["metadata"]["namespace"]
    runtime_class = cluster.get("RuntimeClass", pod["spec"].get("runtimeClassName"))
    spec = with_pod_defaults(pod["spec"], cluster.find("LimitRange", namespace), runtime_class)
    for plugin in (_missing_objects, _limit_ranges, _pod_security, _policies, _quotas):
        if reason := next(plugin(cluster, namespace, spec), None):
            raise Forbidden(f'pods "{name_of(pod)}" is forbidden: {reason}')
    if failure := next(_webhook_failures(cluster), None):
        raise Forbidden(failure)
    cluster.apply(pod | {"spec": spec})


def update_quota_status(cluster, namespace):
    for quota in cluster.find("ResourceQuota", namespace):
        hard = quota["spec"]["hard"]
        usage = _usage_of(cluster, quota)
        status = {"hard": hard, "used": {name: _quantity(name, usage) for name in hard}}
        if status != quota.get("status"):
            cluster.update(quota, status=status)


def _missing_objects(cluster, namespace, spec):
    account = spec["serviceAccountName"]
    if not cluster.get("ServiceAccount", f"{namespace}/{account}"):
        yield f'error looking up service account {namespace}/{account}: serviceaccount "{account}" not found'
    if (name := spec.get("runtimeClassName")) and not cluster.get("RuntimeClass", name):
        yield f'pod rejected: RuntimeClass "{name}" not found'


def _limit_ranges(cluster, namespace, spec):
    for limit_range in cluster.find("LimitRange", namespace):
        for each in broken_bounds(spec, limit_range):
            scope = "Container" if each.container else "Pod"
            actual = f"{each.side.removesuffix('s')} is {to_quantity(each.resource, each.amount or 0)}"
            yield f"{each.rule}imum {each.resource} usage per {scope} is {each.bound}, but {actual}"


def _pod_security(cluster, namespace, spec):
    labels = cluster.get("Namespace", namespace)["metadata"].get("labels", {})
    level = labels.get("pod-security.kubernetes.io/enforce", "privileged")
    if violations := pod_security_violations(spec, level):
        yield f'violates PodSecurity "{level}:latest": {", ".join(violations)}'


def _policies(cluster, _namespace, _spec):
    for binding in cluster.find("ValidatingAdmissionPolicyBinding"):
        name = binding["spec"]["policyName"]
        policy = cluster.get("ValidatingAdmissionPolicy", name)
        if policy and any(each["expression"] != "true" for each in policy["spec"]["validations"]):
            yield f"ValidatingAdmissionPolicy '{name}' with binding '{name_of(binding)}' denied request: no"


def _quotas(cluster, namespace, spec):
    for quota in cluster.find("ResourceQuota", namespace):
        if not is_pod_in_quota_scope(spec, quota):
            continue
        for resource, containers in containers_missing_resources(spec, quota).items():
            yield f"failed quota: {name_of(quota)}: must specify {resource} for: {','.join(containers)}"
        requested = pod_quota_usage(spec)
        used = _usage_of(cluster, quota)
        limits = hard_limits(quota)
        exceeded = [
            name
            for name in sorted(limits)
            if requested.get(name) and used[name] + requested[name] > limits[name]
        ]
        if exceeded:
            yield (
                f"exceeded quota: {name_of(quota)}, requested: {_figures(exceeded, requested)}, "
                f"used: {_figures(exceeded, used)}, limited: {_figures(exceeded, limits)}"
            )


def _usage_of(cluster, quota):
    usage = Counter()
    for pod in cluster.find("Pod", quota["metadata"]["namespace"]):
        if is_active(pod) and is_pod_in_quota_scope(pod["spec"], quota):
            usage.update(pod_quota_usage(pod["spec"]))
    return usage


def _figures(names, amounts):
    return ",".join(f"{name}={_quantity(name, amounts)}" for name in names)


def _quantity(name, amounts):
    return to_quantity(base_resource_name(name), amounts[name])


def _webhook_failures(cluster):
    for kind in ("MutatingWebhookConfiguration", "ValidatingWebhookConfiguration"):
        for webhook in (one for each in cluster.find(kind) for one in each["webhooks"]):
            service = webhook["clientConfig"]["service"]
            if service != _LIVE_SERVICE and webhook["failurePolicy"] == "Fail":
                yield (
                    f'Internal error occurred: failed calling webhook "{webhook["name"]}": failed to call '
                    f'webhook: Post "https://{service["name"]}.{service["namespace"]}.svc:443/?timeout=10s": '
                    "dial tcp 10.0.0.9:443: connect: connection refused"
                )
