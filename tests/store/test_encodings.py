"""Text in any Unicode encoding is read as UTF-8, whole and as a stream."""

import gzip
import io
import tarfile

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from ganger.domain.errors import BadRequest
from ganger.interpreting.admission.documents import read_documents
from ganger.sources.saved.reader import read_saved_files
from ganger.store.files.compression import as_plain_text, open_decompressed
from ganger.text.encodings import as_utf8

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
def test_text_becomes_utf8_whole_and_as_a_stream(encoding, mark, text):
    content = (mark + text).encode(encoding)
    assert as_utf8(content) == text.encode()
    for saved in (content, gzip.compress(content, 1)):
        with as_plain_text(open_decompressed(io.BytesIO(saved))) as stream:
            assert stream.read() == text.replace("\r\n", "\n").encode()


@pytest.mark.parametrize("content", [b"PK\x03\x04\x14\0\0\0", b"caf\xe9", b"\x1f\x8b\x08\0"])
def test_binary_or_non_unicode_bytes_pass_through_unchanged(content):
    assert as_utf8(content) == as_plain_text(io.BytesIO(content)).read() == content


@pytest.mark.parametrize("damage", [b"\x00\xd8a\x00", b"a"], ids=["half a pair", "cut"])
def test_invalid_utf16_is_rejected_with_line_and_column(damage):
    with pytest.raises(BadRequest, match="f, line 2, column 4"):
        read_documents("a: b\nc: ".encode("utf-16") + damage, "f")


@pytest.mark.parametrize("first_name", ["a", "."])
def test_tar_archive_that_begins_like_utf32_is_an_archive(first_name):
    saved = io.BytesIO()
    with tarfile.open(fileobj=saved, mode="w", format=tarfile.USTAR_FORMAT) as archive:
        archive.addfile(tarfile.TarInfo(first_name))
        entry = tarfile.TarInfo("pod.yaml")
        entry.size = len(TEXT.encode())
        archive.addfile(entry, io.BytesIO(TEXT.encode()))
    [file] = read_saved_files(io.BytesIO(saved.getvalue()), "f").files
    assert [list(each.manifests()) for each in file.objects()] == [[{"kind": "Pod", "note": "Fő 日本 😀"}]]


class InPieces(io.BytesIO):
    def __init__(self, content, size):
        super().__init__(content)
        self.size = size

    def read1(self, _):
        return self.read(self.size)


@given(st.text("a\r\n"), st.integers(1, 4), st.sampled_from(["utf-8", "utf-16"]))
@example("aaaaa\r\n\n\r\r\na\r", 1, "utf-8")
@example("aaaaa\r\n\n\r\r\na\r", 1, "utf-16")
def test_line_ends_are_read_as_python_reads_them_wherever_a_piece_ends(text, size, encoding):
    expected = io.StringIO(text, newline=None).read()
    assert as_plain_text(InPieces(text.encode(encoding), size)).read().decode() == expected
