"""The fields of a Pod template that a log keeps: those of a Pod, and what decides whether it is created."""

from functools import cache
from typing import Final

from ganger.domain.workloads.kept.declaration import (
    SLICE_LAYERS,
    TOPOLOGY_ANNOTATIONS,
    Fields,
    Value,
    fields,
    fields_of,
)
from ganger.domain.workloads.kept.kept_objects import (
    COUNTED_ANNOTATIONS,
    KeptContainer,
    KeptPodSpec,
    KeptVolume,
)

_PROFILE: Final = fields("type", "localhostProfile")

SECURITY_CONTEXT: Final = fields(
    "allowPrivilegeEscalation fsGroup privileged procMount readOnlyRootFilesystem runAsGroup runAsNonRoot "
    "runAsUser supplementalGroups",
    appArmorProfile=_PROFILE,
    capabilities=fields("add drop"),
    seLinuxOptions=fields("type", "level role user"),
    seccompProfile=_PROFILE,
    sysctls=fields("name"),
    windowsOptions=fields("hostProcess"),
)
"""Of a Pod or a container: what Pod Security reads."""

FOR_CREATION: Final = fields(
    "hostIPC hostPID hostUsers",
    "serviceAccount serviceAccountName",
    os=fields("name"),
    securityContext=SECURITY_CONTEXT,
)
"""The fields of a spec that a template keeps and a Pod does not."""


@cache
def template_fields(annotations: tuple[str, ...]) -> Fields:
    """Of a PodTemplateSpec with these `annotations`, besides the counted ones. Other volumes keep their type.

    They are picked, not checked, so that the log has a template which is invalid, too.
    """
    container = {**fields_of(KeptContainer), "securityContext": SECURITY_CONTEXT}
    spec = {
        **fields_of(KeptPodSpec),
        **FOR_CREATION,
        "containers": container,
        "initContainers": container,
        "volumes": {**fields_of(KeptVolume), "csi": fields(names="driver"), "*": {}},
    }
    named = dict.fromkeys(
        (*COUNTED_ANNOTATIONS, *TOPOLOGY_ANNOTATIONS, SLICE_LAYERS, *annotations), Value.NAME
    )
    return fields(metadata=fields(labels=Value.LABELS, annotations=named), spec=spec)
