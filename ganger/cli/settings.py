"""The global options."""

from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING

import click

from ganger.sources.api_server.overrides import NO_OVERRIDES, Overrides

if TYPE_CHECKING:
    from ganger.domain.workloads.jobs.job_kind import JobKind

DEFAULT_STORE = "ganger.db"
DEFAULT_CLUSTER = "default"
DEFAULT_NAMESPACE = "default"


@dataclass(frozen=True)
class ObservedCluster:
    """A cluster that is read where it is: in `files`, or at the API server of a kubeconfig's context."""

    files: tuple[Path, ...] = ()
    context: str | None = None
    kubeconfig: Path | None = None
    overrides: Overrides = NO_OVERRIDES
    namespace: str | None = None
    """What `-n` says. Objects in `files` that name none are in it. If a user may not list all, it is read."""
    kind: str = ""
    """The kind in the question. It is read, whichever it is."""


@dataclass(frozen=True)
class Settings:
    """A store (SQLAlchemy URL or path of an SQLite file), and a cluster in it.

    With `observed` the command reads a cluster that another scheduler runs instead.
    """

    store: str
    cluster: str
    observed: ObservedCluster | None = None
    declarations: "tuple[JobKind, ...] | None" = None
    """The kinds of job that `--kinds` declares; None if it is not given."""

    @property
    def overrides(self) -> Overrides:
        """What the flags of `kubectl ganger` put in place of the kubeconfig's entries."""
        return NO_OVERRIDES if self.observed is None else self.observed.overrides


pass_settings = click.make_pass_decorator(Settings)
