"""The manifest on the page of an object or a job. The object's history gives a user the same fields."""

from typing import Any, Final, NamedTuple

from ganger.domain.kube.kinds import POD_GROUP, find_kind
from ganger.domain.kube.phrase import Ref
from ganger.domain.state.state import State
from ganger.domain.state.wanted_pods import SUMMARY
from ganger.history.group_origins import GroupOrigins
from ganger.worker.cluster_view import ClusterView

_TRIMMED: Final = "only the fields that the log keeps"
_STAND_IN: Final = "created by ganger to represent this gang"


class ShownManifest(NamedTuple):
    """The filter for tenants empties `fields` if the user may not see `subject`."""

    subject: str
    fields: dict[str, Any]
    remark: str


def find_manifest(cluster: ClusterView, state: State, now: int, ref: Ref) -> ShownManifest | None:
    """Return an object as `ganger get` prints it, or as it was recorded; None if it does not exist."""
    kind = find_kind(ref.kind)
    stored = None if kind is None else cluster.get_object(kind, ref.key, state, now)
    is_stand_in = stored is not None and kind is POD_GROUP and state.groups[ref.key].foreign
    if stored is not None and not is_stand_in:
        return ShownManifest(ref.subject, stored, "" if state.observed is None else _TRIMMED)
    real_kind = GroupOrigins(cluster).kind_of(ref.subject)
    for name, objects in sorted(state.read_objects.items()):
        if real_kind in (name, name.partition(".")[0]) and ref.key in objects:
            recorded = objects[ref.key].manifest
            recorded.pop(SUMMARY, None)
            return ShownManifest(ref.subject, recorded, _TRIMMED)
    return None if stored is None else ShownManifest(ref.subject, stored, _STAND_IN)
