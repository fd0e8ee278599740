"""The file of `--redact-key`, with which several exports get the same pseudonyms."""

from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

import msgspec

from ganger.cli.errors import CannotDo
from ganger.cli.whole_files import whole_or_not_at_all

FORMAT = "ganger-pseudonyms"


class _File(msgspec.Struct, frozen=True, kw_only=True):
    codes: dict[str, str]
    format: str
    version: int


@dataclass(frozen=True)
class Codebook:
    """The pseudonym for each part of a name; saved at `path`, unless that is None."""

    path: Path | None
    codes: Mapping[str, str]

    @classmethod
    def new(cls, path: Path | None) -> "Codebook":
        """One without pseudonyms."""
        return cls(path, {})

    @classmethod
    def read(cls, path: Path) -> "Codebook":
        """The one at `path`, or a new one if there is no file. Raises CannotDo for another kind of file."""
        try:
            content = path.read_bytes()
        except FileNotFoundError:
            return cls.new(path)
        try:
            found = msgspec.json.decode(content, type=_File)
        except msgspec.DecodeError as error:
            raise CannotDo(f"{path} is not a file of pseudonyms: {error}") from error
        if (found.format, found.version) != (FORMAT, 1):
            raise CannotDo(f"{path} is not a file of pseudonyms: its format is {found.format!r}")
        return cls(path, found.codes)

    def keep(self, codes: Mapping[str, str]) -> None:
        """Save these pseudonyms; only the owner can read the file."""
        if self.path is None:
            return
        content = _File(codes=dict(sorted(codes.items())), format=FORMAT, version=1)
        with whole_or_not_at_all(self.path, private=True) as part:
            part.write_bytes(msgspec.json.format(msgspec.json.encode(content), indent=1))
