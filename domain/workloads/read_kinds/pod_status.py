"""The status of a bound Pod, which a log stores while the Pod is in trouble."""

from typing import Any, Final

import msgspec

from ganger.domain.kube.kinds import Kind
from ganger.domain.state.objects import Pod
from ganger.domain.state.state import State
from ganger.domain.workloads.read_kinds.field_selection import as_json, select_fields
from ganger.domain.workloads.reporters.kubelet import HOOK, START_ERROR
from ganger.domain.workloads.trimming.declaration import CONDITIONS, FieldContent, ReadKind, fields
from ganger.domain.workloads.trimming.trimmed_objects import Source, TrimmedPod

_STATE: Final = fields(
    running=fields("startedAt"),
    terminated=fields("exitCode finishedAt reason signal startedAt", message=FieldContent.TEXT),
    waiting=fields("reason", message=FieldContent.TEXT),
)
_CONTAINER: Final = fields(f"{HOOK} restartCount started", "image name", lastState=_STATE, state=_STATE)
_STATUS: Final = fields(
    "phase reason",
    conditions=CONDITIONS,
    containerStatuses=_CONTAINER,
    initContainerStatuses=_CONTAINER,
    message=FieldContent.TEXT,
)

POD_STATUS: Final = ReadKind(Kind(name="PodStatus", versions=("v1",), plural="pods"), fields(status=_STATUS))
"""No API serves this kind. An object has the key and the uid of its Pod."""

_WITH_HOOK: Final = fields(lifecycle=fields(postStart={}))
TROUBLE_FIELDS: Final = fields(spec=fields(containers=_WITH_HOOK, initContainers=_WITH_HOOK), status=_STATUS)
"""The fields that `extract_trouble_status` reads besides those of a TrimmedPod."""

_UNDER_WAY: Final = ("", "ContainerCreating", "PodInitializing")


class _WithStatus(msgspec.Struct, gc=False):
    status: dict[str, Any]


class _WithSpec(msgspec.Struct, gc=False):
    spec: dict[str, Any]


_decode: Final = msgspec.json.Decoder(_WithStatus).decode
_decode_spec: Final = msgspec.json.Decoder(_WithSpec).decode


def stored_trouble_status(state: State, pod: Pod) -> dict[str, Any] | None:
    """Return the stored `status` of a bound Pod that has failed or is blocked from running; else None.

    A status is also stored for a running init container, a restarted container and an unfinished postStart
    hook. None is stored for an ordinary image pull or container creation. Restarts are stored because whether
    a container has recovered depends on the time of the question.
    """
    found = state.read_objects.get(POD_STATUS.name, {}).get(pod.key)
    return None if found is None or found.uid != pod.uid else found.manifest["status"]


def extract_trouble_status(pod: TrimmedPod, source: Source) -> dict[str, Any] | None:
    """Return the trimmed status of a bound Pod that has failed or is blocked; else None.

    `source` is the Pod's full JSON, which is decoded only if a text search suggests a problem.
    """
    phase = pod.status.phase
    if not pod.spec.node_name or phase == "Succeeded":
        return None
    text = bytes(as_json(source))
    statuses = text.find(b'ontainerStatuses"')
    if phase != "Failed" and statuses < 0:
        return None
    if (
        phase == "Running"
        and text.find(b'"waiting"', statuses) < 0
        and text.find(b'"terminated"', statuses) < 0
    ):
        return None
    status = _decode(text).status
    if phase == "Pending" and b'"postStart"' in text:
        _mark_post_start_hooks(status, _decode_spec(text).spec)
    if phase != "Failed" and not _has_blocked_container(pod, status):
        return None
    if phase == "Running":
        status.pop("conditions", None)  # each change of its readiness would be an event
    kept: dict[str, Any] = select_fields(status, _STATUS)
    drop_termination_messages(kept)
    return kept


def _mark_post_start_hooks(status: dict[str, Any], spec: dict[str, Any]) -> None:
    """Flag each waiting container that has a postStart hook in the status, as the log omits spec hooks."""
    containers = (*(spec.get("initContainers") or ()), *(spec.get("containers") or ()))
    hooked = [each.get("name") for each in containers if "postStart" in (each.get("lifecycle") or ())]
    for each in (*(status.get("initContainerStatuses") or ()), *(status.get("containerStatuses") or ())):
        if each.get("name") in hooked and "waiting" in (each.get("state") or ()):
            each[HOOK] = True


def drop_termination_messages(part: Any, field: str = "") -> None:
    """Remove containers' termination messages, which are program output, except for a StartError."""
    if isinstance(part, list):
        for each in part:
            drop_termination_messages(each, field)
    elif isinstance(part, dict) and field != "terminated":
        for name, each in part.items():
            drop_termination_messages(each, name)
    elif isinstance(part, dict) and part.get("reason") != START_ERROR:
        part.pop("message", None)


def _has_blocked_container(pod: TrimmedPod, status: dict[str, Any]) -> bool:
    first = status.get("initContainerStatuses") or ()
    sidecars = {each.name for each in pod.spec.init_containers or () if each.restart_policy == "Always"}
    for container in (*first, *(status.get("containerStatuses") or ())):
        state = container.get("state") or {}
        if ((state.get("waiting") or {}).get("reason") or "") not in _UNDER_WAY:
            return True
        if (state.get("terminated") or {}).get("exitCode") or HOOK in container:
            return True
    if pod.status.phase == "Running":
        return any(
            "waiting" in (each.get("state") or {}) or (each.get("lastState") or {}).get("terminated")
            for each in (*(status.get("containerStatuses") or ()), *first)
            if each not in first or each.get("name") in sidecars
        )
    return any(
        (each.get("state") or {}).get("running") is not None
        and not (each.get("name") in sidecars and each.get("started"))
        for each in first
    )
