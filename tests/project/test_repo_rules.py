"""Rules of the repository that no linter checks: a pure domain, locked dependencies, true docs."""

import ast
import os
import re
import subprocess
import tomllib
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path

import pytest
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

from support.paths import REPO, SCENARIOS

COPIED = (
    REPO / "examples" / "traces",
    *(SCENARIOS / folder for folder in ("cases", "conformance", "histories")),
)
TOOLS_FOLDER = re.compile(r"__pycache__|build|dist|.+\.egg-info|\.(?!ci$).+")
TEXT_SUFFIXES = frozenset(".ini .json .lock .mako .md .py .toml .txt .yaml".split())
DECISIONS = sorted((REPO / "docs" / "decisions").glob("0*.md"))
LOCKS = sorted((REPO / "requirements").glob("*.lock"))

PAGES = sorted(
    [
        *(REPO / f"{name}.md" for name in ("README", "CONTRIBUTING", "CHANGELOG", "SECURITY")),
        *(REPO / "docs").glob("*.md"),
        *(REPO / "docs" / "reference").glob("*.md"),
        *(REPO / "docs" / "internals").glob("*.md"),
        *DECISIONS,
        REPO / "tests" / "README.md",
    ]
)
"""The pages for users and newcomers."""

CODE_FOLDERS = tuple("api benchmarks deploy domain examples ganger migrations store tests".split())
FOR_CONTRIBUTORS = ("CONTRIBUTING.md", "architecture.md", "source-map.md")
PURE_FOLDERS = ("domain", "ganger/text", "ganger/interpreting", "ganger/explaining", "ganger/counterfactuals")

IMPURE_MODULES = frozenset(
    "asyncio concurrent contextvars ctypes getpass glob http io locale logging multiprocessing os "
    "pathlib platform queue random secrets select shutil signal socket sqlite3 subprocess tempfile "
    "threading time urllib uuid warnings weakref zoneinfo".split()
)
IMPURE_FUNCTIONS = frozenset("breakpoint eval exec hash id input open print".split())
CLOCK_METHODS = frozenset("now today utcnow".split())


def _walk_own_text_files() -> Iterator[Path]:
    """Every text file that is written here: nothing that tools made, nothing that was copied in."""
    for folder, subfolders, names in os.walk(REPO):
        subfolders[:] = sorted(
            name
            for name in subfolders
            if not TOOLS_FOLDER.fullmatch(name) and Path(folder, name) not in COPIED
        )
        for name in sorted(names):
            if Path(name).suffix in TEXT_SUFFIXES or name in ("Makefile", "run", ".gitignore"):
                yield Path(folder, name)


OWN_TEXT_FILES = list(_walk_own_text_files())
MARKDOWN_FILES = [path for path in OWN_TEXT_FILES if path.suffix == ".md"]
FOLDER_TEXTS = [
    path
    for path in OWN_TEXT_FILES
    if path.name == "__init__.py"
    and path.relative_to(REPO).parts[0] in ("api", "domain", "ganger", "migrations", "store")
]


def _impurities(source: str) -> list[str]:
    found = []
    for node in ast.walk(ast.parse(source)):
        match node:
            case ast.Import(names=names):
                modules = [alias.name for alias in names]
            case ast.ImportFrom(module=str(module)):
                modules = [module]
            case ast.Call(func=ast.Name(id=name)) if name in IMPURE_FUNCTIONS:
                found.append(f"line {node.lineno}: {name}()")
                continue
            case ast.Call(func=ast.Attribute(attr=name)) if name in CLOCK_METHODS:
                found.append(f"line {node.lineno}: .{name}()")
                continue
            case _:
                continue
        found += [
            f"line {node.lineno}: import {module}"
            for module in modules
            if module.split(".")[0] in IMPURE_MODULES or module.startswith("numpy.random")
        ]
    return found


