"""Finds PostgreSQL and kubectl, without which their tests are skipped."""

import os
import re
import shutil
import subprocess
from collections.abc import Iterable
from functools import cache
from pathlib import Path

import pytest

POSTGRESQL = "PostgreSQL 15 or newer"
KUBECTL = "kubectl 1.32 or newer"
NOT_INSTALLED = "not installed: "
"""Begins the reason for skipping a test. The name of the program follows."""
NO_POD_GROUPS = "KUBEBUILDER_ASSETS names no control plane that has PodGroups"
"""The reason for skipping a test that needs a newer Kubernetes than CI can install."""


@cache
def find_postgres() -> Path | None:
    """Return the server's program. Debian does not put it on the PATH."""
    from_debian = sorted(Path("/usr/lib/postgresql").glob("*/bin/postgres"), reverse=True)
    program = _first_new_enough(POSTGRESQL, [shutil.which("postgres"), *from_debian], "--version")
    return program and program.resolve()


@cache
def find_kubectl() -> Path | None:
    """Return the kubectl of the control plane, or else the one on the PATH."""
    of_control_plane = shutil.which("kubectl", path=os.environ.get("KUBEBUILDER_ASSETS", ""))
    return _first_new_enough(KUBECTL, [of_control_plane, shutil.which("kubectl")], "version", "--client")


def require_kubectl() -> Path:
    """Return kubectl, or skip the test."""
    return find_kubectl() or pytest.skip(NOT_INSTALLED + KUBECTL)


def _first_new_enough(wanted: str, programs: Iterable[str | Path | None], *arguments: str) -> Path | None:
    for program in filter(None, programs):
        printed = subprocess.run([program, *arguments], capture_output=True, text=True, check=False).stdout
        if _version_in(printed) >= _version_in(wanted):
            return Path(program)
    return None


def _version_in(text: str) -> list[int]:
    return [int(number) for number in re.findall(r"\d+", text)[:2]]
