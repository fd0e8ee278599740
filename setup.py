"""Which folders are the package `ganger`. All else about the build is in pyproject.toml.

The build reads the real folders, because a clone can lack the links in `ganger/` (decision 44).
"""

import shutil
from pathlib import Path

from setuptools import find_namespace_packages, setup
from setuptools.command.build_py import build_py

PACKAGE = "ganger"
NOT_INSTALLED = ("examples",)

found = sorted(path.parent.name for path in Path().glob("*/__init__.py"))
folders = {
    name if name == PACKAGE else f"{PACKAGE}.{name}": name for name in found if name not in NOT_INSTALLED
}
links = [f"{name}{below}" for name in found if name != PACKAGE for below in ("", ".*")]
subpackages = [
    f"{package}.{name}"
    for package, folder in folders.items()
    for name in find_namespace_packages(folder, exclude=links if package == PACKAGE else ())
]


class CleanBuild(build_py):
    """Removes what an earlier build in this clone has left: an old package would hide a new module."""

    def run(self) -> None:
        if (earlier := Path(self.build_lib, PACKAGE)).is_dir():
            shutil.rmtree(earlier)
        super().run()


setup(packages=[*folders, *subpackages], package_dir=folders, cmdclass={"build_py": CleanBuild})
