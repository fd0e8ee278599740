"""Reads the load in a folder or file, which is a trace or a saved cluster."""

import re
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from ganger.plan.load import CannotPlan, Load, load_of_trace
from ganger.simulate.traces import read_trace
from ganger.store.files.compression import is_exported_log, open_archive, reject_backup
lazy from ganger.interpreting.workloads.jobs.job_kind import JobKind
lazy from ganger.plan.saved_load import read_load_from_dump

_MANIFEST_START: Final = re.compile(rb"\A[\s\[]*\{|^(?:- )?(?:apiVersion|kind|items):", re.MULTILINE)
"""The beginning of JSON, or a line of a manifest in YAML."""
_SNIFF_BYTES: Final = 1 << 14


def read_load_from_file(
    path: Path, declarations: Sequence[JobKind] = ()
) -> tuple[Load | None, tuple[str, ...]]:
    """Read the nodes and jobs to simulate from a trace or cluster dump, with notes on skipped input.

    The load is None if the file is a log, whose jobs `read_load_from_store` reads.
    """
    reject_backup(path, path)
    if is_exported_log(path):
        return None, ()
    if path.is_file():  # a pipe can be read only once
        with open_archive(path, "r") as file:
            has_objects = _MANIFEST_START.search(file.read(_SNIFF_BYTES))
        if has_objects:
            return read_load_from_dump(path, declarations), ()
    trace = read_trace(path)
    if not trace.jobs:
        raise CannotPlan("; ".join((f"{path} has no jobs", *trace.notes)))
    return load_of_trace(trace), trace.notes
