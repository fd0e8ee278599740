"""`ganger record` as a process of its own."""

import signal
from pathlib import Path

from support.api_servers.scripted_api_server import write_kubeconfig
from support.commands.forking import Forked
from support.commands.serving import GANGER, TIMEOUT_S
from support.stores.waiting import wait_for


class RecordProcess:
    """Records the API server at `url` into the store at `location`. It can be started again and again."""

    def __init__(self, url: str, location: str, folder: Path, command: str = "record") -> None:
        kubeconfig = write_kubeconfig(folder, url)
        self._command = [str(GANGER), "--store", location, command, "--kubeconfig", str(kubeconfig)]
        self._notes = folder / "notes"

    def start(self, *options: str) -> None:
        """Return when it records."""
        with self._notes.open("wb") as notes:
            self._process = Forked([*self._command, *options], stderr=notes)
        self.wait_for_note("recording the API server")

    def wait_for_note(self, text: str) -> None:
        """Return when it has printed `text`."""
        wait_for(lambda: text in self.notes() or not self.is_running())
        assert text in self.notes(), self.notes()

    def notes(self) -> str:
        """Its standard error since the last start."""
        return self._notes.read_text()

    def is_running(self) -> bool:
        return self._process.poll() is None

    def stop(self, number: int = signal.SIGTERM) -> int:
        """Send a signal; the exit code."""
        self._process.send_signal(number)
        return self._process.wait(TIMEOUT_S)

    def close(self) -> None:
        """`kill -9`."""
        self.stop(signal.SIGKILL)
