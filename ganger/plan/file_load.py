"""The load in a folder or file. Its content tells a trace from a saved cluster."""

import re
from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Final

from ganger.plan.load import Load, load_of_trace
from ganger.simulate.traces import read_trace
from ganger.store.files.compression import open_archive

if TYPE_CHECKING:
    from ganger.domain.workloads.jobs.job_kind import JobKind

_OBJECTS: Final = re.compile(rb"\A[\s\[]*\{|^(?:- )?(?:apiVersion|kind|items):", re.MULTILINE)
"""The beginning of JSON, or a line of a manifest in YAML."""
_TELLING_BYTES: Final = 1 << 14


def load_of_file(path: Path, declarations: "Sequence[JobKind]" = ()) -> tuple[Load, tuple[str, ...]]:
    """With notes on what was not used."""
    if path.is_file():  # a pipe can be read only once
        with open_archive(path, "r") as file:
            has_objects = _OBJECTS.search(file.read(_TELLING_BYTES))
        if has_objects:
            from ganger.plan.saved_load import load_of_saved  # slow to import

            return load_of_saved(path, declarations), ()
    trace = read_trace(path)
    return load_of_trace(trace), trace.notes
