"""The Kubernetes Events that a log stores.

An object has a few slots for Events. The key of a stored Event is made of the object and the slot, so the
Events about an object are found without a search, and there cannot be more.
"""

import re
from collections.abc import Mapping
from typing import Any, Final

from ganger.domain.kube.kinds import Kind
from ganger.domain.kube.times import SECOND
from ganger.domain.state.state import State
from ganger.interpreting.findings.finding import Quoted
from ganger.interpreting.workloads.reporters.kubelet import PULLED, PULLING, STARTED
from ganger.interpreting.workloads.trimming.declaration import FieldContent, ReadKind, fields

KUBE_EVENT: Final = ReadKind(
    Kind(name="Event", versions=("v1",), plural="events"),
    fields(
        "reason since last count isNote",
        "by",
        about=fields("kind", "name uid"),
        eviction=fields("action", "name namespace"),
        message=FieldContent.TEXT,
    ),
)
"""Stored in one form, whichever API it comes from. Its times are in microseconds.

Only an Event whose occurrences are stops has a `count`. A note (`isNote`) is no warning: it is stored because
it explains a stop, or is a message of a waiting Pod's own scheduler.
"""

SLOTS: Final = range(8)
_SLOT_NAMES: Final = tuple(map(str, SLOTS))
_MIN_REPEAT_US: Final = 60 * SECOND
_MAX_REPEAT_US: Final = 3600 * SECOND
_UNNAMED: Final = "an unnamed reporter"


def repeat_interval_us(age_us: int) -> int:
    """Return how long after its last logged occurrence an Event that has repeated for so long is logged."""
    return min(max(age_us, _MIN_REPEAT_US), _MAX_REPEAT_US)


def stored_event_key(namespace: str, uid: str, slot: int) -> str:
    """Return the storage key for one of an object's Event slots. The `uid` may be `namespace/name`."""
    return f"{_event_key_prefix(namespace, uid)}{slot}"


def _event_key_prefix(namespace: str, uid: str) -> str:
    return f"{namespace}/{uid.replace('/', '_')}."


def stored_events(state: State, namespace: str, uid: str) -> list[dict[str, Any]]:
    kept, stem = state.read_objects.get(KUBE_EVENT.name, {}), _event_key_prefix(namespace, uid)
    return [kept[key].manifest for slot in _SLOT_NAMES if (key := stem + slot) in kept]


def quote_stored_event(stored: Mapping[str, Any]) -> Quoted:
    named = {**stored, "by": stored["by"] or _UNNAMED}
    return Quoted(**{name: named[name] for name in Quoted.__struct_fields__})


def events_about(state: State, namespace: str, uid: str, *, with_notes: bool = False) -> list[Quoted]:
    """Return the stored Events about an object, the newest first."""
    stored = (each for each in stored_events(state, namespace, uid) if with_notes or "isNote" not in each)
    said = map(quote_stored_event, stored)
    return sorted(said, key=lambda each: (-each.last, -each.since, each.reason, each.message))


# What the reason of a Kubernetes Event means. A log does not store whether an Event is `Normal`.


AUTOSCALER_REASONS: Final = frozenset({"Nominated", "NotTriggerScaleUp", "TriggeredScaleUp"})
SUCCESSES: Final = frozenset({"ProvisioningSucceeded", PULLED, PULLING, "SuccessfulAttachVolume"})
PROGRESS: Final = SUCCESSES - {PULLING} | {STARTED}
"""Each ends the warnings about its object before it."""
ROUTINE: Final = AUTOSCALER_REASONS | SUCCESSES | {STARTED}
"""The reasons of Events that are stored although they are `Normal`, and are no evictions."""

_EVICTION: Final = re.compile(r"Evict|Preempt(?:ed)?$|Reclaim(?:ed)?$")


def is_eviction_event(reason: str, message: str) -> bool:
    """Whether an Event reports an eviction, judged by its reason, since its type may be `Normal`.

    An Event in which the taint manager cancels an eviction does not count.
    """
    return _EVICTION.search(reason) is not None and not message.startswith("Cancelling")
