"""Events of old schema versions stay readable, tested with a made-up type at its third version."""

import msgspec
import pytest
from hypothesis import given

from ganger.domain.errors import CorruptLog
from ganger.domain.events import PAYLOADS, VERSIONS, Event, Fact, GroupAttempted, SchedulerConfigured
from ganger.domain.events.envelope import Draft, canonical_json, encode_line
from ganger.domain.events.upcasters import EVENT_READER, UPCASTERS, EventReader, encode_event_for_append
from ganger.domain.kube.policy import GpuPolicy
from ganger.domain.kube.profile import DEFAULT_PROFILE
from support.objects.build import event_for_manifest, node
from support.objects.strategies import logs


class GearChanged(Fact, frozen=True, kw_only=True):
    """At version 1 it had `gear` as text, at version 2 as a number in `gear`; since 3 in `to`."""

    car: str
    to: int
    why: str = "unknown"


def to_number(payload: dict) -> dict:
    return {**payload, "gear": int(payload["gear"].strip())}


def renamed(payload: dict) -> dict:
    return {"car": payload["car"], "to": payload["gear"], "why": "upcast"}


READER = EventReader(
    payloads={**PAYLOADS, "GearChanged": GearChanged},
    versions={**VERSIONS, "GearChanged": 3},
    upcasters={("GearChanged", 1): to_number, ("GearChanged", 2): renamed},
)


def line(version: int, payload: object, kind: str = "GearChanged") -> bytes:
    written = Draft(type=kind, version=version, subjects=(), payload=canonical_json(payload), actor="test")
    return encode_line(written, position=7, batch=6, at=123)


@pytest.mark.parametrize(
    ("version", "payload", "expected"),
    [
        pytest.param(1, {"car": "a", "gear": "4"}, GearChanged(car="a", to=4, why="upcast"), id="two steps"),
        pytest.param(2, {"car": "a", "gear": 4}, GearChanged(car="a", to=4, why="upcast"), id="one step"),
        pytest.param(3, {"car": "a", "to": 4}, GearChanged(car="a", to=4), id="today's"),
        pytest.param(
            3, {"car": "a", "to": 4, "colour": "red"}, GearChanged(car="a", to=4), id="a field of no meaning"
        ),
    ],
)
def test_event_of_any_schema_version_is_upcast_to_the_current_one(
    version: int, payload: object, expected: GearChanged
) -> None:
    event = READER.decode_event("GearChanged", line(version, payload))
    assert (event.position, event.at, event.payload) == (7, 123, expected)


@pytest.mark.parametrize("version", [1, 2], ids=str)
def test_old_event_is_upcast_even_if_it_has_all_current_fields(version: int) -> None:
    """It has all of today's fields too; what counts is the version that it names."""
    old = line(version, {"car": "a", "gear": "4" if version == 1 else 4, "to": 9})
    assert READER.decode_event("GearChanged", old).payload == GearChanged(car="a", to=4, why="upcast")


@pytest.mark.parametrize(
    ("bad", "text"),
    [
        pytest.param(
            line(4, {"car": "a", "to": 4}),
            "GearChanged has schema version 4, this program knows up to 3: use a newer one",
            id="newer",
        ),
        pytest.param(line(0, {}), "GearChanged has the unknown schema version 0", id="too old"),
        pytest.param(
            line(3, {"car": "a"}),
            "GearChanged cannot be read: Object missing required field `to`",
            id="field missing",
        ),
        pytest.param(
            line(3, {"car": "a", "to": "4"}), "GearChanged cannot be read: Expected `int`", id="wrong type"
        ),
        pytest.param(
            line(2, {"car": 5, "gear": 1}),
            "GearChanged cannot be read: Expected `str`",
            id="wrong after upcast",
        ),
        pytest.param(
            line(1, {"car": "a"}),
            "GearChanged of schema version 1 cannot be read: KeyError('gear')",
            id="not what the upcaster takes",
        ),
        pytest.param(
            line(1, {"car": "a", "gear": 4}),
            "GearChanged of schema version 1 cannot be read: AttributeError",
            id="not of the type that the upcaster takes",
        ),
        pytest.param(
            line(1, 5), "GearChanged of schema version 1 cannot be read: TypeError", id="no object at all"
        ),
    ],
)
def test_unreadable_event_raises_corrupt_log_with_its_position(bad: bytes, text: str) -> None:
    with pytest.raises(CorruptLog) as caught:
        READER.decode_event("GearChanged", bad)
    assert str(caught.value).startswith("position 7: ")
    assert text in str(caught.value)
    assert caught.value.position == 7


def test_an_unknown_type_is_refused_with_its_position() -> None:
    with pytest.raises(CorruptLog, match="position 7: unknown event type 'GearChanged'"):
        EVENT_READER.decode_event("GearChanged", line(3, {}))


@pytest.mark.parametrize("damaged", [b"", b"{", b"[]", b'{"position":1}'], ids=repr)
def test_line_that_is_not_an_event_raises_corrupt_log(damaged: bytes) -> None:
    with pytest.raises(CorruptLog, match="not an event"):
        READER.decode_event("GearChanged", damaged)


@pytest.mark.parametrize(
    ("payload", "expected"),
    [
        pytest.param({}, SchedulerConfigured(), id="defaults"),
        pytest.param(
            {"maxBackoffUs": 5, "retry": "byClock", "schedulerNames": ["mine"]},
            SchedulerConfigured(max_backoff_us=5, retry="byClock", scheduler_names=("mine",)),
            id="settings",
        ),
    ],
)
def test_version_1_configuration_upcasts_to_same_settings_and_default_profile(
    payload: dict, expected: SchedulerConfigured
) -> None:
    read = EVENT_READER.decode_event(
        "SchedulerConfigured", line(1, payload, kind="SchedulerConfigured")
    ).payload
    assert read == expected
    assert isinstance(read, SchedulerConfigured)
    assert read.profile_of("mine") == DEFAULT_PROFILE


def test_old_gpu_policy_without_an_order_upcasts_to_fair_order() -> None:
    read = EVENT_READER.decode_event(
        "SchedulerConfigured", line(4, {"gpu": {}}, kind="SchedulerConfigured")
    ).payload
    assert read == SchedulerConfigured(gpu=GpuPolicy(order="fair", hold_factor_millionths=4_000_000))


@given(logs(min_size=10))
def test_upcasting_a_version_1_attempt_recovers_fields_from_its_messages(log: list[Event]) -> None:
    for event in log:
        if isinstance(event.payload, GroupAttempted):
            old = line(1, as_version_1(event.payload), kind="GroupAttempted")
            assert EVENT_READER.decode_event("GroupAttempted", old).payload == event.payload


def as_version_1(attempt: GroupAttempted) -> dict:
    payload = msgspec.to_builtins(attempt)
    for field in ("fault", "preemption"):
        payload.pop(field, None)
    for found in payload.get("groups", ()):
        found.pop("refusedWith", None)
    return payload


def test_event_of_the_current_schema_version_is_read_unchanged() -> None:
    written = encode_event_for_append(event_for_manifest(node("n")), actor="test")
    assert written.version == VERSIONS["NodeAdded"]
    event = EVENT_READER.decode_event("NodeAdded", encode_line(written, position=1, batch=1, at=0))
    assert event.payload == event_for_manifest(node("n"))


def test_every_older_version_has_an_upcaster() -> None:
    """For every type, from version 1 on."""
    assert VERSIONS.keys() == PAYLOADS.keys()
    steps = {(kind, version) for kind, current in VERSIONS.items() for version in range(1, current)}
    assert steps == UPCASTERS.keys()
