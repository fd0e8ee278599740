"""Looks up the recorded kinds and their traits, by their names in the log: `StorageClass`, `Job.batch`."""

from collections.abc import Mapping
from functools import cache
from typing import Final

from msgspec.structs import replace

from ganger.domain.kube.kinds import KINDS, Kind
from ganger.domain.kube.traits import DEFAULT_TRAITS, OF_JOB, Traits
lazy from ganger.interpreting.workloads.jobs.registry import READER_OF
lazy from ganger.interpreting.workloads.registry import READ_KINDS

_STORED_KINDS: Final = {kind.name: kind for kind in KINDS}


def traits_of(name: str) -> Traits:
    """Return the traits of a kind; the default for an unknown kind and for the scheduler's configuration."""
    kind = _STORED_KINDS.get(name) or recorded_kinds().get(name)
    return DEFAULT_TRAITS if kind is None else kind.traits


@cache
def candidate_kinds() -> Mapping[str, Kind]:
    """Return the kinds that belong to no job. Their changes are the candidates for blame."""
    return {name: kind for name, kind in recorded_kinds().items() if not kind.traits.belongs_to_job}


@cache
def recorded_kinds() -> Mapping[str, Kind]:
    """Return the built-in kinds. A kind with a job's reader need not declare that it belongs to a job."""
    only_read = {each.name: each.kind for each in READ_KINDS}
    jobs = {name: replace(only_read[name], traits=OF_JOB) for name in READER_OF}
    return _STORED_KINDS | only_read | jobs
