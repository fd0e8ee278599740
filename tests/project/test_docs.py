"""The lists and tables of the docs match the code."""

import re
from collections.abc import Iterator
from pathlib import Path

import pytest
import yaml

import ganger
import ganger.testing
from ganger.domain.kube.kinds import KINDS
from ganger.domain.kube.profile import (
    Weights,
)
from ganger.domain.nodes.plugins.registry import FILTER_NAMES, SCORES
from ganger.domain.scheduler_version import RULES as RULES_REVISION
from ganger.interpreting.admission.admit import IGNORED_IN_POD_SPEC
from ganger.interpreting.admission.api_types.structs import fields_of
from ganger.interpreting.admission.rules_by_kind import RULES
from ganger.store.databases.postgres import LIBPQ_DEFAULTS, POOL_SIZE, SESSION_SETTINGS
from support.api_servers.recorder_resources import RESOURCES
from support.paths import REPO
from support.soak.__main__ import SCENARIOS

DOCS = REPO / "docs"


def test_documented_cli_role_grants_list_and_watch_on_needed_resources() -> None:
    assert "](../../deploy/cli-role.yaml)" in (DOCS / "reference/commands.md").read_text(encoding="utf-8")
    rules = yaml.safe_load((REPO / "deploy" / "cli-role.yaml").read_text(encoding="utf-8"))["rules"]
    lease = rules.pop()
    assert (lease["resources"], lease["resourceNames"], lease["verbs"]) == (["leases"], ["ganger"], ["get"])
    status = rules.pop()
    assert (status["resources"], status["resourceNames"]) == (["configmaps"], ["cluster-autoscaler-status"])
    allowed = {(group, name) for rule in rules for group in rule["apiGroups"] for name in rule["resources"]}
    assert allowed == set(RESOURCES)
    assert all(rule["verbs"] == ["list", "watch"] for rule in rules)


@pytest.mark.parametrize(
    ("index", "pattern"),
    [
        ("docs/README.md", "[a-z]*.md"),
        ("docs/internals/README.md", "[a-z]*.md"),
        ("docs/reference/README.md", "[a-z]*.md"),
        ("docs/decisions/README.md", "0*.md"),
    ],
)
def test_an_index_links_to_every_page(index: str, pattern: str) -> None:
    folder, text = (REPO / index).parent, (REPO / index).read_text(encoding="utf-8")
    pages = [page.relative_to(folder).as_posix() for page in folder.glob(pattern)]
    assert pages
    assert [page for page in pages if f"]({page})" not in text] == []


def test_the_contents_and_the_site_have_the_same_sections_and_pages() -> None:
    _, *parts = re.split(r"^## (.*)$", (DOCS / "README.md").read_text(encoding="utf-8"), flags=re.MULTILINE)
    contents = {
        section: [
            (DOCS / link).resolve() for link in re.findall(r"^\| \[.*?\]\((.*?)\)", table, re.MULTILINE)
        ]
        for section, table in zip(parts[::2], parts[1::2], strict=True)
    }
    navigation = {
        section["caption"]: [
            REPO / f"{entry['file']}.md"
            for entry in section["entries"]
            if entry["file"] not in ("docs/README", "docs/site/python-api")
        ]
        for section in yaml.safe_load((DOCS / "site/toc.yml").read_text(encoding="utf-8"))["subtrees"]
    }
    assert list(contents.items()) == list(navigation.items())


def test_the_site_has_the_signature_of_every_public_python_name() -> None:
    page = (DOCS / "site/python-api.rst").read_text(encoding="utf-8")
    listed = re.findall(r"^\.\. (?:auto\w+|data):: (\w+)", page, flags=re.MULTILINE)
    assert {"open", *ganger.__all__, *ganger.testing.__all__} - set(listed) == set()


def test_every_markdown_section_link_has_an_existing_anchor() -> None:
    dead = []
    for page in (*REPO.glob("*.md"), *DOCS.rglob("*.md"), *(REPO / "examples").rglob("*.md")):
        for path, anchor in re.findall(r"\]\(([\w./-]*)#([^)]+)\)", page.read_text(encoding="utf-8")):
            if anchor not in _anchors(page.parent / path if path else page):
                dead.append(f"{page.name}: {path}#{anchor}")
    assert dead == []


def _anchors(page: Path) -> set[str]:
    """The anchors of a page: its own, and those which GitHub makes of its headings."""
    text = page.read_text(encoding="utf-8")
    headings = re.findall(r"^#+ (.+)$", text, flags=re.MULTILINE)
    made = {re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in headings}
    return made | set(re.findall(r'<a id="([^"]+)"', text))


def test_no_docs_page_installs_ganger_from_a_package_index() -> None:
    """A package with that name in an index is not this project. `ganger[EXTRA] @ URL` uses no index."""
    install = re.compile(r"(?:pipx?|uv tool) install\s+(?:-\S+\s+)*['\"]?ganger\b(?!\[\w+] @ )")
    pages = (*REPO.glob("*.md"), *DOCS.rglob("*.md"), *(REPO / "examples").rglob("*.md"))
    assert [page.name for page in pages if install.search(page.read_text(encoding="utf-8"))] == []


def test_the_page_on_replays_lists_each_revision_of_the_rules() -> None:
    section = (
        (DOCS / "incidents.md").read_text(encoding="utf-8").partition("## The revisions of the rules")[2]
    )
    listed = re.findall(r"^\| (\d+) \|", section, flags=re.MULTILINE)
    assert list(map(int, listed)) == list(range(2, RULES_REVISION + 1))


