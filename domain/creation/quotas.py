"""What a Pod takes of a ResourceQuota, and how many Pods several quotas let pass.

Amounts are in base units, under the names that quotas have for them: `requests.cpu`, `pods`. Source:
Kubernetes 1.34, the Pod evaluator in pkg/quota, and CheckRequest of the admission plugin.
"""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from typing import Final, NamedTuple

from ganger.domain.creation.containers import SIDES, Json, Side, amount_of, containers_of, stated, total_of
from ganger.domain.kube.pod_affinity import PREFERRED, REQUIRED
from ganger.domain.kube.quantities import milli
from ganger.domain.kube.resources import CPU, EPHEMERAL_STORAGE, MEMORY, PODS

POD_OBJECTS: Final = "count/pods"
"""Unlike `pods`, it also counts those that have ended."""

OF_STORAGE_CLASS: Final = ".storageclass.storage.k8s.io/"

_COMPUTE: Final = (CPU, MEMORY, EPHEMERAL_STORAGE)


class Demand(NamedTuple):
    """A `number` of equal Pods, and what `each` takes of the quotas that count it, by their names."""

    number: int
    each: Mapping[str, Mapping[str, int]]


def resource_of(name: str) -> str:
    """`cpu` for `limits.cpu`, and `storage` for `requests.storage` of a StorageClass."""
    return name.rpartition(OF_STORAGE_CLASS)[2].removeprefix("requests.").removeprefix("limits.")


def side_of(name: str) -> Side:
    return "limits" if name.startswith("limits.") else "requests"


def quota_amounts(quantities: Json | None) -> dict[str, int]:
    return {name: amount_of(resource_of(name), each) for name, each in (quantities or {}).items()}


def hard_of(quota: Json) -> dict[str, int]:
    return quota_amounts((quota.get("spec") or {}).get("hard"))


def usage_of(spec: Json) -> dict[str, int]:
    """What a Pod that has not ended takes. An extended resource counts only as `requests.NAME`."""
    usage = {PODS: 1, POD_OBJECTS: 1}
    for name, amount in total_of(spec, "requests").items():
        usage[f"requests.{name}"] = amount
        if name in _COMPUTE or name.startswith("hugepages-"):
            usage[name] = amount
    return usage | {
        f"limits.{name}": each for name, each in total_of(spec, "limits").items() if name in _COMPUTE
    }


def unspecified(spec: Json, quota: Json) -> dict[str, list[str]]:
    """The cpu and memory which `quota` limits and containers do not state, with the names of these."""
    if not is_in_scope(spec, quota) or any(stated(spec, side) for side in SIDES):
        return {}
    lacking = {
        name: [
            c.get("name") or ""
            for c in containers_of(spec)
            if resource_of(name) not in stated(c, side_of(name))
        ]
        for name in sorted(hard_of(quota))
        if resource_of(name) in (CPU, MEMORY)
    }
    return {name: containers for name, containers in lacking.items() if containers}


def passing(demands: Iterable[Demand], free: Mapping[str, Mapping[str, int]]) -> list[int]:
    """How many of each demand are created, in this order. `free` is what each quota has left.

    A Pod which takes nothing of a resource passes also where that is overdrawn.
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


def needed_of(demands: Sequence[Demand], quota: str) -> Counter[str]:
    """What all `demands` take of one quota."""
    needed: Counter[str] = Counter()
    for number, each in demands:
        needed.update({name: number * amount for name, amount in each.get(quota, {}).items()})
    return needed


def is_in_scope(spec: Json, quota: Json) -> bool:
    """Whether `quota` counts a Pod: all of its scopes must match."""
    given = quota.get("spec") or {}
    scopes = [{"scopeName": name, "operator": "Exists"} for name in given.get("scopes") or ()]
    scopes += (given.get("scopeSelector") or {}).get("matchExpressions") or ()
    return all(_matches(spec, scope) for scope in scopes)


def _matches(spec: Json, scope: Json) -> bool:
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
            return _looks_at_other_namespaces(spec)
        case _:
            return False


def _is_best_effort(spec: Json) -> bool:
    holders = [spec] if any(stated(spec, side) for side in SIDES) else containers_of(spec)
    return not any(
        milli(stated(each, side).get(name, 0)) for each in holders for side in SIDES for name in (CPU, MEMORY)
    )


def _looks_at_other_namespaces(spec: Json) -> bool:
    rules = [(spec.get("affinity") or {}).get(field) or {} for field in ("podAffinity", "podAntiAffinity")]
    terms = [term for rule in rules for term in rule.get(REQUIRED) or ()]
    terms += [each.get("podAffinityTerm") or {} for rule in rules for each in rule.get(PREFERRED) or ()]
    return any(term.get("namespaces") or term.get("namespaceSelector") is not None for term in terms)
