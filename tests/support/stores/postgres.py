"""A real PostgreSQL server, which can be stopped and started again."""

import atexit
import itertools
import os
import shutil
import subprocess
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import psycopg
import pytest
from psycopg.conninfo import conninfo_to_dict

from support.suite.programs import NOT_INSTALLED, POSTGRESQL, find_postgres

_names = itertools.count(1)

_STOP_AND_DELETE = """
trap '' TERM
read -r _
if test -e "$2/postmaster.pid"; then "$1" stop --silent --mode=immediate --pgdata="$2"; fi
rm -rf "$2"
"""
"""Ends a server after a line of input, or when its owner is killed. No signal to the owner reaches either."""


class Postgres:
    """A running server with `settings` of its configuration, in a folder of its own."""

    def __init__(self, *, in_memory: bool = True, **settings: str) -> None:
        program = find_postgres()
        if program is None:
            raise FileNotFoundError(NOT_INSTALLED + POSTGRESQL)
        self.programs = program.parent
        self._user = "nobody" if os.geteuid() == 0 else None  # PostgreSQL does not run as root
        # The name is short: a socket's path has 107 bytes at most.
        self.folder = Path(tempfile.mkdtemp(prefix="ganger-pg-", dir=_memory_folder() if in_memory else None))
        self.uri = f"postgresql://postgres:@/postgres?host={self.folder}"  # in libpq's form
        if self._user:
            shutil.chown(self.folder, self._user)
        self._guard = subprocess.Popen(
            ["sh", "-c", _STOP_AND_DELETE, "-", self.programs / "pg_ctl", self.folder],
            cwd="/",
            stdin=subprocess.PIPE,
            start_new_session=True,
            user=self._user,
        )
        atexit.register(self.close)
        self._run("initdb", "--auth=trust", "--encoding=utf8", "--no-sync", "-U", "postgres")
        self.start()
        self.configure(**settings)

    def execute(self, statement: str) -> list[tuple[Any, ...]]:
        """Run `statement` as the administrator; its rows, if it has any."""
        writable = "-c default_transaction_read_only=off"
        with psycopg.connect(self.uri, autocommit=True, options=writable) as connection:
            cursor = connection.execute(statement)
            return cursor.fetchall() if cursor.description else []

    def configure(self, **settings: str) -> None:
        """Change settings of the running server, also for connections that are open."""
        for name, value in settings.items():
            self.execute(f"ALTER SYSTEM SET {name} = {value}")
        self.execute("SELECT pg_reload_conf()")

    @contextmanager
    def database(self, template: str = "template1") -> Iterator[str]:
        """A new database, dropped at the end: its URL as `--store` takes it."""
        name = f"ganger_{next(_names)}"
        self.execute(f"CREATE DATABASE {name} TEMPLATE {template} STRATEGY FILE_COPY")  # the quicker one
        try:
            yield self.location(name)
        finally:
            self.execute(f"DROP DATABASE {name} WITH (FORCE)")

    def location(self, database: str) -> str:
        """The URL of `database` as `--store` takes it."""
        uri = self.uri.replace("/postgres?", f"/{database}?")
        return uri.replace("postgresql://", "postgresql+psycopg://")

    def stop(self) -> None:
        """Stop at once, as after a crash: connections break, and the next start recovers from the log."""
        self._run("pg_ctl", "stop", "--mode=immediate")

    def start(self) -> None:
        """Start the server, and return once connections are accepted."""
        self._run("pg_ctl", "start", "--log=log", f"--options=-h '' -k '{self.folder}'")

    def close(self) -> None:
        """Stop the server and delete its folder."""
        atexit.unregister(self.close)
        self._guard.communicate(b"\n")
        assert self._guard.returncode == 0, f"{self.folder} could not be deleted"

    def _run(self, program: str, *arguments: str) -> None:
        command = [self.programs / program, "--pgdata", self.folder, *arguments]
        run = subprocess.run(
            command, cwd=self.folder, user=self._user, capture_output=True, text=True, check=False
        )
        if run.returncode != 0:
            log = self.folder / "log"
            raise RuntimeError(run.stderr + (log.read_text() if log.exists() else ""))


@contextmanager
def pgbouncer(postgres_url: str, *, sessions: int) -> Iterator[str]:
    """Start PgBouncer in transaction mode, and yield the location of the store behind it."""
    program = shutil.which("pgbouncer") or shutil.which("pgbouncer", path="/usr/sbin")
    if program is None:
        pytest.skip("PgBouncer, the pooler for PostgreSQL, is not installed")
    server = conninfo_to_dict(postgres_url.replace("+psycopg", ""))
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        folder.chmod(0o777)
        (folder / "ini").write_text(
            f"[databases]\na = host={server['host']} dbname={server['dbname']} user={server['user']}\n"
            f"[pgbouncer]\nunix_socket_dir = {folder}\nauth_type = any\npool_mode = transaction\n"
            f"default_pool_size = {sessions}\n"
        )
        owner = Path(server["host"]).stat().st_uid  # PgBouncer does not run as root
        location = f"host={folder} port=6432 dbname=a user=any"
        with subprocess.Popen([program, "-q", folder / "ini"], user=owner) as process:
            try:
                while not (folder / ".s.PGSQL.6432").exists():
                    assert process.poll() is None
                    time.sleep(0.01)
                yield location
            finally:
                process.kill()


def _memory_folder() -> str | None:
    """Return a folder in memory with space for a server and its databases; None if there is none."""
    memory = "/dev/shm"
    roomy = os.access(memory, os.W_OK) and shutil.disk_usage(memory).free > 2 << 30
    return memory if roomy else None
