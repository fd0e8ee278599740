"""Validates the logged form of an object that ganger only reads."""

import msgspec

from ganger.domain.errors import CorruptLog
from ganger.domain.state.read_objects import MAX_OBJECT_BYTES
from ganger.interpreting.findings.finding import Quoted
from ganger.interpreting.workloads.read_kinds.events import KUBE_EVENT
from ganger.interpreting.workloads.read_kinds.pod_status import POD_STATUS
from ganger.interpreting.workloads.trimming.trimmed_objects import TrimmedMetadata


class _ReadObject(msgspec.Struct):
    metadata: TrimmedMetadata


class _InvolvedObject(msgspec.Struct):
    kind: str
    name: str
    uid: str


class _ReadEvent(_ReadObject):
    about: _InvolvedObject
    count: int = 1
    eviction: dict[str, str] = {}


class _StateOfContainer(msgspec.Struct):
    reason: str = ""


class _ReadContainer(msgspec.Struct):
    state: dict[str, _StateOfContainer] = {}


class _PodStatusFields(msgspec.Struct, rename="camel"):
    container_statuses: list[_ReadContainer] = []
    init_container_statuses: list[_ReadContainer] = []
    reason: str = ""


class _ReadStatus(_ReadObject):
    status: _PodStatusFields


def check_read_object(kind: str, key: str, body: bytes) -> None:
    """Raise CorruptLog if a logged object is too large, lacks basic fields, or does not match its key."""
    if len(body) > 2 * MAX_OBJECT_BYTES:  # pseudonyms can be longer than names
        raise CorruptLog(f"{kind} {key}: Too long: must have at most {MAX_OBJECT_BYTES >> 9} KiB")
    form = {KUBE_EVENT.name: _ReadEvent, POD_STATUS.name: _ReadStatus}.get(kind, _ReadObject)
    try:
        stated_key = msgspec.json.decode(body, type=form).metadata.key
        if form is _ReadEvent:
            msgspec.json.decode(body, type=Quoted)
    except msgspec.DecodeError as error:
        raise CorruptLog(f"{kind} {key} cannot be read: {error}") from error
    if stated_key != key:
        raise CorruptLog(f"{kind} {key}: metadata: Invalid value: {stated_key!r}: must name the same object")
