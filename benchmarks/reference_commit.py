"""The source of a fixed earlier commit, as the reference of benchmarks. It needs git and the history."""

import compileall
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

COMMIT: Final = "85183abc"
TODAY: Final = Path(__file__).resolve().parents[1]
"""The folder from which today's `ganger` is imported."""


@contextmanager
def reference_source() -> Iterator[Path]:
    """A folder from which the `ganger` of COMMIT can be imported. It is deleted afterwards."""
    archive = subprocess.run(["git", "archive", COMMIT], cwd=TODAY, stdout=subprocess.PIPE, check=True)
    with TemporaryDirectory() as folder:
        subprocess.run(["tar", "--extract", "--directory", folder], input=archive.stdout, check=True)
        for link in Path(folder, "ganger").glob("*/"):
            compileall.compile_dir(link.resolve(), quiet=1)
        yield Path(folder)


def importing_from(source: Path, code: str) -> str:
    """`code` for `python -c`, which imports `ganger` from the folder `source`."""
    return f"import sys; sys.path.insert(0, {str(source)!r}); {code}"
