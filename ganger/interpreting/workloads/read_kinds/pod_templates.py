"""The fields of a Pod template that a log stores: those of a Pod, and what decides whether it is created."""

from functools import cache
from typing import Final

from ganger.interpreting.workloads.trimming.declaration import (
    SLICE_LAYERS,
    TOPOLOGY_ANNOTATIONS,
    FieldContent,
    Fields,
    fields,
    fields_of_struct,
)
from ganger.interpreting.workloads.trimming.trimmed_objects import (
    RETAINED_ANNOTATIONS,
    TrimmedContainer,
    TrimmedPodSpec,
    TrimmedVolume,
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
    "hostIPC hostPID",
    "serviceAccount serviceAccountName",
    os=fields("name"),
    securityContext=SECURITY_CONTEXT,
)
"""The fields of a spec that a template retains and a Pod does not."""


@cache
def template_fields(annotations: tuple[str, ...]) -> Fields:
    """Return the fields of a PodTemplateSpec that the log stores, including the given annotations.

    Of a volume that scheduling ignores, only the name and type are stored. Values are not validated, so an
    invalid template is stored too.
    """
    container = {**fields_of_struct(TrimmedContainer), "securityContext": SECURITY_CONTEXT}
    del container["volumeMounts"]  # by default, an API server drops the bindMountOptions of a new job
    spec = {
        **fields_of_struct(TrimmedPodSpec),
        **FOR_CREATION,
        "containers": container,
        "initContainers": container,
        "volumes": {**fields_of_struct(TrimmedVolume), "csi": fields(names="driver"), "*": {}},
    }
    named = dict.fromkeys(
        (*RETAINED_ANNOTATIONS, *TOPOLOGY_ANNOTATIONS, SLICE_LAYERS, *annotations), FieldContent.NAME
    )
    return fields(metadata=fields(labels=FieldContent.LABELS, annotations=named), spec=spec)
