"""The status of Cluster Autoscaler: the only ConfigMap that ganger reads.

The autoscaler rewrites its text in each loop. Logs and dumps have a parsed `status` in place of that text,
without the times of these heartbeats. Source: cluster-autoscaler, clusterstate/api/types.go.
"""

import re
from datetime import datetime
from typing import Annotated, Any, Final

import msgspec

from ganger.domain.errors import BadRequest
from ganger.domain.kube.kinds import Kind
from ganger.domain.kube.times import SECOND, parse_rfc3339, rfc3339
from ganger.domain.state.state import State
from ganger.interpreting.workloads.read_kinds.objects import find_manifest
from ganger.interpreting.workloads.trimming.declaration import FieldContent, ReadKind, fields
lazy from ganger.interpreting.admission.documents import read_documents

DEFAULT_STATUS_NAMESPACE: Final = "kube-system"
STATUS_NAME: Final = "cluster-autoscaler-status"
_DEFAULT_KEY: Final = f"{DEFAULT_STATUS_NAMESPACE}/{STATUS_NAME}"
MAX_SILENCE_US: Final = 15 * 60 * SECOND
"""The age at which a status is stale. By default, the autoscaler writes it every ten seconds."""
_LEFT_OVER_US: Final = 7 * 24 * 3600 * SECOND
"""The age at which a status is taken for the remains of an autoscaler that was uninstalled."""

_WRITTEN_AT: Final = re.compile(
    r"^(?:time:|Cluster-autoscaler status at) \W?(\S+) ([\d:]+)\S* ([+-]\d\d)(\d\d)", re.MULTILINE
)
_CODE: Final = re.compile(r"[\w.-]{1,80}")


class NodeGroup(msgspec.Struct, frozen=True, kw_only=True, rename="camel", omit_defaults=True):
    """A node group. `target` is the number of nodes that the cloud was asked for.

    `scale_up` is NoActivity, InProgress, Backoff or Unhealthy. A group without nodes may have no
    `scale_up_since`. `error_message` is the provider's, and can name an account: show it only as `Private`.
    """

    name: str
    min_size: int
    max_size: int
    target: int
    registered: int = 0
    ready: int = 0
    not_started: int = 0
    unregistered: int = 0
    long_unregistered: int = 0
    health: str = ""
    scale_up: str = ""
    scale_up_since: Annotated[datetime, msgspec.Meta(tz=True)] | None = None
    error_code: str = ""
    error_message: str = ""

    @property
    def scale_up_since_us(self) -> int | None:
        return parse_rfc3339(self.scale_up_since.isoformat()) if self.scale_up_since else None

    @property
    def is_at_maximum(self) -> bool:
        return self.target >= self.max_size

    @property
    def is_in_backoff(self) -> bool:
        return self.scale_up == "Backoff"

    @property
    def is_scaling_up(self) -> bool:
        return self.scale_up == "InProgress"


class AutoscalerStatus(msgspec.Struct, frozen=True, kw_only=True, rename="camel", omit_defaults=True):
    """What the autoscaler reports. `silent_since` is the time of its last write, if that is too long ago.

    Without `health`, empty `groups` are unknown: the status is stale, initializing, or in another format.
    """

    groups: tuple[NodeGroup, ...] = ()
    health: str = ""
    silent_since: str = ""
    is_left_over: bool = False

    @property
    def has_no_groups(self) -> bool:
        return bool(self.health) and not self.groups

    @property
    def is_halted(self) -> bool:
        """Whether so many nodes are unready that each loop ends early. Source: RunOnce, IsClusterHealthy."""
        return self.health == "Unhealthy"

    @property
    def silent_since_us(self) -> int | None:
        try:
            return parse_rfc3339(self.silent_since)
        except ValueError:  # it is empty, or a dump was edited
            return None


def autoscaler_status(state: State) -> AutoscalerStatus | None:
    """Return the status of Cluster Autoscaler; None if it does not exist, was not read, or is left over."""
    manifest = find_manifest(state, AUTOSCALER_STATUS, status_key(state))
    if manifest is None:
        return None
    status = _status_in(manifest)
    return None if status.is_left_over else status


def status_key(state: State) -> str:
    """Return the key of the status. Another namespace than the default is in a log only by a setting."""
    keys = state.read_objects.get(AUTOSCALER_STATUS.name, ())
    return min((key for key in keys if key != _DEFAULT_KEY), default=_DEFAULT_KEY)


