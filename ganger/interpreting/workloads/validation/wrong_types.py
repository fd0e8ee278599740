"""Turns the values of a wrong type in a manifest into field errors."""

from functools import reduce
from operator import getitem
from typing import Any

from ganger.interpreting.admission import faults
from ganger.interpreting.admission.api_types.go_types import WrongTypes, to_plain_json
from ganger.interpreting.admission.claims.checks import Faults
from ganger.interpreting.workloads.jobs.manifests import format_path


def wrong_type_faults(section: Any, wrong: WrongTypes, path: str = "") -> Faults:
    """Yield an error for each value that could not be decoded in `section`, which is at `path`."""
    above = (path,) if path else ()
    for fault in wrong.faults:
        value = to_plain_json(reduce(getitem, fault.path, section))
        shown = "{...}" if isinstance(value, dict) else "[...]" if isinstance(value, list) else value
        yield faults.invalid(format_path((*above, *fault.path)), shown, fault.rule)
