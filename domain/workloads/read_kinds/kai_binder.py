"""The request by which KAI's scheduler hands a Pod to its binder. It has the name of the Pod."""

from typing import Final

from ganger.domain.kube.kinds import Kind
from ganger.domain.workloads.kept.declaration import ReadKind, Value, fields

BIND_REQUEST: Final = ReadKind(
    Kind(name="BindRequest", group="scheduling.run.ai", versions=("v1alpha2",), plural="bindrequests"),
    fields(spec=fields(names="selectedNode"), status=fields("phase", reason=Value.TEXT)),
)
