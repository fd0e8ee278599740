"""The two promises of docs/reference/stability.md, for programs of the last release and data of each one."""

import gzip
import json
import re
import shutil
import sqlite3
from contextlib import closing
from functools import cache
from pathlib import Path
from pkgutil import resolve_name

import pytest

from ganger.cli.root_command import ganger as command_line
from ganger.domain.scheduler_version import SCHEDULER
from ganger.interpreting.observing.journal import Journal
from ganger.interpreting.observing.observer import Observer
from ganger.report.cache_fold import report_cache_of
from ganger.report.projection import build_projection
from ganger.store.engine import open_store
from ganger.store.errors import StoreError
from ganger.store.health import check_readable
from ganger.store.recorder_pages import RecorderResumeState
from ganger.testing.manifests import node, pod
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from support.commands.cli_world import SETTINGS, Ganger
from support.commands.serving import serving
from support.paths import DATA, REPO, TESTS
from support.releases import surface
from support.releases.last_release import LAST_RELEASE
from support.running.api_world import PODS, Api

FOLDER = DATA / "releases"
RELEASES = sorted(path.parent.name for path in FOLDER.glob("*/ganger.db.gz"))
each_release = pytest.mark.parametrize("release", RELEASES)

REMOVED: tuple[str, ...] = ()
"""Patterns for the lines of the last release's `surface.txt` that are gone. Each has an upgrade step."""

REMOVED_FIELDS: set[str] = set()
"""The fields that are gone from each of the last release's answers."""

CHANGED: dict[str, set[str]] = {}
"""By command line, the fields that differ from the last release's answer. Each has an upgrade step."""

OTHER_RULES = {("dd2e532", "racks"), ("dd2e532", "claims")}
"""The clusters which today's rules decide differently."""


