"""Events on the wire: canonical bytes, and every object that each concerns."""

from typing import get_args

import msgspec
import pytest
from hypothesis import given

from ganger.domain import events as ev
from ganger.domain.events import PAYLOADS, Event, Fact, ObjectPayload, Payload, kind_of, subjects_of_event
from ganger.domain.events.envelope import canonical_json, decode_line, encode_line
from ganger.domain.events.upcasters import EVENT_READER, encode_event_for_append
from support.objects.build import event_for_manifest, group, node, pod
from support.objects.strategies import logs


def advice(agreement: str) -> ev.Advised:
    about = {"entity": "Pod/default/a", "uid": "u", "outcome": "wouldStart"}
    return ev.Advised(agreement=agreement, at=0, scheduler="", snapshot=1, **about)


@pytest.mark.parametrize(
    "struct",
    [
        *PAYLOADS.values(),
        ev.Deletion,
        ev.NodeReason,
        ev.ResourceFinding,
        ev.ShapeFinding,
        ev.GroupFinding,
        ev.PlacementFinding,
        ev.PreemptionFinding,
    ],
    ids=lambda struct: struct.__name__,
)
def test_payload_fields_are_declared_in_sorted_order_of_json_names(struct: type[Fact]) -> None:
    names = [field.encode_name for field in msgspec.structs.fields(struct)]
    assert names == sorted(names)


@given(logs(min_size=10))
def test_event_payloads_encode_as_canonical_json_and_round_trip(log: list[Event]) -> None:
    for event in log:
        written = encode_event_for_append(event.payload, actor="test", cause=3)
        assert written.payload == canonical_json(msgspec.json.decode(written.payload))
        line = encode_line(written, position=event.position, batch=event.position, at=event.at)
        assert line == canonical_json(msgspec.json.decode(line))
        read = EVENT_READER.decode_event(written.type, line)
        assert (read.position, read.at, read.payload) == (event.position, event.at, event.payload)
        assert decode_line(line).subjects == tuple(sorted(set(written.subjects)))


@pytest.mark.parametrize(
    ("payload", "expected"),
    [
        pytest.param(event_for_manifest(node("n")), ["Node/n"], id="node"),
        pytest.param(event_for_manifest(group("g", 1)), ["PodGroup/default/g"], id="group"),
        pytest.param(event_for_manifest(pod("a")), ["Pod/default/a"], id="Pod"),
        pytest.param(
            event_for_manifest(pod("a", group="g", node="n")),
            ["Node/n", "Pod/default/a", "PodGroup/default/g"],
            id="bound member",
        ),
        pytest.param(
            ev.PodDeleted(key="default/a", uid="u", group="default/g"),
            ["Pod/default/a", "PodGroup/default/g"],
            id="member that goes",
        ),
        pytest.param(
            ev.PodBound(pod="default/a", uid="u", node="n"), ["Node/n", "Pod/default/a"], id="binding"
        ),
        pytest.param(
            ev.PodNominated(pod="default/a", uid="u"), ["Pod/default/a"], id="nomination taken back"
        ),
        pytest.param(
            ev.PodEvicted(at=0, grace=0, message="", node="n", pod="default/a", preemptor="b", uid="u"),
            ["Node/n", "Pod/default/a"],
            id="eviction",
        ),
        pytest.param(
            ev.BindingFailed(message="", node="n", pod="default/a", uid="u", group="default/g"),
            ["Node/n", "Pod/default/a", "PodGroup/default/g"],
            id="binding that failed",
        ),
        pytest.param(
            ev.GroupAttempted(
                at=0,
                entity="PodGroup/default/g",
                groups=(
                    ev.GroupFinding(
                        created=1,
                        group="PodGroup/default/g",
                        minimum=1,
                        placed=0,
                        policy="gang",
                        status="Error",
                    ),
                ),
                number=1,
                outcome="error",
                scheduler="",
                snapshot=1,
            ),
            ["PodGroup/default/g"],
            id="attempt, each once",
        ),
        pytest.param(ev.SchedulerConfigured(), ["Scheduler"], id="configuration"),
        pytest.param(advice("agrees"), ["Advice", "Pod/default/a"], id="advice that agrees"),
        pytest.param(advice("differs"), ["Advice", "Disagreement", "Pod/default/a"], id="advice, differing"),
        pytest.param(
            ev.VolumeChosen(claim="default/c", node="n"), ["PersistentVolumeClaim/default/c"], id="new volume"
        ),
        pytest.param(
            ev.VolumeChosen(claim="default/c", node="n", volume="v"),
            ["PersistentVolume/v", "PersistentVolumeClaim/default/c"],
            id="existing volume",
        ),
    ],
)
def test_subjects_lists_every_object_an_event_concerns(payload: Payload, expected: list[str]) -> None:
    assert list(subjects_of_event(payload)) == expected


@pytest.mark.parametrize("payload", get_args(ObjectPayload), ids=lambda payload: payload.__name__)
def test_object_event_kind_and_subject_follow_from_its_type_name(payload: type[Fact]) -> None:
    fields = {"uid": "u"} if payload.__name__.endswith("Deleted") else {"object": msgspec.Raw(b"{}")}
    kind = kind_of(payload(key="default/a", **fields))
    assert payload.__name__ in (f"{kind}Added", f"{kind}Updated", f"{kind}Deleted")
    assert subjects_of_event(payload(key="default/a", **fields)) == (f"{kind}/default/a",)


def test_payload_encoding_omits_fields_at_their_default() -> None:
    assert encode_event_for_append(ev.SchedulerConfigured(), actor="user").payload == b"{}"
    assert (
        encode_event_for_append(ev.SchedulerConfigured(retry="byClock"), actor="user").payload
        == b'{"retry":"byClock"}'
    )
