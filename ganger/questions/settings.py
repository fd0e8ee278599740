"""The global options."""

import os
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from ganger.sources.api_server.overrides import NO_OVERRIDES, Overrides
lazy from ganger.interpreting.workloads.jobs.job_kind import JobKind

DEFAULT_STORE = "ganger.db"
DEFAULT_CLUSTER = "default"
DEFAULT_NAMESPACE = "default"
STDIO_PATH = Path("-")
"""The file name that means standard input or output."""
_SQLITE_HEADER = b"SQLite format 3\0"


@dataclass(frozen=True)
class ObservedCluster:
    """A cluster to read without a store: from `files`, or from the API server of a kubeconfig context."""

    files: tuple[Path, ...] = ()
    context: str | None = None
    kubeconfig: Path | None = None
    overrides: Overrides = NO_OVERRIDES
    namespace: str | None = None
    """The value of `-n`: the default for objects in `files`, and what is read if listing all is denied."""
    kind: str = ""
    """The kind that the question names. It is read in addition to the usual kinds."""


@dataclass(frozen=True)
class Settings:
    """The global options: a store (SQLAlchemy URL or SQLite path) and the name of a cluster in it.

    If `observed` is set, the command reads saved files or a live cluster instead of the store.
    """

    store: str
    cluster: str
    observed: ObservedCluster | None = None
    declarations: "tuple[JobKind, ...] | None" = None  # noqa: UP037 - or the class would load it
    """The kinds of job that `--kinds` declares; None if it is not given."""
    kind_files: tuple[str, ...] = ()
    is_store_given_as_file: bool = False
    """Whether `-f` has named the store. Such a file may be evidence, so not even a cache is written to it."""

    @property
    def file(self) -> Path | None:
        """The first file that is read instead of the store."""
        return self.observed.files[0] if self.observed and self.observed.files else None

    @property
    def reads_running_cluster(self) -> bool:
        return self.observed is not None and not self.observed.files

    @property
    def overrides(self) -> Overrides:
        """The kubeconfig entries that the flags of `kubectl ganger` override."""
        return NO_OVERRIDES if self.observed is None else self.observed.overrides


def is_store_file(files: Sequence[Path]) -> bool:
    """Return whether `files` is a single SQLite file. A pipe is not looked at: it can be read only once."""
    if len(files) != 1 or not (os.access(files[0], os.R_OK) and files[0].is_file()):
        return False
    with files[0].open("rb") as file:
        return file.read(len(_SQLITE_HEADER)) == _SQLITE_HEADER
