"""Text in any Unicode encoding is read as UTF-8, whole and as a stream."""

import gzip
import io

import pytest

from ganger.domain.errors import BadRequest
from ganger.domain.kube.encodings import as_utf8
from ganger.interpreting.admission.documents import read_documents
from ganger.store.files.compression import as_utf8_stream, open_decompressed

TEXT = "kind: Pod\r\nnote: Fő 日本 😀\r\n"

each_encoding = pytest.mark.parametrize(
    "encoding", ["utf-8", "utf-16-le", "utf-16-be", "utf-32-le", "utf-32-be"]
)
each_mark = pytest.mark.parametrize("mark", ["", "\ufeff"], ids=["plain", "marked"])


@each_encoding
@each_mark
def test_a_manifest_is_read_in_any_encoding(encoding, mark):
    [document] = read_documents((mark + TEXT).encode(encoding), "f")
    assert document.value == {"kind": "Pod", "note": "Fő 日本 😀"}


@each_encoding
@each_mark
@pytest.mark.parametrize("text", ["", "a", TEXT * 20_000], ids=["empty", "short", "long"])
def test_streaming_and_in_memory_utf8_conversion_give_the_same_bytes(encoding, mark, text):
    content = (mark + text).encode(encoding)
    assert as_utf8(content) == text.encode()
    for saved in (content, gzip.compress(content, 1)):
        with as_utf8_stream(open_decompressed(io.BytesIO(saved))) as stream:
            assert stream.read() == text.encode()


@pytest.mark.parametrize("content", [b"a" + bytes(99), b"PK\x03\x04\x14\0\0\0", b"caf\xe9", bytes(8)])
def test_binary_or_non_unicode_bytes_pass_through_unchanged(content):
    assert as_utf8(content) == as_utf8_stream(io.BytesIO(content)).read() == content


@pytest.mark.parametrize("damage", [b"\x00\xd8a\x00", b"a"], ids=["half a pair", "cut"])
def test_invalid_utf16_is_rejected_with_line_and_column(damage):
    with pytest.raises(BadRequest, match="f, line 2, column 4"):
        read_documents("a: b\nc: ".encode("utf-16") + damage, "f")