def is_status_subject(subject: str) -> bool:
    """Whether `Kind/namespace/name` is a ConfigMap with the name of the status, in any namespace."""
    return subject.startswith("ConfigMap/") and subject.endswith(f"/{STATUS_NAME}")


def status_without_messages(manifest: dict[str, Any]) -> Any:
    """Return the `status` of a logged manifest with only the code of each error."""
    status = _status_in(manifest)
    groups = [msgspec.structs.replace(each, error_message="") for each in status.groups]
    return {**msgspec.to_builtins(status), "groups": msgspec.to_builtins(groups)}


def _status_in(manifest: dict[str, Any]) -> AutoscalerStatus:
    try:
        return msgspec.convert(manifest.get("status"), AutoscalerStatus)
    except msgspec.ValidationError:
        return AutoscalerStatus()


def with_parsed_status(config_map: bytes | msgspec.Raw, at: int) -> bytes | msgspec.Raw:
    """Replace the ConfigMap's text by its `status` at the time `at`. A dump has done so already."""
    manifest = msgspec.json.decode(config_map)
    if (text := _value_at(manifest, "data.status")) is None:
        return config_map
    return msgspec.json.encode({"metadata": manifest["metadata"], "status": _parse_status(str(text), at)})


def _parse_status(text: str, at: int) -> AutoscalerStatus:
    try:
        if found := _WRITTEN_AT.search(text):
            written = parse_rfc3339(found.expand(r"\1T\2\3:\4"))
            if at - written > MAX_SILENCE_US:
                return AutoscalerStatus(
                    silent_since=rfc3339(written), is_left_over=at - written > _LEFT_OVER_US
                )
        (document,) = read_documents(text, STATUS_NAME)
        groups = sorted(map(_parse_group, document.value.get("nodeGroups") or ()), key=lambda each: each.name)
    except BadRequest, TypeError, ValueError, msgspec.ValidationError:
        return AutoscalerStatus()  # such as the plain text of old versions, which still shows an autoscaler
    return AutoscalerStatus(
        groups=tuple(groups), health=_code_at(document.value, "clusterWide.health.status")
    )


def _parse_group(group: Any) -> NodeGroup:
    counts = _value_at(group, "health.nodeCounts")
    found = {
        "name": _value_at(group, "name"),
        "minSize": _value_at(group, "health.minSize"),
        "maxSize": _value_at(group, "health.maxSize"),
        "target": _value_at(group, "health.cloudProviderTarget"),
        "registered": _value_at(counts, "registered.total"),
        "ready": _value_at(counts, "registered.ready"),
        "notStarted": _value_at(counts, "registered.notStarted"),
        "unregistered": _value_at(counts, "unregistered"),
        "longUnregistered": _value_at(counts, "longUnregistered"),
        "health": _code_at(group, "health.status"),
        "scaleUp": _code_at(group, "scaleUp.status"),
        "scaleUpSince": _value_at(group, "scaleUp.lastTransitionTime"),
        "errorCode": _code_at(group, "scaleUp.backoffInfo.errorCode"),
        "errorMessage": _value_at(group, "scaleUp.backoffInfo.errorMessage"),
    }
    return msgspec.convert({name: value for name, value in found.items() if value is not None}, NodeGroup)


def _code_at(value: Any, path: str) -> str:
    """Return a field if it is one word. Codes are never hidden, so they must not have a message."""
    code = str(_value_at(value, path) or "")
    return code if _CODE.fullmatch(code) else ""


def _value_at(value: Any, path: str) -> Any:
    for name in path.split("."):
        value = value.get(name) if isinstance(value, dict) else None
    return value


AUTOSCALER_STATUS: Final = ReadKind(
    Kind(name="ConfigMap", group="", versions=("v1",), plural="configmaps"),
    fields(
        status=fields(
            "health silentSince isLeftOver",
            groups=fields(
                "minSize maxSize target registered ready notStarted unregistered longUnregistered "
                "health scaleUp scaleUpSince errorCode",
                name=FieldContent.TEXT,  # so that it is redacted as in the messages of Events
                errorMessage=FieldContent.TEXT,
            ),
        )
    ),
    parse=with_parsed_status,
)
