import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from support.commands.cli_world import SETTINGS, Ganger, MemoryCluster, sample_cluster


@pytest.fixture
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """The current folder: empty, and without settings of whoever runs the tests."""
    monkeypatch.chdir(tmp_path)
    for name in SETTINGS:
        monkeypatch.delenv(name, raising=False)
    return tmp_path


@pytest.fixture
def zone(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """The zone of this process: UTC, or the fixture's parameter."""
    with monkeypatch.context() as patch:
        patch.setenv("TZ", getattr(request, "param", "UTC"))
        time.tzset()
        yield
    time.tzset()


@pytest.fixture
def ganger(folder: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch) -> Ganger:
    """Runs command lines in `folder`."""
    return Ganger(capsys, monkeypatch)


@pytest.fixture
def memory_cluster(folder: Path) -> Iterator[MemoryCluster]:
    """A cluster in `folder` with something of everything."""
    memory_cluster = sample_cluster(folder)
    yield memory_cluster
    memory_cluster.store.close()
