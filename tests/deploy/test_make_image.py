"""`make image` chooses a builder, and passes it the tag and the base. Scripts stand in for the builders."""

import shutil
import subprocess
from pathlib import Path

import pytest

from ganger.domain.scheduler_version import VERSION
from support.paths import REPO

BUILD = "build --file deploy/Containerfile --tag"


def _make_image(folder: Path, *options: str, **failing: str) -> subprocess.CompletedProcess[str]:
    """Only the builders named in `failing` exist. Each prints its call, and fails at the given command."""
    (folder / "sed").symlink_to(shutil.which("sed"))
    for name, command in failing.items():
        (folder / name).write_text(f'#!/bin/sh\necho {name} "$@"\ntest "$1" != "{command}"\n')
        (folder / name).chmod(0o755)
    words = [shutil.which("make"), "image", *options]
    environment = {"PATH": str(folder), "BASE": "not-meant", "TAG": "not-meant"}
    return subprocess.run(words, cwd=REPO, env=environment, capture_output=True, text=True, check=False)


def test_first_builder_that_works_builds_the_current_version(tmp_path: Path) -> None:
    run = _make_image(tmp_path, buildah="info", podman="", docker="")
    assert (run.returncode, run.stdout) == (0, f"podman {BUILD} ganger:{VERSION} .\n")


@pytest.mark.parametrize(
    ("builder", "saving"),
    [("buildah", "push a/b:1 docker-archive:b.tar:a/b:1"), ("docker", "save --output b.tar a/b:1")],
)
def test_tag_base_and_archive_reach_the_builder(builder: str, saving: str, tmp_path: Path) -> None:
    run = _make_image(tmp_path, "TAG=a/b:1", "BASE=own", "ARCHIVE=b.tar", **{builder: ""})
    assert run.returncode == 0
    assert run.stdout == f"{builder} {BUILD} a/b:1 --build-arg=BASE=own .\n{builder} {saving}\n"


def test_failed_build_saves_no_older_image(tmp_path: Path) -> None:
    run = _make_image(tmp_path, "ARCHIVE=b.tar", buildah="build", docker="")
    assert (run.returncode, run.stdout) == (2, f"buildah {BUILD} ganger:{VERSION} .\n")


def test_docker_without_an_engine_is_no_builder(tmp_path: Path) -> None:
    run = _make_image(tmp_path, docker="info")
    assert (run.returncode, run.stdout) == (2, "")
    assert 'make image needs one of "buildah podman docker"' in run.stderr
