"""A Pod template as the API server of a cluster would store a Pod of it."""

from collections.abc import Mapping
from typing import Any

from ganger.domain.state.state import State
from ganger.interpreting.creation.defaults import with_pod_defaults
from ganger.interpreting.workloads.creation.added_tolerations import added_tolerations
from ganger.interpreting.workloads.read_kinds.objects import find_manifest, manifests_of_kind
from ganger.interpreting.workloads.read_kinds.policies import LIMIT_RANGE, RUNTIME_CLASS


def template_as_created(state: State, namespace: str, template: Mapping[str, Any]) -> dict[str, Any]:
    """Return `template` with the admission defaults and the tolerations that the cluster adds.

    Raises ValueError if an amount is no quantity.
    """
    made = with_admission_defaults(state, namespace, template)
    if added := added_tolerations(state, made["spec"]):
        made["spec"]["tolerations"] = [*(made["spec"].get("tolerations") or ()), *added]
    return made


def with_admission_defaults(state: State, namespace: str, template: Mapping[str, Any]) -> dict[str, Any]:
    """`template` with the defaults of LimitRanges, and the overhead and scheduling of its RuntimeClass.

    It looks at no Pod and no node. Raises ValueError if an amount is no quantity.
    """
    spec = template.get("spec") or {}
    runtime_class = find_manifest(state, RUNTIME_CLASS, spec.get("runtimeClassName") or "")
    limit_ranges = manifests_of_kind(state, LIMIT_RANGE, namespace)
    return {
        **template,
        "spec": with_pod_defaults(spec, limit_ranges, runtime_class, state.kubernetes_version),
    }
