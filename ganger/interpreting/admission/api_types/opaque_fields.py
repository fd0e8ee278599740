"""Unknown fields in the parts of a Pod that are stored untyped. Source: the OpenAPI of Kubernetes 1.34.

A newer version may have more fields there. So a name only counts if it belongs elsewhere in the Pod, or is
nearly one of the part.
"""

from collections.abc import Iterator
from difflib import get_close_matches
from typing import Final

from ganger.interpreting.admission.api_types.core import Container, PodSpec, ResourceRequirements, VolumeMount
from ganger.interpreting.admission.api_types.structs import Struct, fields_of

_SECURITY_FIELDS: Final = (
    "appArmorProfile runAsGroup runAsNonRoot runAsUser seLinuxOptions seccompProfile windowsOptions"
)
_PROBE_FIELDS: Final = (
    "exec failureThreshold grpc httpGet initialDelaySeconds periodSeconds successThreshold tcpSocket "
    "terminationGracePeriodSeconds timeoutSeconds"
)
_POD_PARTS: Final = {
    "securityContext": f"{_SECURITY_FIELDS} fsGroup fsGroupChangePolicy "
    f"seLinuxChangePolicy supplementalGroups "
    "supplementalGroupsPolicy sysctls"
}
_CONTAINER_PARTS: Final = {
    "lifecycle": "postStart preStop stopSignal",
    "securityContext": f"{_SECURITY_FIELDS} allowPrivilegeEscalation capabilities privileged procMount "
    "readOnlyRootFilesystem",
    **dict.fromkeys(("livenessProbe", "readinessProbe", "startupProbe"), _PROBE_FIELDS),
}
_VOLUME_PARTS: Final = {
    "configMap": "defaultMode items name optional",
    "emptyDir": "medium sizeLimit",
    "hostPath": "path type",
    "nfs": "path readOnly server",
    "secret": "defaultMode items optional secretName",
}
_TYPED_STRUCTS: Final = (PodSpec, Container, ResourceRequirements, VolumeMount)
_TYPO_CUTOFF: Final = 0.88


def misspelt_untyped_field_paths(struct: Struct) -> Iterator[str]:
    """Yield the paths of misplaced or misspelt fields in the untyped parts of each Pod spec."""
    if isinstance(struct, PodSpec):
        yield from _misspelt_paths_in_pod_spec(struct)
        return
    for field in fields_of(type(struct)).values():
        if isinstance(inner := getattr(struct, field.name), Struct):
            yield from (f"{field.alias}.{path}" for path in misspelt_untyped_field_paths(inner))


def _misspelt_paths_in_pod_spec(spec: PodSpec) -> Iterator[str]:
    elsewhere = {field.alias for struct in _TYPED_STRUCTS for field in fields_of(struct).values()}
    elsewhere |= {
        name for parts in (_POD_PARTS, _CONTAINER_PARTS) for each in parts.values() for name in each.split()
    }
    dumped = spec.dump()
    parents = [("", dumped, _POD_PARTS)]
    for field, parts in (
        ("containers", _CONTAINER_PARTS),
        ("initContainers", _CONTAINER_PARTS),
        ("volumes", _VOLUME_PARTS),
    ):
        parents += [(f"{field}[{index}].", each, parts) for index, each in enumerate(dumped.get(field, ()))]
    for path, parent, parts in parents:
        for part, names in parts.items():
            known = names.split()
            for name in parent[part] if isinstance(parent.get(part), dict) else ():
                if name not in known and (
                    name in elsewhere or get_close_matches(name, known, 1, _TYPO_CUTOFF)
                ):
                    yield f"{path}{part}.{name}"
