"""UIDs: the stored form always converts back to the original text."""

from uuid import NAMESPACE_URL, UUID, uuid5

import pytest
from hypothesis import given
from hypothesis import strategies as st

from ganger.domain.kube.uids import pack_uid, uid_for_name, unpack_uid

UUID_TEXT = "0f3b8a52-9c1d-4e7f-8a6b-00c2d4e6f801"


@given(st.uuids())
def test_canonical_uuid_is_stored_as_its_bytes(uuid: UUID) -> None:
    assert pack_uid(str(uuid)) == uuid.bytes
    assert unpack_uid(uuid.bytes) == str(uuid)


@given(st.text() | st.from_regex(r"[0-9a-fA-F-]{36}", fullmatch=True))
def test_any_uid_string_round_trips_through_its_stored_form(uid: str) -> None:
    assert unpack_uid(pack_uid(uid)) == uid


@pytest.mark.parametrize(
    "uid",
    [
        pytest.param("", id="empty"),
        pytest.param("uid-of-a", id="some text"),
        pytest.param(UUID_TEXT.upper(), id="capitals"),
        pytest.param(UUID_TEXT.replace("-", ""), id="no dashes"),
        pytest.param(UUID_TEXT[1:9] + UUID_TEXT[0] + UUID_TEXT[9:], id="a dash elsewhere"),
        pytest.param(UUID_TEXT.replace("-", " "), id="spaces"),
        pytest.param("g" + UUID_TEXT[1:], id="a letter too far"),
        pytest.param("ä" + UUID_TEXT[1:], id="beyond ASCII"),
    ],
)
def test_uid_that_is_not_a_canonical_uuid_is_stored_as_text(uid: str) -> None:
    assert pack_uid(uid) == uid


@given(st.text())
def test_uid_for_name_equals_the_standard_librarys_uuid5(name):
    assert uid_for_name(name) == str(uuid5(NAMESPACE_URL, name))