def test_documented_filter_plugins_and_score_weights_match_the_code() -> None:
    text = (DOCS / "reference/compatibility.md").read_text(encoding="utf-8")
    table = text.partition("## Configuration")[2].partition("\n## ")[0]
    rows = re.findall(r"^\| ([\w, ]+) \| ([^|]+) \| ([^|]+) \|", table, flags=re.MULTILINE)
    told = {name: (on, weight) for names, on, weight, *_ in rows for name in names.split(", ")}
    filters = {name for name, (switched, _) in told.items() if "filter" in switched}
    weighted = {name: int(weight) for name, (_, weight) in told.items() if weight.isdecimal()}
    assert filters == set(FILTER_NAMES)
    assert weighted == {score.name: getattr(Weights(), score.weight) for score in SCORES}


def test_documented_postgresql_connection_settings_match_the_code() -> None:
    text = (DOCS / "reference/storage.md").read_text(encoding="utf-8")
    rows = dict(re.findall(r"^\| `(\w+)` \| (\w+) \|", text, flags=re.MULTILINE))
    name = LIBPQ_DEFAULTS["fallback_application_name"]
    assert rows | {"fallback_application_name": name} == LIBPQ_DEFAULTS | SESSION_SETTINGS
    assert f"`application_name` `{name}`" in text
    assert f"at most {POOL_SIZE + 1} connections" in text


def _compatibility_sections() -> dict[str, str]:
    """The parts of compatibility.md, by their headings."""
    text = (DOCS / "reference/compatibility.md").read_text(encoding="utf-8")
    _, *parts = re.split(r"^##+ (.*)$", text, flags=re.MULTILINE)
    return dict(zip(parts[::2], parts[1::2], strict=True))


def _listed_fields(kind: str) -> list[str]:
    """The fields of `kind` that have a row, those of `metadata` apart."""
    parts = _compatibility_sections()
    if kind in ("Pod", "Node"):
        rows = re.findall(r"^\| (`.*?) \|", parts[kind], re.MULTILINE)
    elif kind in ("PodGroup", "CompositePodGroup"):
        rows = re.findall(r"^\| (`.*?) \|", parts["PodGroup and CompositePodGroup"], re.MULTILINE)
    else:
        rows = re.findall(rf"^\| {kind} (`.*?) \|", parts["Other kinds"], re.MULTILINE)
    found = re.findall(r"`([^`]+)`", " ".join(rows))
    return [path for path in found if not path.startswith("metadata.")]


def _fields(kind: str) -> Iterator[str]:
    """The fields of `kind`, those of its spec and status one by one."""
    for field in fields_of(RULES[kind].model).values():
        if field.alias in ("spec", "status"):
            assert field.type.struct is not None
            yield from (f"{field.alias}.{inner.alias}" for inner in fields_of(field.type.struct).values())
        elif field.alias not in ("apiVersion", "kind", "metadata"):
            yield field.alias


@pytest.mark.parametrize("kind", [kind.name for kind in KINDS])
def test_compatibility_page_lists_every_field_of_each_kind_once(kind: str) -> None:
    listed = _listed_fields(kind)
    assert len(listed) == len(set(listed))
    if kind == "CompositePodGroup":
        assert set(_fields(kind)) <= set(listed)
    else:
        assert set(_fields(kind)) == set(listed)


def test_ignored_pod_spec_fields_are_documented_as_warned() -> None:
    rows = re.findall(r"^\| (`.*?) \| warned", _compatibility_sections()["Pod"], re.MULTILINE)
    assert re.findall(r"`spec\.([^`]+)`", " ".join(rows)) == list(IGNORED_IN_POD_SPEC)


def test_the_docs_name_every_filter_and_score() -> None:
    plugins = _compatibility_sections()["Plugins"]
    names = (*FILTER_NAMES, *(score.name for score in SCORES))
    assert [name for name in names if name not in plugins] == []


def test_every_compatibility_table_row_has_an_allowed_status_word() -> None:
    words = {"same", "pinned", "different", "no"}
    uses = {"decides", "checked", "kept", "written", "warned"}
    for heading, allowed in (
        ("Plugins", words),
        ("Rules", words),
        ("Admission", words),
        ("Pod", uses),
        ("Node", uses),
        ("PodGroup and CompositePodGroup", uses),
        ("Other kinds", uses),
    ):
        rows = re.findall(
            r"^\| [^|]* \| ([^|]*) \| [^|]*\|$", _compatibility_sections()[heading], re.MULTILINE
        )
        said = {row.strip() for row in rows} - {"here", "---"}
        assert said
        assert said <= allowed, heading
        lines = [line for line in _compatibility_sections()[heading].splitlines() if line.startswith("|")]
        assert len(rows) == len(lines), f"{heading}: a row has not three cells"


def test_each_reliability_promise_cites_existing_tests_and_soak_scenarios() -> None:
    page = (DOCS / "reference/reliability.md").read_text(encoding="utf-8")
    rows = [line.split(" | ") for line in page.splitlines() if line.startswith("| ") and "tests/" in line]
    assert len(rows) > 5
    for promise, tests, soak in rows:
        paths = re.findall(r"`([^`]+)`", tests)
        assert paths, promise
        assert all((REPO / path).is_file() for path in paths), promise
        assert set(re.findall(r"`(\w+)`", soak)) <= set(SCENARIOS), promise
    assert set(re.findall(r"`(\w+)`", " ".join(soak for *_, soak in rows))) == set(SCENARIOS)
