"""Asks a question as if nothing had been kept."""

from contextlib import contextmanager
from unittest.mock import patch

from ganger.audit.kept_results import KeptResults


@contextmanager
def without_kept_results():
    with (
        patch.object(KeptResults, "recall_all", side_effect=lambda *_: {}),
        patch.object(KeptResults, "keep"),
    ):
        yield
