"""The documents in the file or folder of `--queues`, and the line of each of their fields."""

import re
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Final

import yaml
from msgspec.structs import replace

from ganger.domain.admission.api_types.go_types import as_plain
from ganger.domain.admission.documents import Document, read_documents
from ganger.domain.errors import BadRequest
from ganger.domain.workloads.read_kinds.kueue import KUEUE_GROUP
from ganger.plan.load import CannotPlan

_SUFFIXES: Final = (".yaml", ".yml", ".json")
_OF_A_QUEUE: Final = re.compile(rf"""apiVersion["']?:\s*["']?(config\.)?{re.escape(KUEUE_GROUP)}/""".encode())
_HOLDERS: Final = ("data", "managerConfig")
"""The fields in which a ConfigMap, and the values of Kueue's Helm chart, have the Configuration as text."""


class QueueDocuments:
    """`documents` are in the order of their files. A Configuration replaces the object that has it as text.

    `unread` are the files of a folder that are no manifests, and have nothing of Kueue.
    """

    def __init__(self, path: Path) -> None:
        self.documents: list[Document] = []
        self.unread: list[str] = []
        self._texts: dict[str, bytes] = {}
        try:
            for file in _files_in(path) if path.is_dir() else [path]:
                text = file.read_bytes()
                try:
                    self.documents += [
                        one for each in self._read(text, str(file)) for one in self._opened(each)
                    ]
                except BadRequest:
                    if file == path or _OF_A_QUEUE.search(text):
                        raise
                    self.unread.append(str(file.relative_to(path)))
        except OSError as error:
            raise CannotPlan(f"--queues {error.filename or path}: {error.strerror}") from error
        if not self.documents:
            raise CannotPlan(f"no objects found in {path}")

    def place(self, document: Document, field: str = "") -> str:
        """The file, and the line of `field` or of the nearest field above it that is there."""
        line, text = document.line, self._texts[document.source].replace(b"\t", b" ")
        here = document.source, document.index
        neighbours = [each is document for each in self.documents if (each.source, each.index) == here]
        with suppress(yaml.YAMLError, LookupError):  # also JSON that is no YAML has the line of its document
            node = list(yaml.compose_all(text, yaml.SafeLoader))[document.index - 1]
            steps = re.findall(r"\w+", field)
            if any(key.value == "items" for key, _ in node.value):
                steps = ["items", str(neighbours.index(True)), *steps]
            for step in steps:
                if isinstance(node, yaml.MappingNode):
                    start, node = {key.value: (key, value) for key, value in node.value}[step]
                elif isinstance(node, yaml.SequenceNode) and step.isdigit():
                    start = node = node.value[int(step)]
                else:
                    break
                line = start.start_mark.line + 1
        return f"{document.source}, line {line}"

    def _read(self, text: bytes, source: str) -> list[Document]:
        self._texts[source] = text
        return [replace(each, value=as_plain(each.value)) for each in read_documents(text, source)]

    def _opened(self, document: Document) -> list[Document]:
        inner: list[Document] = []
        for field in _HOLDERS if document.value.get("kind") in ("ConfigMap", None) else ():
            texts = document.value.get(field)
            for key, text in texts.items() if isinstance(texts, dict) else ():
                if isinstance(text, str) and _OF_A_QUEUE.search(text.encode()):
                    inner += self._read(
                        text.encode(), f"{document.source}, line {document.line}, {field}.{key}"
                    )
        return inner or [document]


def _files_in(folder: Path) -> Iterator[Path]:
    """Also those of its folders, but none that is hidden."""
    for file in sorted(folder.rglob("*")):
        is_hidden = any(part.startswith(".") for part in file.relative_to(folder).parts)
        if file.suffix.lower() in _SUFFIXES and not is_hidden and not file.is_dir():
            yield file
