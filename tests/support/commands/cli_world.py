"""The command line run in this process, and a store to run it on."""

import io
import re
import sys
from collections.abc import Callable
from itertools import count
from pathlib import Path
from typing import NamedTuple

import pytest

from ganger.cli.main import run
from ganger.domain.kube.times import SECOND
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from ganger.worker.cycle_worker import Worker
from support.objects.build import VIRTUAL_START_US, Manifest, group, node, pod
from support.stores.empty_store import open_new_store

SETTINGS = (
    "GANGER_STORE",
    "GANGER_CLUSTER",
    "GANGER_TOKEN",
    "GANGER_TOKEN_WITHOUT_TLS",
    "GANGER_CA_FILE",
    "GANGER_AUTOSCALER_NAMESPACE",
    "GANGER_TRACEBACK",
    "NO_COLOR",
)


class Result(NamedTuple):
    """The exit code and the output of a command."""

    code: int
    out: str
    err: str

    @property
    def unwrapped(self) -> str:
        """Return `out` with each sentence on one line, if its further lines begin with four spaces."""
        return re.sub(r"\n {4,}", " ", self.out)


class Ganger:
    """Runs command lines. A bug in one is raised, not printed."""

    def __init__(self, capture: pytest.CaptureFixture[str], patch: pytest.MonkeyPatch) -> None:
        self._capture = capture
        self._patch = patch

    def __call__(self, *words: str, stdin: str = "") -> Result:
        """Run the command line of `words`, with `stdin` as standard input."""
        self._patch.setenv("GANGER_TRACEBACK", "1")
        self._patch.setattr(sys, "stdin", io.TextIOWrapper(io.BytesIO(stdin.encode())))
        self._capture.readouterr()
        code = run(words)
        return Result(code, *self._capture.readouterr())

    def out(self, *words: str, stdin: str = "") -> str:
        """Return the output of a command that succeeds with an empty stderr."""
        result = self(*words, stdin=stdin)
        assert (result.code, result.err) == (0, "")
        return result.out

    def error(self, *words: str, stdin: str = "") -> str:
        """Return the one error line of a command that fails."""
        result = self(*words, stdin=stdin)
        assert (result.code, result.out, result.err.count("\n")) == (2, "", 1)
        return result.err.removesuffix("\n")


class MemoryCluster:
    """The cluster `default` in `ganger.db` of a folder, written under virtual time."""

    def __init__(self, folder: Path) -> None:
        uids = count(1)
        self.store = open_new_store(folder / "ganger.db")
        self.clock = VirtualClock(VIRTUAL_START_US)
        self.cluster = Cluster.open(
            self.store, "default", clock=self.clock, new_uid=lambda: f"uid-{next(uids)}"
        )
        self._worker = Worker(self.cluster)

    def apply(self, *manifests: Manifest) -> MemoryCluster:
        """Append `manifests` as one batch."""
        self.cluster.apply(manifests)
        return self

    def wait(self, seconds: int) -> MemoryCluster:
        """Let time pass, doing what falls due."""
        self._worker.advance(self.clock, self.clock.now() + seconds * SECOND)
        return self

    @property
    def position(self) -> str:
        """The newest position, as `--at` takes it."""
        return str(self.cluster.state.position)


def sample_cluster(folder: Path) -> MemoryCluster:
    """A gang that runs, one that is too big, one that is not complete, and single Pods."""
    memory_cluster = MemoryCluster(folder)
    spare = {"key": "spare", "effect": "NoSchedule"}
    memory_cluster.apply(
        node("n1", gpu=8, labels={"zone": "a"}),
        node("n2", gpu=8, unschedulable=True, taints=[spare]),
        group("trainer", 2),
        pod("trainer-0", cpu=1500, memory="4Gi", gpu=2, group="trainer"),
        pod("trainer-1", cpu=1500, memory="4Gi", gpu=2, group="trainer"),
    )
    memory_cluster.wait(60)
    memory_cluster.apply(
        group("big", 2),
        pod("big-0", gpu=4, group="big"),
        pod("big-1", gpu=4, group="big"),
        group("few", 3),
        pod("few-0", group="few"),
        pod("held", gates=["example.com/quota"]),
        pod("other", cpu="100m", namespace="team-a"),
    )
    return memory_cluster.wait(30)


Golden = Callable[[str, str], None]
