"""Describes where a logged event differs from the repeated decision, field by field."""

from typing import Any

import msgspec

from ganger.domain.answers import JsonFields
from ganger.domain.events import (
    Advised,
    GroupAttempted,
)
from ganger.domain.scheduler_version import has_earlier_rules
from ganger.replay.decision_replayer import LoggedAttempt


class FieldDifference(JsonFields, msgspec.Struct, frozen=True, rename="camel"):
    """A field that differs between the log and the repeated decision."""

    path: str
    """The path of the field in the payload. `(type)` stands for the type of the event."""
    recorded: str | None
    """The value in the log, as JSON. None if it is missing."""
    decided: str | None
    """The value in the repeated decision, as JSON. None if it is missing."""


class Divergence(JsonFields, msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """The first event that differs from the repeated decision."""

    position: int
    attempt: int
    """The log position of the scheduling attempt."""
    entity: str | None = None
    """The Pod or group that was tried. None if the attempt is missing."""
    snapshot: int | None = None
    """The log position whose state the decision is based on. None if the attempt is missing."""
    overtaken: int | None = None
    """If the decision was out of date when it was committed, the position of the event that made it so."""
    claims_unknown: bool = False
    """Whether pending Pods have claims, but the log has no object about volumes or devices yet. All logs from
    before ganger checked claims are like that."""
    scheduler: str | None = None
    """The program that made the logged decision."""
    earlier_rules: bool = False
    """Whether `scheduler` had earlier scheduling rules than this program."""
    recorded: msgspec.Raw | None
    """The payload in the log, or None."""
    decided: msgspec.Raw | None
    """The payload of the repeated decision, or None."""
    differences: tuple[FieldDifference, ...]
    """The fields in which the two payloads differ."""


def build_divergence(
    position: int,
    recorded: bytes | None,
    decided: bytes | None,
    attempt: LoggedAttempt | None = None,
    *,
    overtaken: int | None = None,
    types: tuple[str, str] | None = None,
) -> Divergence:
    """Compare a recorded and a replayed event payload field by field, and return the differences.

    A missing payload is None. `types` has the type names of the two events.
    """
    old, new = _leaf_values_by_path(recorded), _leaf_values_by_path(decided)
    if types is not None:
        # A payload does not name its type, and the payloads of two types can be equal.
        recorded_type, decided_type = types
        old["(type)"] = msgspec.json.encode(recorded_type).decode()
        new["(type)"] = msgspec.json.encode(decided_type).decode()
    divergence = Divergence(
        position=position,
        attempt=position if attempt is None else attempt.position,
        overtaken=overtaken,
        recorded=None if recorded is None else msgspec.Raw(recorded),
        decided=None if decided is None else msgspec.Raw(decided),
        differences=tuple(
            FieldDifference(path, old.get(path), new.get(path))
            for path in sorted({*old, *new}, key=_path_sort_key)
            if old.get(path) != new.get(path)
        ),
    )
    if attempt is None:
        return divergence
    return with_entity_and_scheduler(divergence, attempt.payload)


def with_entity_and_scheduler(divergence: Divergence, decision: GroupAttempted | Advised) -> Divergence:
    return msgspec.structs.replace(
        divergence,
        entity=decision.entity,
        snapshot=decision.snapshot,
        scheduler=decision.scheduler,
        earlier_rules=has_earlier_rules(decision.scheduler),
    )


def _leaf_values_by_path(payload: bytes | None) -> dict[str, str]:
    """The values in a payload that are not lists or objects, as JSON, by path such as `groups[0].minimum`."""
    leaves: dict[str, str] = {}

    def collect_leaves(path: str, value: Any) -> None:
        # An empty list or object is a leaf, or it could not be told from a missing field.
        if isinstance(value, dict) and value:
            for name, part in value.items():
                collect_leaves(f"{path}.{name}" if path else name, part)
        elif isinstance(value, list) and value:
            for number, part in enumerate(value):
                collect_leaves(f"{path}[{number}]", part)
        else:
            leaves[path] = msgspec.json.encode(value).decode()

    if payload is not None:
        collect_leaves("", msgspec.json.decode(payload))
    return leaves


def _path_sort_key(path: str) -> list[tuple[str, int]]:
    """Sorts paths by name, and the items of a list by number."""
    parts = []
    for part in path.split("."):
        name, is_item, rest = part.partition("[")
        if is_item:
            number, _, _ = rest.partition("]")
            parts.append((name, int(number)))
        else:
            parts.append((name, -1))  # an empty list comes before the items of the other payload
    return parts
