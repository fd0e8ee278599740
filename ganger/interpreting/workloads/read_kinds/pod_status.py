"""The status of a Pod, which a log stores while the Pod is in trouble or has failed conditions."""

import re
from collections.abc import Iterable, Mapping
from typing import Any, Final

import msgspec

from ganger.domain.kube.kinds import Kind
from ganger.domain.objects import DISRUPTION_TARGET, POD_SCHEDULED, TERMINAL_PHASES, Pod
from ganger.domain.state.state import State
from ganger.interpreting.workloads.failed_conditions import (
    FailedCondition,
    is_failed_condition,
    quote_condition,
)
from ganger.interpreting.workloads.read_kinds.field_selection import as_json, select_fields
from ganger.interpreting.workloads.reporters.kubelet import HOOK, KUBELET, START_ERROR
from ganger.interpreting.workloads.trimming.declaration import CONDITIONS, FieldContent, ReadKind, fields
from ganger.interpreting.workloads.trimming.trimmed_objects import Source, TrimmedCondition, TrimmedPod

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

_RESTARTED: Final = re.compile(rb'"restartCount":\s*[1-9]')
_UNDER_WAY: Final = ("", "ContainerCreating", "PodInitializing")

READY: Final = "Ready"
_REPORTED_ELSEWHERE: Final = frozenset(
    {POD_SCHEDULED, DISRUPTION_TARGET, "ContainersReady", "Initialized", "PodReadyToStartContainers"}
)
"""The conditions that are logged as verdicts, or only repeat the states of the containers."""


class _WithStatus(msgspec.Struct, gc=False):
    status: dict[str, Any]


class _StatusConditions(msgspec.Struct, gc=False):
    conditions: list[TrimmedCondition] | None = None


class _WithConditions(msgspec.Struct, gc=False):
    status: _StatusConditions | None = None


class _WithSpec(msgspec.Struct, gc=False):
    spec: dict[str, Any]


_decode: Final = msgspec.json.Decoder(_WithStatus).decode
_decode_conditions: Final = msgspec.json.Decoder(_WithConditions).decode
_decode_spec: Final = msgspec.json.Decoder(_WithSpec).decode


def stored_trouble_status(state: State, pod: Pod) -> dict[str, Any] | None:
    """Return the stored `status` of a bound Pod that has failed or is blocked from running; else None.

    A status is also stored for a running init container, a restarted container and an unfinished postStart
    hook. None is stored for an ordinary image pull or container creation. Restarts are stored because whether
    a container has recovered depends on the time of the question.
    """
    status = _stored_status(state, pod)
    return None if status is None or has_only_conditions(status) else status


def has_only_conditions(status: Mapping[str, Any]) -> bool:
    """Whether a status was stored for its failed conditions alone, so that no container is in trouble."""
    return status.keys() == {"conditions"}


def stored_failed_conditions(state: State, pod: Pod) -> list[FailedCondition]:
    """Return the failed conditions of a Pod that has not ended. `Ready` counts only if the Pod runs."""
    status = None if pod.terminal else _stored_status(state, pod)
    if status is None:
        return []
    try:
        conditions = msgspec.convert(status.get("conditions") or [], list[TrimmedCondition])
    except msgspec.ValidationError:
        return []  # an older release stored the conditions of a pending Pod without a check
    failed = _failed_conditions_of_pod(conditions, pod.phase)
    return [
        quote_condition(msgspec.to_builtins(each), KUBELET if each.type == READY else "") for each in failed
    ]


def unready_since(state: State, pod: Pod) -> int | None:
    """Return since when a running Pod is not ready (0 if it has no time); None if that is not reported."""
    return next(
        (each.said.since for each in stored_failed_conditions(state, pod) if each.type == READY), None
    )


def _stored_status(state: State, pod: Pod) -> dict[str, Any] | None:
    found = state.read_objects.get(POD_STATUS.name, {}).get(pod.key)
    return None if found is None or found.uid != pod.uid else found.manifest["status"]


def extract_failed_conditions(
    pod: TrimmedPod, source: Source, *, has_conditions: bool
) -> list[dict[str, Any]]:
    """Return the trimmed failed conditions of a Pod that has not ended, and is not being deleted.

    `has_conditions` is false if `pod` may have been decoded without its conditions, as in a watch.
    """
    phase, conditions = pod.status.phase or "Pending", pod.status.conditions
    if phase in TERMINAL_PHASES or pod.metadata.deletion_timestamp:
        return []
    if conditions is None and not has_conditions and pod.spec.node_name and not isinstance(source, dict):
        status = _decode_conditions(source).status
        conditions = None if status is None else status.conditions
    failed = _failed_conditions_of_pod(conditions or (), phase)
    return [select_fields(msgspec.to_builtins(each), CONDITIONS) for each in failed]


def _failed_conditions_of_pod(conditions: Iterable[TrimmedCondition], phase: str) -> list[TrimmedCondition]:
    return [each for each in conditions if each.type not in _REPORTED_ELSEWHERE and _has_failed(each, phase)]


def _has_failed(condition: TrimmedCondition, phase: str) -> bool:
    if condition.type == READY:
        return condition.status == "False" and phase == "Running"
    return is_failed_condition(
        condition.type, condition.status, condition.reason, has_message=bool(condition.message)
    )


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
        and _RESTARTED.search(text, statuses) is None
    ):
        return None
    status = _decode(text).status
    if phase == "Pending" and b'"postStart"' in text:
        _mark_post_start_hooks(status, _decode_spec(text).spec)
    if phase != "Failed" and not _has_blocked_container(pod, status):
        return None
    if phase == "Running":
        status.pop("conditions", None)  # see `extract_failed_conditions`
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
            "waiting" in (each.get("state") or {})
            or (each.get("lastState") or {}).get("terminated")
            or each.get("restartCount")
            for each in (*(status.get("containerStatuses") or ()), *first)
            if each not in first or each.get("name") in sidecars
        )
    return any(
        (each.get("state") or {}).get("running") is not None
        and not (each.get("name") in sidecars and each.get("started"))
        for each in first
    )
