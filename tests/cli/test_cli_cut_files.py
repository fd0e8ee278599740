"""A file of which only a part can be read is refused, whichever reader gets it."""

import bz2
import gzip
import json
import lzma
from functools import partial
from pathlib import Path

import pytest
import zstandard

from support.objects.build import node


@pytest.mark.parametrize("compress", [gzip.compress, zstandard.compress], ids=["gzip", "zstd"])
@pytest.mark.parametrize("is_watch", [True, False])
def test_import_of_a_file_without_its_last_byte_stores_nothing(ganger, compress, is_watch):
    objects = [node(f"n{number}") for number in range(3)]
    lines = [{"type": "ADDED", "object": each} for each in objects] if is_watch else objects
    whole = compress("".join(json.dumps(each) + "\n" for each in lines).encode())
    Path("saved").write_bytes(whole[:-1])
    refused = ganger("log", "import", "saved")
    assert (refused.code, "the file is cut off" in refused.err) == (2, True)
    Path("saved").write_bytes(whole)
    assert ganger("log", "import", "saved").code == 0


@pytest.mark.parametrize(
    ("suffix", "compress", "name"),
    [("xz", lzma.compress, "xz"), ("bz2", partial(bz2.compress, compresslevel=1), "bzip2")],
)
def test_folder_with_a_file_in_an_unknown_compression_is_refused(ganger, suffix, compress, name):
    Path("saved").mkdir()
    Path("saved/a.json").write_text(json.dumps(node("a")))
    Path(f"saved/b.json.{suffix}").write_bytes(compress(json.dumps(node("b")).encode()))
    refused = ganger("get", "nodes", "-f", "saved")
    assert (refused.code, f"b.json.{suffix} is packed with {name}" in refused.err) == (2, True)
