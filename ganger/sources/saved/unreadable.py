"""What a file is that should have had the objects of a cluster, and what to do about it."""

import re
from typing import Final

SAVE_AGAIN: Final = "run `ganger dump-command` for the kubectl command that saves what is needed"
CUT: Final = "ends in the middle of an object: save it again"

_FORMATS: Final = {b"\xfd7zXZ\0": "xz", b"BZh9": "bzip2", b"7z\xbc\xaf": "7-Zip", b"Rar!\x1a": "RAR"}
_KIND: Final = re.compile(rb"^kind: ?\S", re.MULTILINE)
_SHOWN: Final = 40


def unknown_format(beginning: bytes) -> str | None:
    """What to do about a file that is packed in a way that is not read; None for other files."""
    for mark, name in _FORMATS.items():
        if beginning.startswith(mark):
            return f"is packed with {name}, which ganger does not read: unpack it first"
    return None


def problem_with(content: bytes) -> str | None:
    """What is wrong with a file that has no readable objects; None if that is not known.

    The text goes on after the name of the file.
    """
    text = content.strip()
    if not text:
        return f"is empty, so the command that wrote it has failed: {SAVE_AGAIN}"
    if text.startswith(b"<"):
        return "is a web page, such as the login page of a proxy: log in, then save the objects again"
    if re.search(rb"^kind: ?Config$", text, re.MULTILINE):
        return "is a kubeconfig: give it with --kubeconfig"
    if _is_cut(text):
        return CUT
    if text[:1] not in b"{[" and _KIND.search(text) is None:
        begin = text[:_SHOWN].decode(errors="replace").partition("\n")[0]
        return f"begins with {begin!r}, which is not an object: save objects with `kubectl get -o yaml`"
    return None


def _is_cut(text: bytes) -> bool:
    """Whether the end of what kubectl has printed is missing: the kind after all items."""
    return text.startswith(b"apiVersion:") and (_KIND.search(text) is None)
