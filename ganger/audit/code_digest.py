"""Tells whether a stored result comes from the code that runs now, so that nobody has to raise a version.

Declared kinds of job need no part in the digest, since they are in the log.
"""

import sys
from functools import cache
from hashlib import sha256
from importlib.util import find_spec
from pathlib import Path
from typing import Final

from ganger.worker.load_plugins import modules_of_plugins

_SOURCE_SUFFIXES: Final = (".py", ".json", ".so", ".pyd")


def code_digest() -> bytes:
    """Return a digest of ganger's source, and of the packages that have its plugins."""
    digest = sha256(_digest_of_package("ganger"))
    for name, module in sorted(modules_of_plugins().items()):
        digest.update(name.encode() + _digest_of_package(module.partition(".")[0]))
    return digest.digest()


@cache
def _digest_of_package(name: str) -> bytes:
    digest = sha256()
    for file in _source_files(name):
        digest.update(sha256(file.read_bytes()).digest())
    return digest.digest()


def _source_files(package: str) -> list[Path]:
    """Return the files of a package or a single module, without importing it."""
    spec = sys.modules[package].__spec__ if package in sys.modules else find_spec(package)
    if spec is None:
        return []
    if spec.submodule_search_locations is None:
        return [Path(spec.origin)] if spec.origin and spec.has_location else []
    files = []
    for root in spec.submodule_search_locations:
        for folder, below, names in Path(root).walk(follow_symlinks=True):
            below[:] = [each for each in below if each != "__pycache__"]
            files += [folder / each for each in names if each.endswith(_SOURCE_SUFFIXES)]
    return sorted(files, key=str)
