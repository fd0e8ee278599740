"""The scenarios here are those of the project's shared folder, where that lies beside the checkout."""

import json
import re
from pathlib import Path

import pytest

from ganger.store.files.compression import open_archive

TESTS = Path(__file__).resolve().parent
SHARED = TESTS.parent.parent / "shared"


def _files(folder: Path, root: Path) -> dict[str, bytes]:
    return {
        path.relative_to(root).as_posix(): path.read_bytes()
        for path in (root / folder).rglob("*")
        if path.is_file()
    }


@pytest.mark.parametrize("folder", [Path("cases"), Path("conformance"), Path("histories")], ids=str)
def test_copies_equal_the_shared_folder(folder: Path) -> None:
    ours = _files(folder, TESTS)
    assert ours
    if (SHARED / folder).is_dir():
        assert ours == _files(folder, SHARED)


def test_recordings_equal_the_shared_folder() -> None:
    found = _machine_output(TESTS / "recordings")
    ours = {name: content for name, content in found.items() if not name.startswith("clusters/")}
    assert ours
    if (SHARED / "golden").is_dir():
        assert ours == _machine_output(SHARED / "golden")


def test_recorded_allocations_equal_the_shared_folder() -> None:
    path = Path("storage", "recorded", "allocations.jsonl.gz")
    ours = (TESTS / path).read_bytes()
    if (SHARED / path).is_file():
        assert ours == (SHARED / path).read_bytes()


@pytest.mark.skipif(not (SHARED / "storage").is_dir(), reason="the shared folder is not here")
def test_answers_of_selectors_equal_the_shared_folder() -> None:
    ours = TESTS / "domain" / "devices" / "cel" / "cases.json"
    assert ours.read_bytes() == (SHARED / "storage" / "cel" / "cases.json").read_bytes()


def test_scenarios_with_claims_equal_the_shared_folder() -> None:
    ours = _machine_output(TESTS / "storage")
    assert ours
    if (SHARED / "storage").is_dir():
        assert ours == _machine_output(SHARED / "storage")


def test_exchanges_with_an_api_server_equal_the_shared_folder() -> None:
    ours = _machine_output(TESTS / "live" / "http")
    assert ours
    if (SHARED / "clusters" / "http").is_dir():
        assert ours == _machine_output(SHARED / "clusters" / "http")


def test_recordings_of_clusters_are_some_of_the_shared_folder() -> None:
    root = TESTS / "recordings"
    ours = {name.removesuffix(".zst"): _decompressed(root / name) for name in _files(Path("clusters"), root)}
    assert ours
    if (SHARED / "clusters").is_dir():
        assert ours.items() <= _files(Path("clusters"), SHARED).items()


@pytest.mark.skipif(not (SHARED / "golden").is_dir(), reason="the shared folder is not here")
def test_recorded_texts_equal_the_shared_page() -> None:
    page = (SHARED / "golden" / "strings.md").read_text(encoding="utf-8")
    assert json.loads((TESTS / "recordings" / "texts.json").read_text()) == _situations(page)


def _decompressed(path: Path) -> bytes:
    with open_archive(path, "r") as file:
        return file.read()


def _machine_output(root: Path) -> dict[str, bytes]:
    return {
        path.relative_to(root).as_posix(): path.read_bytes()
        for path in root.rglob("*")
        if path.suffix in (".jsonl", ".yaml")
    }


def _situations(page: str) -> dict[str, dict[str, list[str]]]:
    """The lines of each situation, by the gates that were on."""
    sections = {"1": "all gates", "2": "all gates", "4": "GenericWorkload alone"}
    found: dict[str, dict[str, list[str]]] = {}
    gates, name = None, ""
    for part in re.split(r"^(## \d|### [\w-]+)", page, flags=re.MULTILINE):
        if part.startswith("## "):
            gates = sections.get(part[3:])
        elif part.startswith("### "):
            name = part[4:]
        elif gates is not None and (block := re.search(r"^```\n(.*?)^```", part, re.MULTILINE | re.DOTALL)):
            found.setdefault(gates, {})[name] = block[1].splitlines()
    return found
