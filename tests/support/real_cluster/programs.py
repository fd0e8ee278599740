"""kubectl and `ganger record` as the administrator of a real cluster."""

import shlex
import subprocess
from contextlib import contextmanager
from pathlib import Path

from support.api_servers.real_api_server import ASSETS, TIMEOUT_S, wait_until
from support.commands.forking import Forked
from support.commands.serving import GANGER


def run_kubectl(real, command):
    """Run a command line, and return its output."""
    program, *words = shlex.split(command)
    assert program == "kubectl"
    options = ["--kubeconfig", real.folder / "admin.kubeconfig", "--cache-dir", real.folder / "cache"]
    return subprocess.check_output([Path(ASSETS, program), *options, *words], text=True, timeout=TIMEOUT_S)


@contextmanager
def recording(real, store, token="admin"):
    """Record the cluster into `store` meanwhile."""
    as_admin = (real.folder / "admin.kubeconfig").read_text()
    config = real.folder / "recorder.kubeconfig"
    config.write_text(as_admin.replace('"token": "admin"', f'"token": "{token}"'))
    with (real.folder / "ganger-record.log").open("wb") as notes:
        recorder = Forked(
            [str(GANGER), "--store", store, "record", "--kubeconfig", str(config)], stderr=notes
        )
    try:
        wait_until(lambda: "recording the API server" in real.notes(), "the recorder runs")
        yield
    finally:
        recorder.kill()
        recorder.wait(TIMEOUT_S)
