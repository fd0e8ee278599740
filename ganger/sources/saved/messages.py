"""Texts among saved objects: what kubectl prints around them, and files that have none."""

import re
from collections.abc import Iterator
from typing import Final

from ganger.domain.kube.kinds import EVENT, KINDS
from ganger.interpreting.workloads.read_scope import describe_kubectl_refusal
from ganger.interpreting.workloads.registry import READ_KINDS
from ganger.sources.saved.mapped_text import Text

MESSAGE_PATTERN: Final = (
    rb"Warning: |Error from server|error: |No resources found|Unable to connect to the server"
    rb"|The connection to the server |Cluster info dumped to |[IWE]\d{4} \d\d:\d\d:\d\d"
    rb"|kubectl(?:\.exe)? : |\$ (?:kubectl|oc) |==== START logs for |```"
)
"""A pattern for the beginning of a line that belongs to no object."""

KIND_NAMES: Final = {kind.plural: kind.name for kind in (*(each.kind for each in READ_KINDS), *KINDS, EVENT)}
"""The kinds that are read, by their plural. The gangs of other systems have the same names."""

_BEGIN: Final = re.compile(MESSAGE_PATTERN)
LOGS_MARKER: Final = b"==== START logs for "
_POWERSHELL: Final = re.compile(
    rb"kubectl(?:\.exe)? : (.{0,2000}?)\nAt .{0,2000}?FullyQualifiedErrorId[^\n]*", re.DOTALL
)
_FORBIDDEN: Final = re.compile(
    r'cannot list resource \\?"([\w-]+)\\?"(?: in API group \S+ in the namespace \\?"([\w-]+))?'
)
_FAILED: Final = re.compile(r"error|Error|Unable|The connection")
_MAX_MESSAGE_BYTES: Final = 2000


def kubectl_message_at(content: Text, start: int) -> tuple[str, int] | None:
    """Return the kubectl warning or error that begins at `start`, and its end; None if none does.

    The message is empty for text to skip: a container's log in `kubectl cluster-info dump`, a pasted shell
    command, or a Markdown fence.
    """
    if _BEGIN.match(content, start) is None:
        return None
    if wrapped := _POWERSHELL.match(content, start):
        return " ".join(wrapped[1].decode(errors="replace").split()), wrapped.end()
    end = _end_of_line(content, start)
    line = content[start : min(end, start + _MAX_MESSAGE_BYTES)].rstrip()
    if not line.startswith(LOGS_MARKER):
        return "" if line.startswith((b"$", b"`")) else line.decode(errors="replace"), end
    last = content.find(line.replace(b"START", b"END", 1), end)
    if last < 0:
        return "error: the dump ends in the log of a container", len(content)
    return "", _end_of_line(content, last)


def _end_of_line(content: Text, start: int) -> int:
    end = content.find(b"\n", start)
    return len(content) if end < 0 else end


def is_kubectl_error_message(message: str) -> bool:
    """Whether a message of kubectl is an error, which means that its output may be incomplete."""
    return _FAILED.match(message) is not None


def find_forbidden_kinds(message: str) -> Iterator[tuple[str, str]]:
    """Yield the plural and a sentence for each kind that kubectl's `message` reports as forbidden."""
    for plural, namespace in _FORBIDDEN.findall(message):
        kind = KIND_NAMES.get(plural, "")
        kinds = kind + plural[len(kind) :] if plural.startswith(kind.lower()) else plural
        where = f" of namespace {namespace}" if namespace else ""
        yield plural, describe_kubectl_refusal(kinds + where, plural)


# What a file is that should have had the objects of a cluster, and what to do about it.


SAVE_AGAIN: Final = "run `ganger dump-command` for the kubectl command that saves what is needed"
TRUNCATED_MESSAGE: Final = "ends in the middle of an object: save it again"

_FORMATS: Final = {
    rb"\xfd7zXZ\0": "xz",
    rb"BZh[1-9]": "bzip2",
    rb"\x04\x22\x4d\x18": "lz4",
    rb"7z\xbc\xaf": "7-Zip",
    rb"Rar!\x1a": "RAR",
}
_KIND: Final = re.compile(rb"^kind: ?\S", re.MULTILINE)
_SHOWN: Final = 40


def unsupported_format_message(beginning: bytes) -> str | None:
    """Return advice for a file that is packed in a format that is not read; None for other files."""
    for mark, name in _FORMATS.items():
        if re.match(mark, beginning):
            return f"is packed with {name}, which ganger does not read: unpack it first"
    return None


def diagnose_file_without_objects(content: bytes) -> str | None:
    """Describe what is wrong with a file that has no readable objects; None if that is not known.

    Callers put the file's name before the text.
    """
    text = content.strip()
    if not text:
        return f"is empty, so the command that wrote it has failed: {SAVE_AGAIN}"
    if text.startswith(b"<"):
        return "is a web page, such as the login page of a proxy: log in, then save the objects again"
    if re.search(rb"^kind: ?Config$", text, re.MULTILINE):
        return "is a kubeconfig: give it with --kubeconfig"
    if _is_truncated_yaml(text):
        return TRUNCATED_MESSAGE
    if text[:1] not in b"{[" and _KIND.search(text) is None:
        begin = text[:_SHOWN].decode(errors="replace").partition("\n")[0]
        return f"begins with {begin!r}, which is not an object: save objects with `kubectl get -o yaml`"
    return None


def _is_truncated_yaml(text: bytes) -> bool:
    """Whether kubectl's YAML output is cut off: it lacks the `kind:` line that follows the items."""
    return text.startswith(b"apiVersion:") and (_KIND.search(text) is None)
