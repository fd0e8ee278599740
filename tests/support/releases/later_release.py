"""A later release: a copy of the code with a further migration, event version and format of the State."""

import json
import shutil
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

from ganger.domain.events import VERSIONS
from ganger.domain.scheduler_version import VERSION
from ganger.domain.state.snapshots.codec import FORMAT
from ganger.store.releases import THIS_RELEASE, Release
from ganger.store.schema_revision import REVISION
from support.commands.cli_world import Result
from support.paths import REPO

LATER = Release(THIS_RELEASE.major, THIS_RELEASE.minor + 10, 0)
LATER_REVISION = f"{int(REVISION) + 1:04}"
NODE_ADDED = VERSIONS["NodeAdded"] + 1

_MIGRATION = f"""
from alembic import op
revision, down_revision = {LATER_REVISION!r}, {REVISION!r}
def upgrade():
    op.execute(%r)
"""

_RUN_COMMANDS = """
import contextlib, io, json, sys
from ganger.cli.main import run
for line in sys.stdin:
    with contextlib.redirect_stdout(io.StringIO()) as out, contextlib.redirect_stderr(io.StringIO()) as err:
        code = run(json.loads(line))
    print(json.dumps([code, out.getvalue(), err.getvalue()]), flush=True)
"""


def write_later_release(folder: Path, *, migration: str, schema_needs: Release) -> None:
    """Make the changes that CONTRIBUTING.md asks for, in a copy of the package in `folder`."""
    package = shutil.copytree(REPO / "ganger", folder / "ganger")
    (package / f"migrations/versions/{LATER_REVISION}_later.py").write_text(_MIGRATION % migration)
    releases = (
        f"SCHEMA_RELEASES[{LATER_REVISION!r}] = {schema_needs!r}\n"
        f"EVENT_RELEASES['NodeAdded', {NODE_ADDED}] = BEGINNING_RELEASES[{FORMAT + 1}] = {LATER!r}\n"
    )
    upcaster = f"('NodeAdded', {NODE_ADDED - 1}): _upcast_unchanged,"
    for file, old, new in (
        ("domain/scheduler_version.py", f'VERSION = "{VERSION}"', f'VERSION = "{LATER}"'),
        ("domain/events/__init__.py", "class Event(", f"VERSIONS['NodeAdded'] = {NODE_ADDED}\nclass Event("),
        ("domain/events/upcasters.py", "Upcaster] = {", "Upcaster] = {" + upcaster),
        ("domain/state/snapshots/codec.py", f"FORMAT = {FORMAT}", f"FORMAT = {FORMAT + 1}"),
        ("domain/state/snapshots/codec.py", "return _PLAIN_FORMAT", "return FORMAT"),
        ("domain/state/snapshots/codec.py", ", FORMAT)", f", {FORMAT}, FORMAT)"),
        ("store/schema_revision.py", f'"{REVISION}"', f'"{LATER_REVISION}"'),
        ("store/releases.py", "THIS_RELEASE: ", releases + "THIS_RELEASE: "),
    ):
        source = (package / file).read_text()
        assert source.count(old) == 1, (file, old)
        (package / file).write_text(source.replace(old, new))


@contextmanager
def commands_of(folder: Path) -> Iterator[Callable[..., Result]]:
    """Yield a function that runs a command of the copy in `folder`, which must exit with `code`."""
    command = [sys.executable, "-c", _RUN_COMMANDS]
    with subprocess.Popen(
        command, cwd=folder, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
    ) as process:

        def run(store: object, *words: object, code: int = 0) -> Result:
            assert process.stdout is not None
            print(json.dumps(["--store", store, *words], default=str), file=process.stdin, flush=True)
            result = Result(*json.loads(process.stdout.readline()))
            assert result.code == code, result
            return result

        yield run
