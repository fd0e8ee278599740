"""pip installs the whole package, from any clone, and it works beside other code."""

import os
import re
import shutil
import subprocess
import sys
import sysconfig
import zipfile
from collections.abc import Iterator
from importlib.util import cache_from_source
from pathlib import Path

import pytest

from support.commands.walkthrough import python_blocks
from support.paths import REPO
from support.suite.rounds import rounds

pytestmark = pytest.mark.slow

FOLDERS = ["api", "domain", "migrations", "store"]
"""What `ganger/` has a link to."""
INSIDE = sorted(path.parent.name for path in REPO.glob("ganger/*/__init__.py"))
EXAMPLES = [*python_blocks(REPO / "docs/testing.md"), *python_blocks(REPO / "docs/reference/testing.md")]
OFFLINE = ["--quiet", "--no-deps", "--no-build-isolation", "--no-index"]
GIT = {
    "PATH": os.environ["PATH"],
    "GIT_CONFIG_COUNT": "1",
    "GIT_CONFIG_KEY_0": "core.symlinks",
    "GIT_CONFIG_VALUE_0": "false",
}
"""An environment in which git writes a file in place of each link."""
ADDED = "domain/added/later/__init__.py"


@pytest.fixture(scope="module")
def repository(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A git repository with our code and its links, and with a subpackage that no list can name."""
    folder = tmp_path_factory.mktemp("repository")
    for name in ("pyproject.toml", "setup.py", "README.md", "LICENSE"):
        shutil.copy(REPO / name, folder)
    for name in (path.parent.name for path in REPO.glob("*/__init__.py")):
        ignored = shutil.ignore_patterns("__pycache__", *(["[!_]*"] if name == "examples" else []))
        shutil.copytree(REPO / name, folder / name, symlinks=True, ignore=ignored)
    (folder / ADDED).parent.mkdir(parents=True)
    (folder / ADDED).touch()
    git = ["git", "-c", "user.name=test", "-c", "user.email=test@example.com"]
    for command in (["init", "--quiet"], ["add", "."], ["commit", "--quiet", "--message=All"]):
        subprocess.run([*git, *command], cwd=folder, env={"PATH": os.environ["PATH"]}, check=True)
    return folder


@pytest.fixture(scope="module")
def clone(repository: Path, tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A clone without links."""
    folder = tmp_path_factory.mktemp("clone")
    subprocess.run(["git", "clone", "--quiet", repository, folder], env=GIT, check=True)
    assert (folder / "ganger" / "domain").is_file()
    return folder


@pytest.fixture(scope="module")
def wheel(clone: Path, tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The wheel, built from the source archive of the clone."""
    out = tmp_path_factory.mktemp("wheel")
    build = "import sys, setuptools.build_meta as backend; backend.build_sdist(sys.argv[1])"
    _run_python(Path(sys.executable), clone, "-c", build, str(out))
    (archive,) = out.glob("ganger-*.tar.gz")
    pip = [sys.executable, "-m", "pip", "wheel", "--no-cache-dir", *OFFLINE]
    subprocess.run([*pip, "--wheel-dir", out, archive], check=True)
    (built,) = out.glob("ganger-*.whl")
    return built


@pytest.fixture(scope="module")
def names(wheel: Path) -> Iterator[set[str]]:
    """The files in the wheel."""
    with zipfile.ZipFile(wheel) as opened:
        yield set(opened.namelist())


@pytest.mark.parametrize("folder", FOLDERS)
def test_ganger_package_symlinks_each_top_level_source_folder(folder: str) -> None:
    assert (REPO / "ganger" / folder).is_dir(), (
        f"ganger/{folder} is a file, where git has a link: CONTRIBUTING.md says how to clone with links"
    )
    assert (REPO / "ganger" / folder).readlink() == Path("..", folder)


def test_other_folders_of_ganger_are_real_directories_not_symlinks() -> None:
    assert sorted(path.name for path in (REPO / "ganger").iterdir() if path.is_symlink()) == FOLDERS


@pytest.mark.parametrize("folder", [*FOLDERS, "ganger"])
def test_wheel_contains_every_file_of_each_source_folder(folder: str, names: set[str]) -> None:
    package = "ganger/" if folder in FOLDERS else ""
    ours = {
        f"{package}{path.relative_to(REPO).as_posix()}"
        for path in (REPO / folder).rglob("*")
        if path.is_file() and "__pycache__" not in path.parts
    }
    assert ours
    assert ours - names == set()


def test_wheel_has_only_our_packages_with_their_types(names: set[str]) -> None:
    top = {name.split("/")[0] for name in names}
    assert {name for name in top if not name.endswith(".dist-info")} == {"ganger"}
    inside = {name.split("/")[1] for name in names if name.startswith("ganger/")}
    assert inside == {"__init__.py", "__main__.py", "asgi.py", "py.typed", *INSIDE}


def test_wheel_has_a_subpackage_that_was_added_later(names: set[str]) -> None:
    assert f"ganger/{ADDED}" in names


def test_hypothesis_is_required_only_by_the_testing_extra(wheel: Path, names: set[str]) -> None:
    (name,) = [name for name in names if name.endswith(".dist-info/METADATA")]
    with zipfile.ZipFile(wheel) as opened:
        metadata = opened.read(name).decode()
    required = [line for line in metadata.splitlines() if "hypothesis" in line]
    assert required == ['Requires-Dist: hypothesis>=6.179; extra == "testing"']


@pytest.fixture(scope="module")
def installed(wheel: Path, tmp_path_factory: pytest.TempPathFactory) -> Path:
    return _install(tmp_path_factory.mktemp("environment"), str(wheel))


def _install(environment: Path, *what: str) -> Path:
    """The Python of a new environment that has `what`, and what ganger depends on from ours."""
    subprocess.run([sys.executable, "-m", "venv", "--without-pip", environment], check=True)
    python = environment / "bin" / "python"
    (site,) = environment.glob("lib/python*/site-packages")
    # The .pth files in a folder that a .pth file names are not read: this checkout stays unseen.
    (site / "dependencies.pth").write_text(sysconfig.get_path("purelib"))
    pip = [python, "-m", "pip", "install", "--no-cache-dir", "--no-compile", *OFFLINE]
    subprocess.run([*pip, *what], cwd=environment, env=GIT, check=True)
    _reuse_bytecode(site / "ganger", REPO / "ganger")
    return python


def _reuse_bytecode(package: Path, ours: Path) -> None:
    """Give each module that equals ours our bytecode, since compiling takes longer than all else."""
    for module in package.rglob("*.py"):
        original = ours / module.relative_to(package)
        bytecode = Path(cache_from_source(original))
        if bytecode.exists() and original.exists() and original.read_bytes() == module.read_bytes():
            shutil.copystat(original, module)  # bytecode is valid for one time of its source
            (module.parent / "__pycache__").mkdir(exist_ok=True)
            shutil.copy(bytecode, module.parent / "__pycache__")


@pytest.fixture
def project(tmp_path: Path) -> Path:
    """A user's project whose packages are called as our folders are."""
    for folder in FOLDERS:
        (tmp_path / folder).mkdir()
        (tmp_path / folder / "__init__.py").write_text("OWNER = 'the project'\n")
    return tmp_path


def _run_python(python: Path, project: Path, *arguments: str) -> str:
    """What Python prints, run in the project with no settings of ours."""
    run = subprocess.run(
        [python, *arguments], cwd=project, env={}, capture_output=True, text=True, check=False
    )
    assert run.returncode == 0, run.stdout + run.stderr
    return run.stdout


def _check_why_command(python: Path, project: Path) -> None:
    """The installed command explains a gang in a saved cluster."""
    command = [python.with_name("ganger"), "why", "llm", "-f", REPO / "examples/clusters/native.json"]
    run = subprocess.run(command, cwd=project, env={}, capture_output=True, text=True, check=False)
    assert run.returncode == 1, run.stderr
    assert "PodGroup default/llm cannot start" in run.stdout, run.stderr
    assert "lower minCount to 2" in run.stdout


def test_ganger_why_works_when_installed_from_the_wheel(installed: Path, project: Path) -> None:
    _check_why_command(installed, project)


def test_the_python_examples_run_from_the_wheel(installed: Path, project: Path) -> None:
    shutil.copytree(REPO / "examples/incidents", project / "examples/incidents")
    example = (
        "import ganger\n"
        "with ganger.open('examples/incidents/too-few-gpus.jsonl') as cluster:\n"
        "    print(cluster.why('llama-pretrain').verdict)\n"
        "    print(cluster.whatif(add_nodes={'a100-1': 2}).jobs[0].effect)\n"
    )
    assert _run_python(installed, project, "-c", example).split() == ["Unschedulable", "starts"]
    example = python_blocks(REPO / "docs/python.md")[0]
    first, attempt, *_, last = _run_python(installed, project, "-c", example).splitlines()
    assert (first.split()[0], attempt, last) == ("Unschedulable", "33 unschedulable", "True")


def test_ganger_why_works_when_pip_installed_from_git(repository: Path, project: Path) -> None:
    _check_why_command(_install(project / "environment", f"git+{repository.as_uri()}"), project)


def test_ganger_why_works_from_an_editable_install(clone: Path, project: Path) -> None:
    for folder in (*FOLDERS, "ganger"):
        _reuse_bytecode(clone / folder, REPO / folder)
    _check_why_command(_install(project / "environment", "--editable", str(clone)), project)


def test_stale_files_of_an_earlier_build_are_not_installed(clone: Path, project: Path) -> None:
    stale = clone / "build/lib/ganger/domain/admission/documents/__init__.py"
    stale.parent.mkdir(parents=True, exist_ok=True)
    stale.write_text("raise ImportError('an earlier layout')\n")
    python = _install(project / "environment", str(clone))
    assert _run_python(
        python, project, "-c", "import ganger.interpreting.admission.documents as each; print(each)"
    ).count("documents.py")


MIGRATE = """
from sqlalchemy import create_engine
from ganger.store import schema_revision

with create_engine("sqlite:///new.db").begin() as connection:
    schema_revision.upgrade(connection, "new.db")
    assert schema_revision.current_revision(connection, "new.db") == schema_revision.REVISION
print(schema_revision.__file__)
"""


def test_installed_package_can_create_and_migrate_a_store(installed: Path, project: Path) -> None:
    used = _run_python(installed, project, "-c", MIGRATE).strip()
    assert Path(used).is_relative_to(installed.parent.parent)


def test_install_does_not_shadow_user_packages_with_same_names(installed: Path, project: Path) -> None:
    imports = "\n".join(f"import {folder}, ganger.{folder}; print({folder}.OWNER)" for folder in FOLDERS)
    assert _run_python(installed, project, "-c", imports).splitlines() == ["the project"] * len(FOLDERS)


def test_every_example_of_the_testing_page_passes(installed: Path, project: Path) -> None:
    for number, example in enumerate(EXAMPLES):
        shortened = re.sub(r"max_examples=\d+", "max_examples=1", example)
        (project / f"test_{number}.py").write_text(rounds(shortened, full=example))
    told = _run_python(
        installed, project, "-m", "pytest", "-q", "-p", "no:cacheprovider", "--rootdir", ".", "."
    )
    tests = re.findall(r"def test_|\.TestCase$", "".join(EXAMPLES), re.MULTILINE)
    assert f"{len(tests)} passed" in told
