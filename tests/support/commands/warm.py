"""`warm.py SOCKET`: imports ganger once, and forks for each `stand_in.py`. It ends with its input."""

import atexit
import gc
import marshal
import os
import runpy
import select
import signal
import socket
import sys
import threading
from contextlib import suppress
from importlib import import_module
from pathlib import Path
from pkgutil import iter_modules, walk_packages

_IMPORTED_LATER = (
    "alembic.command",
    "alembic.config",
    "anyio._backends._asyncio",
    "numpy.ma",
    "psycopg",
    "rich.console",
    "sqlalchemy.dialects.postgresql",
    "sqlalchemy.dialects.sqlite",
    "uvicorn",
    "uvloop",
)


def import_ganger() -> None:
    gc.disable()
    os.environ["OPENBLAS_NUM_THREADS"] = "1"  # a fork has no other thread
    import ganger
    from ganger.api.pages.templating import _environment as templates
    from ganger.api.routers import kube_events, objects

    for folder in (each.name for each in iter_modules(ganger.__path__)):
        if folder not in ("migrations", "testing"):
            for module in walk_packages([f"{ganger.__path__[0]}/{folder}"], f"ganger.{folder}."):
                import_module(module.name)
    for name in _IMPORTED_LATER:
        import_module(name)
    objects.object_routers()
    kube_events.event_routers()
    for name in templates.list_templates():
        templates.get_template(name)
    gc.freeze()
    gc.enable()


def fork_per_connection(listener: socket.socket) -> socket.socket:
    """Returns in each fork, with the connection of its stand-in."""
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)
    while sys.stdin not in select.select([listener, sys.stdin], [], [])[0]:
        connection, _ = listener.accept()
        if os.fork() == 0:
            signal.signal(signal.SIGCHLD, signal.SIG_DFL)
            signal.signal(signal.SIGHUP, signal.SIG_DFL)  # also if the tests run under nohup
            return connection
        connection.close()
    os._exit(0)


def fork_and_report(connection: socket.socket) -> None:
    """Returns in a fork. Its parent tells its id and its exit code, and kills it if the stand-in ends."""
    if (pid := os.fork()) == 0:
        return

    def kill_on_disconnect() -> None:
        with suppress(ConnectionError):
            connection.recv(1)
        with suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)

    os.closerange(0, 3)
    try:
        connection.sendall(b"%d\n" % pid)
        threading.Thread(target=kill_on_disconnect).start()
        connection.sendall(b"%d\n" % os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]))
    finally:
        os._exit(0)


def adopt_stand_in(connection: socket.socket) -> list[str]:
    """Take the streams, folder and variables of the stand-in; its words."""
    for number, stream in enumerate(socket.recv_fds(connection, 1, 3)[1]):
        os.dup2(stream, number)
        os.close(stream)
    with connection.makefile("rb") as request:
        words, folder, variables = marshal.load(request)
    os.chdir(folder)
    os.environ.clear()
    os.environ.update(variables)
    sys.stdin = os.fdopen(0, closefd=False)
    sys.stdout = os.fdopen(1, "w", closefd=False)
    sys.stderr = os.fdopen(2, "w", buffering=1, errors="backslashreplace", closefd=False)
    return words


def run_python(words: list[str]) -> None:
    """As `python -c CODE ...`, `python -m MODULE ...` or `python FILE ...`."""
    sys.path[:0] = filter(None, os.environ.get("PYTHONPATH", "").split(os.pathsep))
    if words[0] == "-c":
        sys.argv = ["-c", *words[2:]]
        exec(words[1], {"__name__": "__main__"})
    elif words[0] == "-m":
        sys.argv = words[1:]
        sys.path.insert(0, str(Path.cwd()))
        runpy.run_module(words[1], run_name="__main__", alter_sys=True)
    else:
        sys.argv = words
        sys.path.insert(0, str(Path(words[0]).parent))
        runpy.run_path(words[0], run_name="__main__")


def exit_without_teardown(codes: list[object]) -> None:
    """End without taking the modules apart, which costs more than most commands. Python reports all else."""
    if codes and isinstance(code := codes[0], int):
        with suppress(OSError, ValueError):
            sys.stdout.flush()
            sys.stderr.flush()
            os._exit(code)


if __name__ == "__main__":
    codes: list[object] = []
    # The first, so it runs when all threads and other handlers have ended.
    atexit.register(exit_without_teardown, codes)
    with socket.create_server(sys.argv[1], family=socket.AF_UNIX) as listener:
        import_ganger()
        print("ready", flush=True)
        connection = fork_per_connection(listener)
    with connection:
        words = adopt_stand_in(connection)
        fork_and_report(connection)
    try:
        run_python(words)
    except SystemExit as end:
        codes.append(end.code or 0)
        raise
    codes.append(0)
