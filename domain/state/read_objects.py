"""Objects that ganger only reads, such as Jobs, quotas and Events.

No decision depends on them, but for `wanted_pods`, `pod_ends`, `deadlines` and `rack` under the policy `gpu`.
"""

from typing import Any, Final

import msgspec

from ganger.domain.errors import CorruptLog
from ganger.domain.events import ObjectGone, ObjectObserved

MAX_OBJECT_BYTES: Final = 256 << 10

REPORT_KINDS: Final = frozenset({"Event", "PodStatus"})
"""The kinds that only report on other objects, so their fields are not compared."""


class ReadObject(msgspec.Struct, frozen=True, gc=False, array_like=True):
    """An object as the log stores it, in JSON. Copies of a State share it.

    `arrival` and `revision` are the log positions of the first and the last event about the object.
    """

    key: str
    uid: str
    arrival: int
    revision: int
    body: bytes

    @property
    def manifest(self) -> dict[str, Any]:
        """A new copy of `body` as plain data."""
        manifest: dict[str, Any] = msgspec.json.decode(self.body)
        return manifest


type ReadObjects = dict[str, dict[str, ReadObject]]
"""By kind, such as `Job.batch`, and by key. A kind stays when its last object goes: it was read."""


def put_object(objects: ReadObjects, seen: ObjectObserved, position: int) -> ReadObject | None:
    """Store an observed object, and return its previous version. A new uid counts as a new object."""
    of_kind = objects.setdefault(seen.kind, {})
    previous = of_kind.get(seen.key)
    arrival = previous.arrival if previous is not None and previous.uid == seen.uid else position
    of_kind[seen.key] = ReadObject(seen.key, seen.uid, arrival, position, bytes(seen.object))
    return previous


def drop_object(objects: ReadObjects, gone: ObjectGone) -> ReadObject:
    """Remove an object, and return it. Raises CorruptLog if it is not there."""
    if (known := objects.get(gone.kind, {}).pop(gone.key, None)) is None:
        raise CorruptLog(f"{gone.kind} {gone.key} does not exist")
    return known
