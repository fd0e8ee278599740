"""The validation rules of the API server and Kueue's webhooks for queues, cohorts and flavors.

Source: Kueue 0.19, config/components/crd/bases and pkg/webhooks. Limits on the length of lists are left out.
In a schema, an object is a dict in which "!" marks a required field, a list has the schema of its items, a
tuple has the allowed values, and a function gives the faults of a name. `object` is any value.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any, Final

from ganger.domain.errors import FieldError
from ganger.domain.kube.quantities import parse_quantity
from ganger.interpreting.admission import faults, names
from ganger.interpreting.workloads.jobs.manifests import ManifestSection, fault_of
from ganger.interpreting.workloads.queues.kueue import queues
from ganger.interpreting.workloads.queues.kueue.workloads import read_workload
from ganger.interpreting.workloads.read_kinds.kueue import KUEUE_VERSIONS

_READERS: Final[Mapping[str, Callable[[ManifestSection], object]]] = {
    "ClusterQueue": queues.read_cluster_queue,
    "Cohort": queues.read_cohort,
    "LocalQueue": queues.read_local_queue,
    "ResourceFlavor": queues.read_flavor,
    "Topology": queues.read_topology_levels,
    "Workload": read_workload,
    "WorkloadPriorityClass": queues.read_priority_class_value,
}
_TYPE_NAMES: Final = {str: "a string", int: "a whole number", dict: "an object", list: "a list"}
_NAME: Final = names.subdomain_errors
_STOP_POLICIES: Final = ("None", "Hold", "HoldAndDrain")
_TAINT_EFFECTS: Final = ("NoSchedule", "PreferNoSchedule", "NoExecute")
_FLAVOR_SEARCH_POLICIES: Final = ("MayStopSearch", "TryNextFlavor")
_LIMITS: Final = ("borrowingLimit", "lendingLimit")
_QUOTA: Final = {"name!": str, "nominalQuota!": object, **dict.fromkeys(_LIMITS, object)}
_FLAVOR: Final = {"name!": _NAME, "resources!": [_QUOTA]}
_WEIGHT: Final = {"fairSharing": {"weight": object}}
_QUOTAS: Final = {
    **_WEIGHT,
    "resourceGroups": [{"coveredResources!": [names.qualified_name_errors], "flavors!": [_FLAVOR]}],
}
_MATCH: Final = {
    "key!": names.qualified_name_errors,
    "operator!": ("In", "NotIn", "Exists", "DoesNotExist"),
    "values": [str],
}
_TOLERATION: Final = {
    "key": str,
    "operator": ("Equal", "Exists", ""),
    "value": str,
    "effect": (*_TAINT_EFFECTS, ""),
}
_CLUSTER_QUEUE_SCHEMA: Final = {
    **_QUOTAS,
    "admissionChecksStrategy": {"admissionChecks!": [{"name!": str, "onFlavors": [_NAME]}]},
    "admissionScope": {"admissionMode!": ("UsageBasedAdmissionFairSharing", "NoAdmissionFairSharing")},
    "namespaceSelector": {"matchLabels": dict, "matchExpressions": [_MATCH]},
    "preemption": {
        "borrowWithinCohort": {"maxPriorityThreshold": int, "policy": ("Never", "LowerPriority")},
        "reclaimWithinCohort": ("Never", "LowerPriority", "Any"),
        "withinClusterQueue": ("Never", "LowerPriority", "LowerOrNewerEqualPriority"),
    },
    "queueingStrategy": ("StrictFIFO", "BestEffortFIFO"),
    "stopPolicy": _STOP_POLICIES,
}
_SPEC_SCHEMAS: Final[Mapping[str, Mapping[str, Any]]] = {
    "Cohort": {**_QUOTAS, "parentName": _NAME},
    "LocalQueue": {**_WEIGHT, "clusterQueue!": _NAME, "stopPolicy": _STOP_POLICIES},
    "ResourceFlavor": {
        "nodeLabels": dict,
        "nodeTaints": [
            {"key!": names.qualified_name_errors, "value": str, "effect!": _TAINT_EFFECTS, "timeAdded": str}
        ],
        "tolerations": [{**_TOLERATION, "tolerationSeconds": int}],
        "topologyName": _NAME,
    },
    "Namespace": {"finalizers": [str]},
}


def _namespace_errors(name: str) -> Iterable[str]:
    return names.dns_label_errors(name) if name else ()


_METADATA: Final = {"name!": _NAME, "namespace": _namespace_errors, "labels": dict} | dict.fromkeys(
    """annotations creationTimestamp deletionGracePeriodSeconds deletionTimestamp finalizers generateName
    generation managedFields ownerReferences resourceVersion selfLink uid""".split(),
    object,
)


def kueue_object_faults(manifest: Mapping[str, Any], *, is_accepted: bool = False) -> list[FieldError]:
    """Return why an object of Kueue, or a Namespace, would be refused. It is plain JSON without nulls.

    After a dry run (`is_accepted`), or in an unknown version, ganger must only be able to read it.
    """
    kind, version = manifest["kind"], manifest["apiVersion"].rpartition("/")[2]
    is_known = kind == "Namespace" or version in KUEUE_VERSIONS
    has_rules = is_known and not is_accepted and kind in ("ClusterQueue", *_SPEC_SCHEMAS)
    if has_rules and (found := list(_schema_faults(manifest))):
        return found
    whole = ManifestSection(manifest)
    try:
        queues.labels_in(whole.at("metadata", "labels"))
        if kind in _READERS:
            _READERS[kind](whole)
    except ValueError as error:
        return [fault_of(error)]
    return list(_cross_field_faults(kind, manifest.get("spec", {}))) if has_rules else []


def _schema_faults(manifest: Mapping[str, Any]) -> Iterator[FieldError]:
    is_old = manifest["apiVersion"].endswith("v1beta1")
    spec = _SPEC_SCHEMAS.get(manifest["kind"]) or {
        **_CLUSTER_QUEUE_SCHEMA,
        **({"cohort": _NAME, "admissionChecks": [str]} if is_old else {"cohortName": _NAME}),
        **({} if is_old else {"concurrentAdmissionPolicy": dict}),
        "flavorFungibility": {
            "preference": ("BorrowingOverPreemption", "PreemptionOverBorrowing"),
            "whenCanBorrow": (*_FLAVOR_SEARCH_POLICIES, "Borrow") if is_old else _FLAVOR_SEARCH_POLICIES,
            "whenCanPreempt": (*_FLAVOR_SEARCH_POLICIES, "Preempt") if is_old else _FLAVOR_SEARCH_POLICIES,
        },
    }
    whole = {"apiVersion": str, "kind": str, "metadata!": _METADATA, "spec": spec, "status": object}
    return validate_against_schema(manifest, whole, "")


def validate_against_schema(value: Any, schema: Any, path: str) -> Iterator[FieldError]:
    wanted = type(schema) if isinstance(schema, dict | list) else schema if isinstance(schema, type) else str
    if wanted is not object and type(value) is not wanted:
        yield faults.invalid(path, value, f"must be {_TYPE_NAMES[wanted]}")
    elif isinstance(schema, dict):
        inside, fields = path and f"{path}.", {name.rstrip("!"): each for name, each in schema.items()}
        for name in value:
            if name not in fields:
                yield faults.forbidden(inside + name, f"unknown field; known are {', '.join(sorted(fields))}")
        for name, each in fields.items():
            if f"{name}!" in schema and value.get(name, []) == []:
                yield faults.required(inside + name)
            elif name in value:
                yield from validate_against_schema(value[name], each, inside + name)
    elif isinstance(schema, list):
        for index, each in enumerate(value):
            yield from validate_against_schema(each, schema[0], f"{path}[{index}]")
    elif isinstance(schema, tuple):
        yield from [] if value in schema else [faults.not_supported(path, value, schema)]
    elif not isinstance(schema, type):
        yield from (faults.invalid(path, value, rule) for rule in schema(value))


def _cross_field_faults(kind: str, spec: Mapping[str, Any]) -> Iterator[FieldError]:
    """Yield errors for fields of `spec` that conflict. Its schema and quantities must be valid."""
    yield from _quota_faults(kind, spec)
    preemption, search = spec.get("preemption", {}), spec.get("flavorFungibility", {})
    policy = preemption.get("borrowWithinCohort", {}).get("policy", "Never")
    if policy != "Never" and preemption.get("reclaimWithinCohort", "Never") == "Never":
        rule = "must be Never while reclaimWithinCohort is Never"
        yield faults.invalid("spec.preemption.borrowWithinCohort.policy", policy, rule)
    searches = {search.get("whenCanBorrow"), search.get("whenCanPreempt", "TryNextFlavor")}
    if "preference" in search and searches != {"TryNextFlavor"}:
        rule = "requires both whenCanBorrow and whenCanPreempt to be TryNextFlavor"
        yield faults.invalid("spec.flavorFungibility.preference", search["preference"], rule)
    selector = spec.get("namespaceSelector", {})
    yield from names.labels_faults("spec.namespaceSelector.matchLabels", selector.get("matchLabels"))
    for index, each in enumerate(selector.get("matchExpressions", ())):
        if bool(each.get("values")) != (each["operator"] in ("In", "NotIn")):
            path = f"spec.namespaceSelector.matchExpressions[{index}].values"
            yield faults.invalid(
                path, each.get("values", []), "must be set for In and NotIn, and for no other"
            )
    yield from names.labels_faults("spec.nodeLabels", spec.get("nodeLabels"))
    if "topologyName" in spec and not spec.get("nodeLabels"):
        yield faults.required("spec.nodeLabels", "at least one nodeLabel is required when topology is set")
    for index, each in enumerate(spec.get("tolerations", ())):
        if each.get("value") if each.get("operator") == "Exists" else not each.get("key"):
            rule = "operator Exists takes no value, and operator Equal needs a key"
            yield faults.invalid(f"spec.tolerations[{index}]", each, rule)


def _quota_faults(kind: str, spec: Mapping[str, Any]) -> Iterator[FieldError]:
    has_parent = any(field in spec for field in ("cohort", "cohortName", "parentName"))
    seen: set[tuple[str, str]] = set()
    for number, group in enumerate(spec.get("resourceGroups", ())):
        at, covered = f"spec.resourceGroups[{number}]", group["coveredResources"]
        for field, listed in (
            ("coveredResources", covered),
            ("flavors", [f["name"] for f in group["flavors"]]),
        ):
            for index, name in enumerate(listed):
                yield from [faults.duplicate(f"{at}.{field}[{index}]", name)] if (field, name) in seen else []
                seen.add((field, name))
        for place, flavor in enumerate(group["flavors"]):
            path = f"{at}.flavors[{place}].resources"
            if (given := [each["name"] for each in flavor["resources"]]) != covered:
                yield faults.invalid(
                    path, given, f"must match coveredResources, in order: {', '.join(covered)}"
                )
            for index, quota in enumerate(flavor["resources"]):
                for limit in (limit for limit in _LIMITS if limit in quota and not has_parent):
                    rule = f"must be nil when {'parent' if kind == 'Cohort' else 'cohort'} is empty"
                    yield faults.invalid(f"{path}[{index}].{limit}", quota[limit], rule)
                lent, nominal = quota.get("lendingLimit", 0), quota["nominalQuota"]
                if kind != "Cohort" and parse_quantity(str(lent)) > parse_quantity(str(nominal)):
                    rule = "must be less than or equal to the nominalQuota"
                    yield faults.invalid(f"{path}[{index}].lendingLimit", lent, rule)
