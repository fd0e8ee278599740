"""The oldest release for each schema, event version, recorded kind and format of a log's beginning.

The transaction that first writes such a feature adds it to the store's table `requirements`, with its
release. A program may use a store unless a row names a later release than its own (decision 68).

A new entry names the next release, except for a migration that earlier releases can ignore.
"""

import re
from typing import Final, NamedTuple, Self

from ganger.domain.scheduler_version import VERSION


class Release(NamedTuple):
    major: int
    minor: int
    patch: int

    @classmethod
    def parse(cls, version: str) -> Self:
        """Return the release of a version such as `0.6.0` or `0.6.0rc1`. Raises ValueError."""
        numbers = re.match(r"(\d+)\.(\d+)\.(\d+)", version)
        if numbers is None:
            raise ValueError(f"{version!r} is not a release such as 0.6.0")
        return cls(*map(int, numbers.groups()))

    def __str__(self) -> str:
        return f"{self.major}.{self.minor}.{self.patch}"


BASELINE: Final = Release(0, 5, 0)
"""The last release that checks no requirements. The tables below list what was added after it."""

FIRST_SCHEMA: Final = "0013"
"""The migration that adds the table `requirements`."""

SCHEMA_RELEASES: Final[dict[str, Release]] = {
    "0013": Release(0, 6, 0),
    "0014": Release(0, 6, 0),
    "0015": Release(0, 10, 0),  # the prune of an earlier release would leave the periods of pruned jobs
}
"""For each migration, the oldest release that still reads, writes, prunes and backs up the store correctly.

After a new index or cache, or a column that may stay empty, that is the release of the migration before."""

EVENT_RELEASES: Final[dict[tuple[str, int], Release]] = {
    ("SchedulerConfigured", 7): Release(0, 9, 0),
    ("PodGroupUpdated", 2): Release(0, 10, 0),
}
"""For each type and version of an event, the first release that has it."""

KIND_RELEASES: Final[dict[str, Release]] = {
    "MutatingAdmissionPolicy": Release(0, 7, 0),
    "MutatingAdmissionPolicyBinding": Release(0, 7, 0),
    "ValidatingAdmissionPolicy": Release(0, 7, 0),
    "ValidatingAdmissionPolicyBinding": Release(0, 7, 0),
}
"""For each recorded kind that is no job, the first release that knows it.

An earlier release would take such an object for a job without Pods, and report it as stuck."""

BEGINNING_RELEASES: Final[dict[int, Release]] = {22: Release(0, 9, 0), 23: Release(0, 10, 0)}
"""For each format of the State at a log's beginning, the first release that has it."""

THIS_RELEASE: Final = max(
    Release.parse(VERSION),
    *SCHEMA_RELEASES.values(),
    *EVENT_RELEASES.values(),
    *KIND_RELEASES.values(),
    *BEGINNING_RELEASES.values(),
)
"""Between two releases, the code still has the last version, but may have features of the next release."""


class Requirement(NamedTuple):
    """A feature of a store or backup, in words, and the oldest release that can handle it."""

    release: Release
    feature: str

    @property
    def row(self) -> tuple[str, int, int, int]:
        """The values of its row in the table `requirements`."""
        return (self.feature, *self.release)

    def describe(self) -> str:
        """Complete a sentence whose subject is a store or a backup."""
        return f"needs ganger {self.release} or newer, because it has {self.feature}"


def schema_feature(revision: str) -> str:
    return f"schema {revision}"


def is_schema(requirement: Requirement) -> bool:
    return requirement.feature.startswith(schema_feature(""))


def event_feature(kind: str, version: int) -> str:
    return f"version {version} of the event {kind}"


def kind_feature(kind: str) -> str:
    return f"objects of the kind {kind}"


def beginning_feature(state_format: int) -> str:
    return f"a log that begins with a state of format {state_format}"