@pytest.fixture
def ganger(tmp_path, capsys, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for name in SETTINGS:
        monkeypatch.delenv(name, raising=False)
    return Ganger(capsys, monkeypatch)


def unpack(release):
    """Put the files of `release` into the current folder."""
    Path("ganger.db").write_bytes(gzip.decompress((FOLDER / release / "ganger.db.gz").read_bytes()))
    for file in (FOLDER / release).glob("*.zst"):
        shutil.copy(file, ".")


@cache
def answers(release):
    lines = gzip.decompress((FOLDER / release / "answers.jsonl.gz").read_bytes()).splitlines()
    return {each["ask"]: each for each in map(json.loads, lines)}


def clusters(release):
    """What `replay` said of each cluster of the store."""
    asked = answers(release).items()
    return {ask.split()[1]: each["json"] for ask, each in asked if ask.endswith(" replay -o json")}


def by_name(value):
    items = value if isinstance(value, list) else []
    named = {each["name"]: each for each in items if isinstance(each, dict) and "name" in each}
    return named if len(named) == len(items) else {}


def breaking_changes(then, now, path=""):
    """The fields of `then` that `now` lacks or has another value in. Text with a space is wording.

    The items of a list that each have their own name are found by it. Remedies are advice: each must keep
    its kind and its fields, but their values, their order and further remedies are free. The number of
    sentences in `clauses` is wording, too, unless none is left.
    """
    if path.endswith(".wouldHelp") and isinstance(then, list) and isinstance(now, list):
        for old in then:
            if not any(new["kind"] == old["kind"] and new.keys() >= old.keys() for new in now):
                yield f"{path}: no remedy {old['kind']} has the fields {', '.join(old)}"
    elif path.endswith(".clauses") and then and now and isinstance(now, list):
        for clause in now:
            yield from breaking_changes(then[0], clause, f"{path}[]")
    elif isinstance(then, dict) and isinstance(now, dict):
        for name, value in then.items():
            yield from (
                breaking_changes(value, now[name], f"{path}.{name}")
                if name in now
                else [f"{path}.{name}: lost"]
            )
    elif by_name(then) and by_name(now):
        yield from breaking_changes(by_name(then), by_name(now), path)
    elif isinstance(then, list) and isinstance(now, list) and len(then) == len(now):
        for old, new in zip(then, now, strict=True):
            yield from breaking_changes(old, new, f"{path}[]")
    elif type(then) is not type(now) or (then != now and not (isinstance(then, str) and " " in then + now)):
        yield f"{path}: {then!r:.200} is now {now!r:.200}"


@pytest.mark.parametrize(
    ("now", "expected"),
    [
        pytest.param({"n": [1], "text": "new words", "more": 1}, [], id="more fields, other words"),
        pytest.param({"n": [1]}, [".text: lost"], id="lost"),
        pytest.param({"n": [2], "text": ""}, [".n[]: 1 is now 2"], id="another value"),
        pytest.param({"n": [1], "text": None}, [".text: 'old words' is now None"], id="another type"),
    ],
)
def test_compatibility_check_flags_lost_or_changed_fields_but_not_wording(now, expected):
    assert list(breaking_changes({"n": [1], "text": "old words"}, now)) == expected


@pytest.mark.parametrize(
    ("now", "expected"), [(["new words", "more words"], 0), ([], 1), ([1], 1), ("a b", 1)]
)
def test_compatibility_check_allows_more_clauses_but_not_their_loss(now, expected):
    assert len(list(breaking_changes({"clauses": ["old words"]}, {"clauses": now}))) == expected


@pytest.mark.parametrize(
    ("now", "expected"),
    [
        pytest.param([{"kind": "wait"}, {"kind": "delete", "to": 2, "more": 1}], 0, id="other advice first"),
        pytest.param([{"kind": "delete"}], 1, id="a lost field"),
        pytest.param([{"kind": "evict", "to": 1}], 1, id="another kind"),
    ],
)
def test_compatibility_check_flags_remedy_with_lost_kind_or_field(now, expected):
    assert (
        len(list(breaking_changes({"wouldHelp": [{"kind": "delete", "to": 1}]}, {"wouldHelp": now})))
        == expected
    )


@pytest.mark.parametrize(
    ("now", "expected"),
    [
        ("a, b=, new=, *, c=, more=", True),
        ("a=, b=, c=", True),
        ("x, b=, *, c=", False),
        ("a, b, *, c=", False),
        ("a, *, b=, c=", False),
        ("a, b=", False),
        ("a, b=, *, c=, needed", False),
    ],
)
def test_compatibility_check_flags_signatures_that_break_old_calls(now, expected):
    assert surface.still_takes(now, "a, b=, *, c=") is expected


# What the last release offered


def test_no_released_command_flag_route_field_or_metric_is_removed(sqlite_store):
    api = Api(sqlite_store)
    with closing(api.clusters):
        api.post("/api/v1/nodes", node("n", gpu=1))  # a metric shows its labels only with a sample
        api.post(PODS, pod("bound", gpu=1), pod("waiting", gpu=1))
        api.settle()
        offered = {
            *surface.commands(command_line),
            *surface.routes(api.app.openapi()),
            *surface.metrics(api.client.get("/metrics").text),
            *surface.recorder_metrics(),
        }
    promised = set((LAST_RELEASE / "surface.txt").read_text().splitlines())
    removed = {line for line in promised if any(re.fullmatch(each, line) for each in REMOVED)}
    assert promised - offered == removed


def test_no_released_python_name_or_argument_is_removed():
    page = (REPO / "docs/reference/stability.md").read_text()
    for name, then in json.loads((LAST_RELEASE / "python.json").read_text()).items():
        now = surface.arguments(resolve_name(name))
        assert then is None or surface.still_takes(now, then), f"{name}({then}) is now ({now})"
        assert f"`{name.partition(':')[2].partition('.')[0]}`" in page


def test_no_released_remedy_kind_is_removed():
    kinds = set((LAST_RELEASE / "remedies.txt").read_text().split())
    assert {"addNodes", "delete", "raiseQuota"} < kinds
    source = "".join(surface.remedy_sources(REPO))
    assert sorted(kind for kind in kinds if f'"{kind}"' not in source) == []


def with_ready_pods(ask, answer):
    """Return an old answer with the condition `Ready`, which a running Pod of a simulated cluster has."""
    if "--cluster default get pods" not in ask:
        return answer
    answer = json.loads(json.dumps(answer))
    for status in (each["status"] for each in answer["items"]):
        if status["phase"] == "Running" and "Ready" not in [each["type"] for each in status["conditions"]]:
            ready = {"type": "Ready", "status": "True", "lastTransitionTime": status["startTime"]}
            status["conditions"].append(ready)
    return answer


@pytest.mark.slow
def test_commands_give_the_answers_of_the_last_release(ganger):
    unpack(LAST_RELEASE.name)
    found = []
    for ask, then in answers(LAST_RELEASE.name).items():
        code, out, err = ganger(*ask.split())
        assert code == then["code"], f"{ask}: {err}"
        # Snapshots of an earlier format are not used, so they are not compared.
        changed = {".snapshots", *REMOVED_FIELDS, *CHANGED.get(ask, ())}
        differences = breaking_changes(with_ready_pods(ask, then["json"]), json.loads(out))
        found += [f"{ask}: {each}" for each in differences if each.partition(":")[0] not in changed]
    assert not found, "\n".join(found)


# What each release wrote


@pytest.mark.slow(ci_one_in=8)
@each_release
def test_old_store_answers_each_question_and_has_the_same_objects(ganger, release):
    unpack(release)
    for ask, then in answers(release).items():
        code, out, err = ganger(*ask.split())
        assert code in (0, 1), f"{ask}: {err}"
        now = json.loads(out)
        if " get " in ask or " config show " in ask:
            assert list(breaking_changes(with_ready_pods(ask, then["json"]), now)) == [], ask
        if "replay " in ask and (release, ask.split()[1]) not in OTHER_RULES:
            assert (now["headHash"], now["attempts"]) == (then["json"]["headHash"], then["json"]["attempts"])
            assert now.get("divergence") is None, ask


def assert_logs_intact(ganger, release):
    for name, replayed in clusters(release).items():
        assert replayed["headHash"] in ganger("--cluster", name, "log", "head").out
        assert ganger("--cluster", name, "log", "verify").code == 0


@pytest.mark.slow(one_in=20, ci_one_in=8)
@each_release
def test_a_read_only_server_does_not_upgrade_a_store(ganger, release):
    unpack(release)
    before = Path("ganger.db").read_bytes()
    with serving(Path.cwd(), "--read-only") as server:
        assert ganger("get", "pods", "-A", f"--server={server.url}").out == ganger("get", "pods", "-A").out
        assert server.client.get("/readyz").status_code == 200
        assert server.stop() == 0
    assert Path("ganger.db").read_bytes() == before


@pytest.mark.slow(one_in=7, ci_one_in=8)
@each_release
def test_old_store_has_same_report_data_before_and_after_db_upgrade(ganger, release):
    def projections():
        with closing(open_store("ganger.db", create=False, read_only=True)) as store:
            opened = [Cluster.open(store, name, clock=VirtualClock(0)) for name in clusters(release)]
            caches = [report_cache_of(each.log) for each in opened]
            return [build_projection(each) for each in opened], {each.load() is not None for each in caches}

    unpack(release)
    folded, is_kept = projections()
    assert is_kept == {False}
    assert folded[0].jobs
    assert ganger("db", "upgrade").code == 0
    assert projections() == (folded, {True})


def test_read_only_store_raises_if_schema_is_upgraded_while_open(ganger):
    unpack("dd2e532")
    with closing(open_store("ganger.db", create=False, read_only=True)) as store:
        check_readable(store)
        assert ganger("db", "upgrade").code == 0
        with pytest.raises(StoreError, match="was upgraded while it was read"):
            check_readable(store)


@pytest.mark.slow(one_in=7, ci_one_in=8)
@each_release
def test_old_store_has_the_same_periods_in_its_table_after_db_upgrade(ganger, release):
    def beginnings():
        rows = json.loads(ganger("periods", "-A", "-o", "json").out)["items"]
        return sorted((each["name"], each["since"], each["activity"]) for each in rows)

    unpack(release)
    before = Path("ganger.db").read_bytes()
    computed = beginnings()
    assert Path("ganger.db").read_bytes() == before
    assert ganger("db", "upgrade").code == 0

    assert beginnings() == computed != []
    with closing(sqlite3.connect("ganger.db")) as database:
        assert sorted(database.execute("SELECT name, since, activity FROM job_periods")) == computed


@pytest.mark.slow(one_in=7, ci_one_in=8)
@each_release
def test_old_store_verifies_upgrades_and_accepts_new_scheduling(ganger, release):
    unpack(release)
    assert_logs_intact(ganger, release)
    assert ganger("db", "upgrade").code == 0
    assert_logs_intact(ganger, release)
    assert ganger("apply", "-n", "later", "-f", str(FOLDER / "inputs" / "racks.yaml")).code == 0
    assert ganger("run", "--until-settled", "--virtual-time").code == 0
    assert (
        json.loads(ganger("why", "podgroup/later/train", "-o", "json").out)["attempt"]["scheduler"]
        == SCHEDULER
    )
    replayed = json.loads(ganger("replay", "-o", "json").out)
    assert (replayed["same"], replayed["elsewhere"]) == (True, 0)
    assert replayed["attempts"] > clusters(release)["default"]["attempts"]


@pytest.mark.slow(one_in=5, ci_one_in=5)
@each_release
@pytest.mark.parametrize("name", ["export", "window", "redacted"])
def test_log_exported_by_earlier_release_imports_and_verifies(ganger, release, name):
    assert ganger("log", "import", str(FOLDER / release / f"{name}.jsonl.zst")).code == 0
    assert (
        answers(release)[f"replay {name}.jsonl.zst -o json"]["json"]["headHash"] in ganger("log", "head").out
    )
    assert ganger("log", "verify").code == 0


@pytest.mark.slow(one_in=3, ci_one_in=3)
@pytest.mark.parametrize("release", [each for each in RELEASES if each != "dd2e532"])
def test_backup_of_earlier_release_restores_and_verifies(ganger, release):
    assert ganger("db", "restore", str(FOLDER / release / "backup.zst")).code == 0
    assert_logs_intact(ganger, release)


@pytest.mark.parametrize("release", sorted(path.parent.name for path in FOLDER.glob("*/schedule.db.gz")))
def test_scheduler_log_of_earlier_release_replays_with_the_same_result(ganger, release):
    Path("ganger.db").write_bytes(gzip.decompress((FOLDER / release / "schedule.db.gz").read_bytes()))
    then = json.loads((FOLDER / release / "schedule.json").read_text())
    assert ganger("log", "verify").code == 0
    assert list(breaking_changes(then, json.loads(ganger("replay", "-o", "json").out))) == []
    with closing(open_store("ganger.db", create=False)) as store:
        pages = RecorderResumeState(store, "default")
        pages.fence_earlier_recorders()
        assert list(Observer(Journal(pages.read_pages())).known_keys("scheduling.volcano.sh", "PodGroup"))


def test_export_in_first_log_format_imports_and_answers_why(ganger):
    file = FOLDER / "85fcc4e" / "export.jsonl.zst"
    assert ganger("log", "import", str(file)).code == 0
    assert (FOLDER / "85fcc4e" / "head.txt").read_text().strip() in ganger("log", "head").out
    assert ganger("log", "verify").code == 0
    assert json.loads(ganger("why", "podgroup/train", "-o", "json").out)["verdict"] == "Scheduled"


# Earlier rules


@pytest.mark.parametrize(("release", "cluster"), sorted(OTHER_RULES))
def test_replay_attributes_divergence_to_rules_of_an_earlier_release(ganger, release, cluster):
    unpack(release)
    code, out, _ = ganger("--cluster", cluster, "replay")
    assert code == 1
    assert "ganger 0.1.0 made the logged decision, under earlier rules" in out
    found = json.loads(ganger("--cluster", cluster, "replay", "-o", "json").out)["divergence"]
    assert (found["scheduler"], found["earlierRules"]) == ("ganger 0.1.0", True)


@pytest.mark.slow(one_in=4)
@pytest.mark.parametrize("level", ["2", "3"])
@pytest.mark.parametrize(("release", "cluster"), sorted(OTHER_RULES))
def test_why_omits_per_node_details_if_earlier_rules_decided_differently(ganger, release, cluster, level):
    unpack(release)
    for subject in ("podgroup/train", "pod/train-0"):
        words = ("--cluster", cluster, "why", subject)
        logged = json.loads(ganger(*words, "-o", "json").out)
        told = json.loads(ganger(*words, "--level", level, "-o", "json").out)
        assert (told["verdict"], told["bound"], told["looks"]) == ("Scheduled", logged["bound"], [])
        assert told["notRepeated"].startswith("earlier rules (ganger 0.1.0)")
        assert "earlier rules" in ganger(*words, "--level", level).out


@pytest.mark.parametrize("cluster", ["racks", "claims"])
def test_why_has_details_where_earlier_rules_decided_the_same(ganger, cluster):
    unpack("a118f3c")
    told = json.loads(ganger("--cluster", cluster, "why", "pod/train-0", "--level", "2", "-o", "json").out)
    assert told["looks"]
    assert "notRepeated" not in told


@pytest.mark.slow(one_in=20, ci_one_in=8)
@each_release
def test_every_cluster_of_an_old_store_can_be_exported_redacted(ganger, release):
    unpack(release)
    for name in clusters(release):
        assert ganger("--cluster", name, "log", "export", f"{name}.jsonl", "--redact").code == 0
        assert "/train" not in Path(f"{name}.jsonl").read_text()
        assert ganger("replay", f"{name}.jsonl").code == ((release, name) in OTHER_RULES)


def test_release_fixture_script_references_only_existing_python_names() -> None:
    names = re.findall(r'own\(\s*"([\w.]+:\w+)"', (TESTS / "support" / "releases" / "make.py").read_text())
    assert len(names) > 5
    assert all(resolve_name(f"ganger.{name}") for name in names)
