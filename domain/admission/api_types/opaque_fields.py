"""Unknown fields in the parts of a Pod that are kept without types. Source: the OpenAPI of Kubernetes 1.34.

A newer version may have more fields there. So a name only counts if it belongs elsewhere in the Pod, or is
nearly one of the part.
"""

from collections.abc import Iterator
from difflib import get_close_matches
from typing import Final

from ganger.domain.admission.api_types.core import Container, PodSpec, ResourceRequirements, VolumeMount
from ganger.domain.admission.api_types.structs import Struct, fields_of

_SECURITY: Final = (
    "appArmorProfile runAsGroup runAsNonRoot runAsUser seLinuxOptions seccompProfile windowsOptions"
)
_PROBE: Final = (
    "exec failureThreshold grpc httpGet initialDelaySeconds periodSeconds successThreshold tcpSocket "
    "terminationGracePeriodSeconds timeoutSeconds"
)
_OF_POD: Final = {
    "securityContext": f"{_SECURITY} fsGroup fsGroupChangePolicy seLinuxChangePolicy supplementalGroups "
    "supplementalGroupsPolicy sysctls"
}
_OF_CONTAINER: Final = {
    "lifecycle": "postStart preStop stopSignal",
    "securityContext": f"{_SECURITY} allowPrivilegeEscalation capabilities privileged procMount "
    "readOnlyRootFilesystem",
    **dict.fromkeys(("livenessProbe", "readinessProbe", "startupProbe"), _PROBE),
}
_OF_VOLUME: Final = {
    "configMap": "defaultMode items name optional",
    "emptyDir": "medium sizeLimit",
    "hostPath": "path type",
    "nfs": "path readOnly server",
    "secret": "defaultMode items optional secretName",
}
_TYPED: Final = (PodSpec, Container, ResourceRequirements, VolumeMount)
_NEARLY: Final = 0.88


def unknown_in_opaque(struct: Struct) -> Iterator[str]:
    """The paths of such fields in each Pod spec that is in `struct`."""
    if isinstance(struct, PodSpec):
        yield from _unknown_in_spec(struct)
        return
    for field in fields_of(type(struct)).values():
        if isinstance(inner := getattr(struct, field.name), Struct):
            yield from (f"{field.alias}.{path}" for path in unknown_in_opaque(inner))


def _unknown_in_spec(spec: PodSpec) -> Iterator[str]:
    elsewhere = {field.alias for struct in _TYPED for field in fields_of(struct).values()}
    elsewhere |= {
        name for parts in (_OF_POD, _OF_CONTAINER) for each in parts.values() for name in each.split()
    }
    given = spec.dump()
    holders = [("", given, _OF_POD)]
    for field, parts in (
        ("containers", _OF_CONTAINER),
        ("initContainers", _OF_CONTAINER),
        ("volumes", _OF_VOLUME),
    ):
        holders += [(f"{field}[{index}].", each, parts) for index, each in enumerate(given.get(field, ()))]
    for path, holder, parts in holders:
        for part, names in parts.items():
            known = names.split()
            for name in holder[part] if isinstance(holder.get(part), dict) else ():
                if name not in known and (name in elsewhere or get_close_matches(name, known, 1, _NEARLY)):
                    yield f"{path}{part}.{name}"
