"""The Kubernetes Events that a log keeps."""

from typing import Final

from ganger.domain.findings.finding import Quoted
from ganger.domain.kube.kinds import Kind
from ganger.domain.state.state import State
from ganger.live.read_kinds.declaration import ReadKind, Value, fields
from ganger.live.read_kinds.objects import objects_of_kind

KUBE_EVENT: Final = ReadKind(
    Kind(name="Event", versions=("v1",), plural="events"),
    fields("reason since last", "by", about=fields("kind", "name uid"), message=Value.TEXT),
)
"""Kept in one form, whichever API it comes from. Its times are in microseconds."""


def events_about(state: State, namespace: str, uid: str) -> list[Quoted]:
    """The kept Events about an object, the newest first."""
    found = (each for each in objects_of_kind(state, KUBE_EVENT, namespace) if each["about"]["uid"] == uid)
    said = (Quoted(**{name: each[name] for name in Quoted.__struct_fields__}) for each in found)
    return sorted(said, key=lambda each: -each.last)
