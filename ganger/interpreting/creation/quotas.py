"""The usage of ResourceQuotas by a Pod, and the number of Pods that several quotas admit.

Amounts are in base units, under the names that quotas have for them: `requests.cpu`, `pods`. Source:
Kubernetes 1.34, the Pod evaluator in pkg/quota, and CheckRequest of the admission plugin.
"""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from typing import Final, NamedTuple

from ganger.domain.kube.pod_affinity import PREFERRED, REQUIRED
from ganger.domain.kube.quantities import to_milli
from ganger.domain.kube.resources import CPU, EPHEMERAL_STORAGE, MEMORY, PODS
from ganger.interpreting.creation.containers import (
    SIDES,
    Json,
    Side,
    containers_of,
    declared_requests_or_limits,
    sum_requests_or_limits,
    to_base_units,
)

POD_OBJECTS: Final = "count/pods"
"""The quota resource that, unlike `pods`, also counts the Pods that have ended."""

STORAGE_CLASS_INFIX: Final = ".storageclass.storage.k8s.io/"

_COMPUTE: Final = (CPU, MEMORY, EPHEMERAL_STORAGE)


class QuotaDemand(NamedTuple):
    """The quota needs of identical Pods: their count, and one Pod's usage of each ResourceQuota."""

    number: int
    each: Mapping[str, Mapping[str, int]]


def base_resource_name(name: str) -> str:
    """Strip the prefixes of a quota's resource name: `limits.cpu` becomes `cpu`."""
    return name.rpartition(STORAGE_CLASS_INFIX)[2].removeprefix("requests.").removeprefix("limits.")


def requests_or_limits_of_name(name: str) -> Side:
    return "limits" if name.startswith("limits.") else "requests"


def parse_quota_amounts(quantities: Json | None) -> dict[str, int]:
    return {name: to_base_units(base_resource_name(name), each) for name, each in (quantities or {}).items()}


def hard_limits(quota: Json) -> dict[str, int]:
    return parse_quota_amounts((quota.get("spec") or {}).get("hard"))


def pod_quota_usage(spec: Json) -> dict[str, int]:
    """Return the quota that a live Pod uses. An extended resource counts only as `requests.NAME`."""
    usage = {PODS: 1, POD_OBJECTS: 1}
    for name, amount in sum_requests_or_limits(spec, "requests").items():
        usage[f"requests.{name}"] = amount
        if name in _COMPUTE or name.startswith("hugepages-"):
            usage[name] = amount
    return usage | {
        f"limits.{name}": each
        for name, each in sum_requests_or_limits(spec, "limits").items()
        if name in _COMPUTE
    }


def containers_missing_resources(spec: Json, quota: Json) -> dict[str, list[str]]:
    """Map each cpu or memory resource that `quota` limits to the containers that do not set it."""
    if not is_pod_in_quota_scope(spec, quota) or any(
        declared_requests_or_limits(spec, side) for side in SIDES
    ):
        return {}
    lacking = {
        name: [
            c.get("name") or ""
            for c in containers_of(spec)
            if base_resource_name(name)
            not in declared_requests_or_limits(c, requests_or_limits_of_name(name))
        ]
        for name in sorted(hard_limits(quota))
        if base_resource_name(name) in (CPU, MEMORY)
    }
    return {name: containers for name, containers in lacking.items() if containers}


def count_pods_within_quota(
    demands: Iterable[QuotaDemand], free: Mapping[str, Mapping[str, int]]
) -> list[int]:
    """Return how many Pods the ResourceQuotas admit from each set of identical Pods, in order.

    `free` has each quota's remaining amounts. An exceeded resource blocks only the Pods that request it.
    """
    left = {quota: dict(amounts) for quota, amounts in free.items()}
    passed = []
    for number, each in demands:
        taken = [(q, name, n) for q in each for name, n in each[q].items() if n > 0 and name in left[q]]
        count = max(0, min([number, *(left[quota][name] // amount for quota, name, amount in taken)]))
        for quota, name, amount in taken:
            left[quota][name] -= count * amount
        passed.append(count)
    return passed


def total_quota_demand(demands: Sequence[QuotaDemand], quota: str) -> Counter[str]:
    """Return, by resource, how much all the given Pods together would use of the named ResourceQuota."""
    needed: Counter[str] = Counter()
    for number, each in demands:
        needed.update({name: number * amount for name, amount in each.get(quota, {}).items()})
    return needed


def is_pod_in_quota_scope(spec: Json, quota: Json) -> bool:
    """Whether `quota` counts a Pod: all of its scopes must match."""
    quota_spec = quota.get("spec") or {}
    scopes = [{"scopeName": name, "operator": "Exists"} for name in quota_spec.get("scopes") or ()]
    scopes += (quota_spec.get("scopeSelector") or {}).get("matchExpressions") or ()
    return all(_matches_scope(spec, scope) for scope in scopes)


def _matches_scope(spec: Json, scope: Json) -> bool:
    name: str = scope.get("scopeName") or ""
    match name:
        case "Terminating" | "NotTerminating":
            return (spec.get("activeDeadlineSeconds") is not None) == (name == "Terminating")
        case "BestEffort" | "NotBestEffort":
            return _is_best_effort(spec) == (name == "BestEffort")
        case "PriorityClass":
            own, operator = spec.get("priorityClassName"), scope.get("operator")
            found = own in (scope.get("values") or ()) if operator in ("In", "NotIn") else bool(own)
            return found == (operator in ("In", "Exists"))
        case "CrossNamespacePodAffinity":
            return _has_cross_namespace_affinity(spec)
        case _:
            return False


def _is_best_effort(spec: Json) -> bool:
    holders = (
        [spec] if any(declared_requests_or_limits(spec, side) for side in SIDES) else containers_of(spec)
    )
    return not any(
        to_milli(declared_requests_or_limits(each, side).get(name, 0))
        for each in holders
        for side in SIDES
        for name in (CPU, MEMORY)
    )


def _has_cross_namespace_affinity(spec: Json) -> bool:
    rules = [(spec.get("affinity") or {}).get(field) or {} for field in ("podAffinity", "podAntiAffinity")]
    terms = [term for rule in rules for term in rule.get(REQUIRED) or ()]
    terms += [each.get("podAffinityTerm") or {} for rule in rules for each in rule.get(PREFERRED) or ()]
    return any(term.get("namespaces") or term.get("namespaceSelector") is not None for term in terms)