def _offenders(paths: Sequence[Path], faults_of: Callable[[Path], list[str]]) -> list[str]:
    """Return each fault of each file, after the file's name."""
    assert paths
    return [f"{path.relative_to(REPO)}: {fault}" for path in paths for fault in faults_of(path)]


def test_domain_code_uses_no_clock_randomness_or_io() -> None:
    modules = sorted(path for each in PURE_FOLDERS for path in (REPO / each).rglob("*.py"))
    assert _offenders(modules, lambda path: _impurities(path.read_text())) == []


@pytest.mark.parametrize(
    ("source", "expected"),
    [
        pytest.param("import os.path", ["line 1: import os.path"], id="import"),
        pytest.param("from time import monotonic", ["line 1: import time"], id="from"),
        pytest.param("def f():\n    import random", ["line 2: import random"], id="import in a function"),
        pytest.param("datetime.now(UTC)", ["line 1: .now()"], id="clock"),
        pytest.param("hash(pod)", ["line 1: hash()"], id="hash"),
        pytest.param("hashlib.sha256(line).digest()", [], id="a hash that is the same everywhere"),
        pytest.param("from ganger.domain.errors import Invalid", [], id="ours"),
    ],
)
def test_purity_check_detects_impure_imports_and_calls(source: str, expected: list[str]) -> None:
    assert _impurities(source) == expected


def test_each_decision_record_has_a_unique_number() -> None:
    numbers = [match[1] for path in DECISIONS if (match := re.match(r"(\d{4})-[a-z0-9-]+\.md$", path.name))]
    assert len(set(numbers)) == len(DECISIONS)


def test_relative_markdown_links_point_to_existing_files() -> None:
    def dead_links(path: Path) -> list[str]:
        links = re.findall(r"\]\(([^)#\s]+)[^)]*\)", path.read_text())
        return [link for link in links if "://" not in link and not (path.parent / link).exists()]

    assert _offenders(MARKDOWN_FILES, dead_links) == []


def test_paths_in_the_docs_exist() -> None:
    def missing_paths(path: Path) -> list[str]:
        named = re.findall(rf"`((?:{'|'.join(CODE_FOLDERS)})/[\w./-]*)`", path.read_text())
        return [each for each in named if not (REPO / each).exists()]

    assert _offenders(PAGES, missing_paths) == []


def test_modules_in_the_docs_for_contributors_exist() -> None:
    modules = {f"/{each.relative_to(REPO)}" for each in OWN_TEXT_FILES if each.suffix == ".py"}

    def missing_modules(path: Path) -> list[str]:
        named = re.findall(r"`([\w/]+\.py)`", path.read_text())
        return [each for each in named if not any(module.endswith(f"/{each}") for module in modules)]

    assert _offenders([each for each in PAGES if each.name in FOR_CONTRIBUTORS], missing_modules) == []


def test_architecture_folder_table_matches_import_linter_layers() -> None:
    contracts = tomllib.loads((REPO / "pyproject.toml").read_text())["tool"]["importlinter"]["contracts"]
    layers = {each["id"]: [layer.split(" | ") for layer in each.get("layers", ())] for each in contracts}
    text = (REPO / "docs/architecture.md").read_text().partition("## The folders")[2].partition("\n## ")[0]
    cells = re.findall(r"^\| (`.*?) \|", text, re.MULTILINE)
    rows = [re.findall(r"(\w+)(?:/|\.py)`", cell) for cell in cells]
    assert rows == [*layers["folders"], *layers["domain-layers"], *layers["interpreting-layers"]]


def test_each_package_docstring_names_existing_modules_to_read() -> None:
    def faults(path: Path) -> list[str]:
        named = re.findall(r"`([\w/]+(?:\.py|/))`", ast.get_docstring(ast.parse(path.read_text())) or "")
        if not named:
            return ["names no module"]
        return [each for each in named if not any((folder / each).exists() for folder in path.parents)]

    assert _offenders(FOLDER_TEXTS, faults) == []


