import pytest

from ganger.api.replies import json_reply


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        pytest.param("plain", b'299 - "plain"', id="plain"),
        pytest.param('a "b" \\ c', b'299 - "a \\"b\\" \\\\ c"', id="quotes and backslashes"),
        pytest.param("a\r\nset-cookie: b", b'299 - "a  set-cookie: b"', id="no line breaks"),
        pytest.param("größer", b'299 - "gr\\xf6\\xdfer"', id="ASCII only"),
    ],
)
def test_each_warning_becomes_one_escaped_ascii_header(text: str, expected: bytes) -> None:
    reply = json_reply({}, warnings=[text, "another"])
    assert [value for name, value in reply.raw_headers if name == b"warning"] == [
        expected,
        b'299 - "another"',
    ]


@pytest.mark.parametrize(
    ("warnings", "said"),
    [
        pytest.param(["a" * 1000] * 4, ["a" * 1000] * 4, id="as many as there is room for"),
        pytest.param(["a" * 1000] * 6, [*["a" * 1000] * 4, "2 more warnings"], id="large ones"),
        pytest.param(["a"] * 99, [*["a"] * 50, "49 more warnings"], id="many"),
        pytest.param(["a" * 5000], [f"{'a' * 1000}..."], id="a long one"),
    ],
)
def test_too_many_or_too_long_warnings_are_truncated(warnings: list[str], said: list[str]) -> None:
    reply = json_reply({}, warnings=warnings)
    assert [value for name, value in reply.raw_headers if name == b"warning"] == [
        f'299 - "{text}"'.encode() for text in said
    ]
