"""The file of `--redact-key`, with which several exports get the same pseudonyms."""

from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

import msgspec

from ganger.cli.atomic_write import write_atomically
from ganger.cli.file_kinds import PSEUDONYMS
from ganger.questions.errors import CannotDo

FORMAT = "ganger-pseudonyms"


class _CodebookFile(msgspec.Struct, frozen=True, kw_only=True):
    codes: dict[str, str]
    format: str
    version: int


@dataclass(frozen=True)
class Codebook:
    """The mapping from parts of real names to pseudonyms, and the key file that stores it, if any."""

    path: Path | None
    codes: Mapping[str, str]

    @classmethod
    def empty(cls, path: Path | None) -> Codebook:
        return cls(path, {})

    @classmethod
    def read(cls, path: Path) -> Codebook:
        """Read the key file; return an empty Codebook if it is missing. Raises CannotDo if invalid."""
        try:
            content = path.read_bytes()
        except FileNotFoundError:
            return cls.empty(path)
        try:
            decoded = msgspec.json.decode(content, type=_CodebookFile)
        except msgspec.DecodeError as error:
            raise CannotDo(f"{path} is not a file of pseudonyms: {error}") from error
        if (decoded.format, decoded.version) != (FORMAT, 1):
            raise CannotDo(f"{path} is not a file of pseudonyms: its format is {decoded.format!r}")
        return cls(path, decoded.codes)

    def save(self, codes: Mapping[str, str]) -> None:
        """Save these pseudonyms; only the owner can read the file."""
        if self.path is None:
            return
        content = _CodebookFile(codes=dict(sorted(codes.items())), format=FORMAT, version=1)
        with write_atomically(self.path, PSEUDONYMS) as part:
            part.write_bytes(msgspec.json.format(msgspec.json.encode(content), indent=1))