def _unknown_make_targets(text: str) -> list[str]:
    targets = re.findall(r"^([\w-]+):", (REPO / "Makefile").read_text(), flags=re.MULTILINE)
    return [each for each in re.findall(r"`make ([a-z][\w-]*)", text) if each not in targets]


def test_make_targets_of_the_docs_exist() -> None:
    assert _offenders(MARKDOWN_FILES, lambda path: _unknown_make_targets(path.read_text())) == []


def test_a_make_target_is_compared_whole() -> None:
    assert _unknown_make_targets("`make test-all`, `make test-anything`, `make test`") == ["test-anything"]


def _pins(lock: Path) -> dict[str, set[str]]:
    """Versions by name; two of one name where they differ by Python."""
    pins: dict[str, set[str]] = {}
    for name, version in re.findall(r"^([\w.\-]+)==([^\s;]+)", lock.read_text(), flags=re.MULTILINE):
        pins.setdefault(canonicalize_name(name), set()).add(version)
    return pins


def _requirements(lock: str) -> list[Requirement]:
    project = tomllib.loads((REPO / "pyproject.toml").read_text())
    groups = project["dependency-groups"]
    wanted: dict[str, list[str]] = {
        "runtime": project["project"]["dependencies"] + groups["build"],
        "dev": project["project"]["dependencies"] + groups["build"] + groups["test"] + groups["bench"],
        "lock": groups["lock"],
        "site": groups["site"],
    }
    return [Requirement(text) for text in wanted[lock]]


@pytest.mark.parametrize("lock", LOCKS, ids=lambda lock: lock.stem)
def test_lock_files_satisfy_the_requirements_of_pyproject(lock: Path) -> None:
    pins = _pins(lock)
    for requirement in _requirements(lock.stem):
        versions = pins.get(canonicalize_name(requirement.name), set())
        assert versions, f"`make lock`: {requirement.name} is not in {lock.name}"
        assert all(requirement.specifier.contains(version) for version in versions), requirement


@pytest.mark.parametrize("lock", LOCKS, ids=lambda lock: lock.stem)
def test_lock_is_all_pins_with_hashes(lock: Path) -> None:
    text = re.sub(r"\s*#.*", "", lock.read_text())
    for entry in text.replace("\\\n", " ").splitlines():
        assert re.fullmatch(r"\S+==\S+( ; .+?)?(\s+--hash=sha256:[0-9a-f]{64})+\s*", entry), entry


def test_make_lets_pip_resolve_nothing() -> None:
    """Otherwise a new release on the index can break the set-up, whatever the lock files say."""
    command = ["make", "--dry-run", "--always-make", ".venv/dev", ".venv/lock", ".venv/site"]
    printed = subprocess.run(command, cwd=REPO, capture_output=True, text=True, check=True).stdout
    installations = [line for line in printed.splitlines() if "pip install" in line]
    assert len(installations) > len(LOCKS)
    assert [line for line in installations if "--no-deps" not in line] == []


def test_runtime_and_dev_lock_files_pin_the_same_versions() -> None:
    runtime, dev = _pins(REPO / "requirements" / "runtime.lock"), _pins(REPO / "requirements" / "dev.lock")
    assert {name: dev.get(name) for name in runtime} == runtime


def test_the_site_changes_no_version_that_the_tests_use() -> None:
    """Both lock files are installed into one .venv."""
    site, dev = _pins(REPO / "requirements" / "site.lock"), _pins(REPO / "requirements" / "dev.lock")
    assert [name for name in site.keys() & dev.keys() if site[name] != dev[name]] == []


def test_only_make_site_installs_the_generator() -> None:
    command = ["make", "--dry-run", "--always-make", "demo", "pytest", "lint", "docs"]
    printed = subprocess.run(command, cwd=REPO, capture_output=True, text=True, check=True).stdout
    assert "dev.lock" in printed
    assert "site.lock" not in printed
    assert "sphinx" not in _pins(REPO / "requirements" / "dev.lock")
