"""`ganger ui` in a process of its own."""

import signal
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import httpx2

from support.commands.forking import Forked
from support.commands.serving import GANGER, TIMEOUT_S


@contextmanager
def running_ui(folder: Path, *words: str, browser: str = "") -> Iterator[Forked]:
    """Run `ganger ui` in an empty folder, which is also its TMPDIR. Assert that the folder stays empty."""
    (own := folder / "own").mkdir()
    environment = {"PATH": str(own), "TMPDIR": str(own), "BROWSER": browser}
    pipes = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.PIPE)
    with Forked([GANGER, "ui", *words], cwd=own, env=environment, text=True, **pipes) as process:
        try:
            yield process
        finally:
            process.kill()
    assert list(own.iterdir()) == []


def client_of(process: Forked) -> httpx2.Client:
    url = process.stdout.readline()
    assert url.startswith("http://127.0.0.1:"), process.stderr.read()
    return httpx2.Client(base_url=url.removesuffix("/ui\n"), trust_env=False, timeout=TIMEOUT_S)


def stop(process: Forked, number: int = signal.SIGTERM) -> int:
    process.send_signal(number)
    return process.wait(TIMEOUT_S)
