"""The four folders at the top of the repository have one name each, below `ganger`."""

import subprocess
import sys

import pytest

import ganger
from support.paths import REPO

LINKED = sorted(path.name for path in (REPO / "ganger").iterdir() if path.is_symlink())


@pytest.mark.parametrize("folder", LINKED)
def test_the_short_name_of_a_folder_fails_with_the_right_name(folder):
    done = subprocess.run(
        [sys.executable, "-c", f"import {folder}"], cwd=REPO, capture_output=True, text=True, check=False
    )

    assert done.stderr.splitlines()[-1] == f"ImportError: import ganger.{folder}, not {folder}"


def test_the_domain_has_the_names_of_the_state_machine():
    from ganger.domain import State, apply, decide, fold
    from ganger.domain.events import PodAdded

    assert (State, apply, decide, fold) == (ganger.State, ganger.apply, ganger.decide, ganger.fold)
    events = ganger.read_events(REPO / "examples/incidents/too-few-gpus.jsonl")
    assert any(isinstance(event.payload, PodAdded) for event in events)
