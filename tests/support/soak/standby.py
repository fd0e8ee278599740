"""A standby of PostgreSQL which falls behind, and then takes the place of the server."""

import shutil
import subprocess
from pathlib import Path

from support.stores.postgres import Postgres


class Standby:
    """Its files are in `folder`, which does not exist yet."""

    def __init__(self, server: Postgres, folder: Path) -> None:
        self._server, self._folder = server, folder
        self._data = server.folder

    def catch_up(self) -> None:
        """Copy the running server. No later commit reaches the standby."""
        programs = self._server.programs
        if self._folder.exists():
            shutil.rmtree(self._folder)
        copy = [f"{programs}/pg_basebackup", "-d", self._server.uri, "-D", self._folder, "-c", "fast", "-N"]
        subprocess.run(copy, check=True, capture_output=True)
        (self._folder / ".s.PGSQL.5432.lock").unlink()  # it names the process of the old server
        (self._folder / "standby.signal").touch()

    def take_over(self) -> None:
        """The server crashes. The standby takes its address, and is read-only until it is promoted."""
        owner = self._data.stat().st_uid
        self._server.stop()
        shutil.rmtree(self._data)
        shutil.move(self._folder, self._data)
        for path in (self._data, *self._data.rglob("*")):
            shutil.chown(path, owner)
        self._server.start()
        assert self._server.execute("SELECT pg_promote()") == [(True,)]
