"""The commands that work on a store: queue, why, history, replay, log, db, run, test and simulate."""

import json
import os
import sqlite3
from pathlib import Path
from xml.etree import ElementTree

import pytest
import yaml

from ganger.domain.events import PodBound, SchedulerConfigured
from ganger.store.schema_revision import REVISION
from support.commands.cli_world import Ganger, Golden, MemoryCluster
from support.objects.build import composite, group, node, pod
from support.objects.claiming import CLASSES, claim_volumes, disk_claim
from support.objects.trees import NO_VICTIMS, WRAP, group_with_pods

SCENARIO = """
name: a gang of one starts
origin: made up
features: [gang]
steps:
  - apply:
      - {apiVersion: v1, kind: Node, metadata: {name: n1}, status: {allocatable: {cpu: 4, pods: 10}}}
      - {apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {containers: [{name: c, image: i}]}}
  - expect: {%s: [a]}
"""


def test_queue_output_matches_the_golden_file(
    memory_cluster: MemoryCluster, ganger: Ganger, golden: Golden
) -> None:
    golden("queue", ganger.out("queue", "--at", memory_cluster.position))


def test_queue_json_lists_waiters_with_subqueue_position_and_due_time(
    memory_cluster: MemoryCluster, ganger: Ganger
) -> None:
    line = json.loads(ganger.out("queue", "-o", "json", "--at", memory_cluster.position))

    assert line["position"] == int(memory_cluster.position)
    waiters = [(each["entity"], each["lane"], each["place"]) for each in line["waiters"]]
    assert waiters == [
        ("PodGroup/default/big", "backoff", 1),
        ("PodGroup/default/few", "gated", 1),
        ("Pod/default/held", "gated", 2),
    ]
    assert line["waiters"][0]["due"] == "2026-01-01T00:01:02.000000Z"


def test_queue_at_a_later_time_shows_expired_backoff_as_unschedulable(
    memory_cluster: MemoryCluster, ganger: Ganger
) -> None:
    later = json.loads(ganger.out("queue", "-o", "json", "--at", "2026-01-01T00:05:00Z"))

    assert later["position"] == int(memory_cluster.position)
    assert later["waiters"][0]["lane"] == "unschedulable"


def test_empty_queue_prints_a_note_on_stderr_and_exits_0(folder: Path, ganger: Ganger) -> None:
    MemoryCluster(folder).apply(node("n1")).store.close()

    assert ganger("queue") == (0, "", "The queue is empty.\n")


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize(
    ("words", "code", "verdict"),
    [
        pytest.param(["pg/trainer"], 0, "PodGroup default/trainer is Scheduled", id="placed"),
        pytest.param(["podgroup", "big"], 1, "PodGroup default/big cannot start", id="not placed"),
        pytest.param(["pod", "held"], 1, "Pod default/held is Gated", id="gated"),
        pytest.param(["pod/other", "-n", "team-a"], 0, "Pod team-a/other is Scheduled", id="elsewhere"),
        pytest.param(
            ["pg/big", "--at", "16"], 1, "PodGroup default/big is Pending", id="before it was tried"
        ),
        pytest.param(["pg/big", "--level", "0"], 1, "PodGroup default/big cannot start", id="in short"),
    ],
)
def test_why_prints_the_verdict_and_exits_0_only_if_scheduled(
    memory_cluster: MemoryCluster, ganger: Ganger, words: list[str], code: int, verdict: str
) -> None:
    result = ganger("why", *words)

    assert (result.code, result.err) == (code, "")
    assert result.out.splitlines()[0].partition(": ")[0].removesuffix(", and cannot start") == verdict


def test_why_json_at_level_0_is_a_subset_of_the_default_level(
    memory_cluster: MemoryCluster, ganger: Ganger
) -> None:
    brief = json.loads(
        ganger("why", "pg/big", "-o", "json", "--level", "0", "--at", memory_cluster.position).out
    )
    whole = json.loads(ganger("why", "pg/big", "-o", "json", "--at", memory_cluster.position).out)

    assert brief["object"] == {"kind": "PodGroup", "namespace": "default", "name": "big", "uid": "uid-6"}
    assert brief["at"] == {"position": int(memory_cluster.position), "time": "2026-01-01T00:01:00.000000Z"}
    (short,), (long,) = brief.pop("findings"), whole.pop("findings")
    assert (brief.pop("kind"), whole["kind"]) == ("Brief", "Explanation")
    assert whole | brief == whole
    assert short["summary"] == long["summary"]
    # Level 0 names the job in the way, and the default level also says how much it uses.
    (in_the_way,) = set(short["clauses"]) - set(long["clauses"])
    (users,) = set(long["clauses"]) - set(short["clauses"])
    assert "trainer is in the way" in in_the_way
    assert "is used by PodGroup trainer" in users
    assert whole["quorum"]["minCount"] == 2


def test_why_lists_remedies_unless_the_deadline_is_zero(
    memory_cluster: MemoryCluster, ganger: Ganger
) -> None:
    words = ("why", "pg/big", "-o", "json", "--at", memory_cluster.position, "--deadline")
    found = json.loads(ganger(*words, "60s").out)
    none = json.loads(ganger(*words, "0").out)

    kinds = [change["kind"] for change in found["wouldHelp"]]
    assert kinds == ["lowerMinimum", "addNodes", "raisePriority", "delete"]
    assert found["wouldHelp"][0] == {
        "change": "lower minCount to 1, if it can run with 1",
        "proved": True,
        "kind": "lowerMinimum",
        "subjects": ["PodGroup/default/big"],
        "from": "2",
        "to": "1",
        "evicts": [],
        "commands": [
            (
                "kubectl patch podgroup.scheduling.k8s.io big --type=merge "
                """-p '{"spec":{"schedulingPolicy":{"gang":{"minCount":1}}}}' -n default"""
            )
        ],
        "remains": "",
        "loses": [],
        "gains": [],
        "others": "",
        "rivals": [],
        "caveat": "",
        "thenWaits": False,
        "level": 1,
    }
    assert (found["wouldHelpCutOff"], none["wouldHelpCutOff"], none["wouldHelp"]) == (False, False, [])


@pytest.mark.slow(one_in=7)
@pytest.mark.parametrize(
    ("words", "error"),
    [
        pytest.param(
            ["why", "pg/big", "--deadline", "soon"],
            "error: invalid value for '--deadline': 'soon' is not a number of seconds",
            id="a deadline that is no time",
        ),
        pytest.param(
            ["serve", "--allowed-host", "http://gpu-box"],
            "error: invalid value for '--allowed-host': 'http://gpu-box' is not a host name",
            id="a host that is no name",
        ),
        pytest.param(["why", "pod", "nope"], 'error: pods "nope" not found', id="why of nothing"),
        pytest.param(
            ["why", "pg/big", "--at", "3"], 'error: podgroups.scheduling.k8s.io "big" not found', id="not yet"
        ),
        pytest.param(
            ["why", "pg/big", "--level", "4"],
            "error: invalid value for '--level': must be one of 0, 1, 2, 3",
            id="a level that is not there",
        ),
        pytest.param(["why", "pg"], "error: give one object: NAME, KIND/NAME, ", id="no name"),
        pytest.param(["why", "pg", "big", "few"], "error: give one object", id="two names"),
        pytest.param(["history"], "error: missing argument '[KIND/]NAME'", id="nothing"),
        pytest.param(["why", "big", "-A"], "error: give either a name or -A", id="one and all"),
        pytest.param(["history", "pod", "nope"], 'error: pods "nope" not found', id="history of nothing"),
        pytest.param(
            ["history", "pod", "held", "--since", "x"],
            "error: invalid value for '--since': 'x' must",
            id="since",
        ),
        pytest.param(
            ["history", "pod", "held", "--limit", str(2**63)],
            f"error: invalid value for '--limit': {2**63}",
            id="a limit beyond 64 bits",
        ),
        pytest.param(
            ["history", "pod", "held", "--limit", "0"], "error: invalid value for '--limit': 0", id="limit"
        ),
        pytest.param(["replay", "nope.jsonl"], "error: nope.jsonl: No such file", id="no log"),
        pytest.param(["log", "import", "nope"], "error: nope: No such file", id="no file to import"),
        pytest.param(["--cluster", "x", "replay"], "error: cluster 'x' does not exist", id="no cluster"),
        pytest.param(["test", "nope"], "error: nope: no such file or directory", id="no scenario"),
        pytest.param(["simulate", "nope"], "error: nope: No such file", id="no trace"),
    ],
)
def test_commands_reject_unknown_objects_and_invalid_arguments(
    memory_cluster: MemoryCluster, ganger: Ganger, words: list[str], error: str
) -> None:
    assert ganger.error(*words).startswith(error)


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize(
    ("options", "positions"),
    [
        pytest.param([], [11, 12, 13, 18], id="all"),
        pytest.param(["--limit", "2"], [11, 12], id="the first two"),
        pytest.param(["--since", "13"], [13, 18], id="since a position"),
        pytest.param(["--since", "2026-01-01T00:02:00Z"], [], id="since a time"),
        pytest.param(["--until", "2026-01-01T00:00:59Z"], [], id="until a time"),
        pytest.param(["--until", "12"], [11, 12], id="until a position"),
        pytest.param(["--since", "-20000d", "--until", "13", "--limit", "1"], [11], id="together"),
    ],
)
def test_history_is_filtered_by_since_until_and_limit(
    memory_cluster: MemoryCluster, ganger: Ganger, options: list[str], positions: list[int]
) -> None:
    entries = json.loads(ganger.out("history", "pg", "big", "-o", "json", *options))

    assert [entry["position"] for entry in entries] == positions


def test_history_and_why_still_work_for_a_deleted_pod(memory_cluster: MemoryCluster, ganger: Ganger) -> None:
    ganger.out("delete", "pod", "held")

    assert "PodDeleted" in ganger.out("history", "pod", "held")
    assert "ACTOR" in ganger.out("history", "pod", "held", "-o", "wide")
    assert 'pods "held" not found' in ganger.error("get", "pod", "held")
    assert ganger("why", "pod", "held").code == 1


def test_replay_of_an_intact_log_reports_the_same_head_hash(
    memory_cluster: MemoryCluster, ganger: Ganger
) -> None:
    lines = ganger.out("replay").splitlines()

    assert lines == [
        "ganger repeated 3 scheduling decisions, and each came out the same as in the log",
        f"The replay checked {memory_cluster.position} events",
        f"The head hash is {memory_cluster.cluster.log.head().hash.hex()}",
    ]


def test_diverging_replay_prints_recorded_and_recomputed_values(folder: Path, ganger: Ganger) -> None:
    memory_cluster = MemoryCluster(folder).apply(node("n1"), node("n2"), pod("a"))
    binding = PodBound(node="n2", pod="default/a", uid="uid-3")
    from ganger.domain.cycle import decide

    decision = decide(memory_cluster.cluster.state, memory_cluster.clock.now())
    assert decision is not None
    memory_cluster.cluster.append([decision.payloads[0], binding], actor="scheduler")

    result = ganger("replay")

    assert (result.code, result.err) == (1, "")
    lines = result.out.splitlines()
    assert lines[:3] == [
        (
            "The decision about Pod default/a at position 4 came out differently in the replay,"
            " in the event at position 5"
        ),
        "  FIELD   IN THE LOG   IN THE REPLAY",
        '  node    "n2"         "n1"',
    ]
    assert lines[-2:] == [
        "  ganger why Pod a -n default --at 4",
        "  ganger get nodes,pods -A --at 3",
    ]


@pytest.mark.parametrize("name", ["log.jsonl", "log.jsonl.zst", "-"])
def test_exported_log_imports_into_a_new_cluster_with_the_same_head(
    memory_cluster: MemoryCluster, ganger: Ganger, name: str
) -> None:
    line = f"{memory_cluster.position} {memory_cluster.cluster.log.head().hash.hex()}\n"
    out = ganger("log", "export", name)

    assert (out.code, out.err) == (0, "" if name == "-" else f"{name}: {line}")
    assert ganger.out("--cluster", "copy", "log", "import", name, stdin=out.out) == line
    assert ganger.out("log", "head") == ganger.out("--cluster", "copy", "log", "head") == line
    assert ganger.out("--cluster", "copy", "log", "verify") == f"{line.strip()} verified\n"
    assert ganger.out("log", "export") == ganger.out("log", "export", "-")
    assert "is not empty; import into a new one" in ganger.error(
        "--cluster", "copy", "log", "import", name, stdin=out.out
    )
    assert ganger.out("replay", name, stdin=out.out) == ganger.out("replay")


def test_verify_run_and_replay_report_the_position_of_a_corrupt_event(
    memory_cluster: MemoryCluster, ganger: Ganger
) -> None:
    with memory_cluster.store.write_transaction() as connection:
        line = memory_cluster.cluster.log.get(4).line.replace(b"trainer-0", b"trainer-7")
        connection.exec_driver_sql("UPDATE events SET line = ? WHERE position = 4", (line,))

    broken = ganger("log", "verify")
    assert (broken.code, broken.err) == (1, "")
    assert broken.out.startswith("corrupt: position 4: ")
    assert ganger.error("run", "--until-settled").startswith("error: position 4: ")
    assert ganger.error("replay").startswith("error: position 4: ")


def test_db_upgrade_and_current_report_the_schema_revision(ganger: Ganger, folder: Path) -> None:
    assert ganger.error("db", "current").startswith("error: store ganger.db does not exist")
    assert ganger.out("db", "upgrade") == f"none -> {REVISION} (created a new, empty store)\n"
    assert ganger.out("db", "upgrade") == f"{REVISION} (up to date already)\n"
    assert ganger.out("db", "current") == f"{REVISION} (up to date)\n"

    connection = sqlite3.connect(folder / "ganger.db")
    with connection:
        connection.execute("UPDATE ganger_schema SET version_num = '9999'")
    connection.close()
    newer = ganger("db", "current")
    assert (newer.code, newer.out) == (1, f"9999 (this ganger needs {REVISION}: upgrade ganger)\n")


@pytest.mark.parametrize("path", ["notes.txt", "other.db"])
def test_commands_reject_a_store_path_that_is_not_a_ganger_database(
    ganger: Ganger, folder: Path, path: str
) -> None:
    if path == "other.db":
        with sqlite3.connect(folder / path) as connection:
            connection.execute("CREATE TABLE mine (x)")
        connection.close()
    else:
        (folder / path).write_text("some text that is no database\n" * 200)

    for words in (["get", "pods"], ["apply", "-f", "-"], ["db", "current"], ["run", "--until-settled"]):
        assert path in ganger.error("--store", path, *words, stdin=yaml.safe_dump(node("n1")))


def test_run_prints_the_number_of_pods_bound_by_each_attempt(folder: Path, ganger: Ganger) -> None:
    pods = [
        pod(f"{name}{number}", group=name)
        for name, count in (("one", 1), ("three", 3))
        for number in range(count)
    ]
    MemoryCluster(folder).apply(node("n1"), group("one", 1), group("three", 3), *pods).store.close()

    told = [line.partition(" ")[2] for line in ganger("run", "--until-settled").out.splitlines()]

    assert told == [
        "PodGroup/default/one scheduled: 1 bound",
        "PodGroup/default/three scheduled: 3 bound",
    ]


def test_run_until_settled_binds_and_finishes_pods_in_virtual_time(folder: Path, ganger: Ganger) -> None:
    MemoryCluster(folder).apply(
        node("n1", gpu=4),
        group("g", 2),
        pod("a", gpu=2, group="g", annotations={"ganger.dev/run-seconds": "3600"}),
        pod("b", gpu=2, group="g"),
        pod("c", gpu=3),
    ).store.close()

    result = ganger("run", "--until-settled", "--virtual-time")

    assert result.code == 0
    lines = result.out.splitlines()
    assert lines[0].endswith("PodGroup/default/g scheduled: 2 bound")
    assert "Pod/default/c unschedulable: 0/1 nodes are available: 1 Insufficient nvidia.com/gpu." in lines[1]
    assert result.err.endswith("; 1 in the queue.\n")
    assert "Succeeded" in ganger.out("get", "pod", "a")
    assert ganger("run", "--until-settled").out == ""


def test_run_and_history_give_the_reason_of_a_repeated_attempt(folder: Path, ganger: Ganger) -> None:
    running = pod("runs", cpu="8", annotations={"ganger.dev/run-seconds": "20"})
    world = MemoryCluster(folder).apply(node("n1"), running).apply(*group_with_pods("waits", 1, [2]))
    world.cluster.append([SchedulerConfigured(retry="byClock")], actor="test")
    world.store.close()

    _, *rejected, started = ganger("run", "--until-settled", "--virtual-time").out.splitlines()

    assert started.endswith("waits scheduled: 1 bound")
    assert all("unschedulable: Insufficient cpu; minCount" in line for line in rejected)
    history = ganger.out("history", "pg/waits", "--type", "GroupAttempted")
    assert "same result as" in history
    assert history.count("Insufficient cpu") == len(rejected)


def test_run_prints_why_a_composite_pod_group_is_unschedulable(folder: Path, ganger: Ganger) -> None:
    MemoryCluster(folder).apply(
        node("n1", cpu="1"), composite("job", 1), *group_with_pods("g", 1, [2], parent="job")
    ).store.close()

    result = ganger("run", "--until-settled", "--virtual-time")

    needs = "minGroupCount (1) cannot be satisfied: 0 scheduled, 0 remaining"
    (line,) = result.out.splitlines()
    assert line.split(" ", 1)[1] == (
        f"CompositePodGroup/default/job unschedulable: Insufficient cpu; {WRAP}{needs}{NO_VICTIMS}"
    )
    assert ganger("why", "cpg/job").code == 1
    assert ganger("why", "cpg/no-such").code == 2
    assert ganger.out("get", "cpg").splitlines()[1].split()[6] == "Unschedulable"
    MemoryCluster(folder).apply(node("n2", cpu="4")).store.close()
    ganger("run", "--until-settled", "--virtual-time")
    assert ganger("why", "cpg/job", "-o", "json").code == 0


@pytest.mark.parametrize(("expected", "code"), [("scheduled", 0), ("gated", 1)])
def test_scenario_runner_reports_results_in_output_exit_code_and_junit(
    folder: Path, ganger: Ganger, expected: str, code: int
) -> None:
    (folder / "one.yaml").write_text(SCENARIO % expected)
    (folder / "two.yaml").write_text(SCENARIO % "scheduled")

    result = ganger("test", "one.yaml", "two.yaml", "-v", "--junit", "out.xml")

    lines = result.out.splitlines()
    assert (result.code, result.err) == (code, "")
    assert lines[-1] == f"{2 - code} passed, {code} failed"
    assert len(lines) == 3
    if code:
        assert lines[0] == (
            "FAILED one.yaml: a gang of one starts: step 2 (expect): expected a gated, it is scheduled on n1"
        )
    assert lines[1].startswith("PASSED two.yaml: a gang of one starts (")
    suite = ElementTree.parse(folder / "out.xml").getroot()[0]
    assert (suite.get("tests"), suite.get("failures")) == ("2", str(code))
    assert not (folder / "ganger.db").exists()


def test_scenario_runner_filters_with_k_and_fails_if_none_is_selected(folder: Path, ganger: Ganger) -> None:
    (folder / "one.yaml").write_text(SCENARIO % "scheduled")
    (folder / "two.yaml").write_text(SCENARIO % "scheduled")

    assert ganger.out("test", ".", "-k", "two and gang") == "1 passed, 0 failed\n"
    assert ganger.error("test", ".", "-k", "quorum") == "error: -k selects none of 2 scenarios"
    assert "invalid value for '-k'" in ganger.error("test", ".", "-k", "one and")
    (folder / "none").mkdir()
    assert ganger.error("test", "none") == "error: no scenario found"


def test_a_trace_is_simulated_into_the_store(folder: Path, ganger: Ganger, golden: Golden) -> None:
    (folder / "trace").mkdir()
    (folder / "trace" / "nodes.csv").write_text(
        "name,cpu_milli,memory_mib,gpu,gpu_model,origin\nn1,96000,1024000,8,A100,trace\n"
    )
    (folder / "trace" / "jobs.csv").write_text(
        "job,submit_s,duration_s,pods,min_count,cpu_milli,memory_mib,gpu,gpu_milli,gpu_model,queue,class,state\n"
        "first,0,600,2,2,1000,1024,4,1000,,,,done\n"
        "second,60,100,2,2,1000,1024,2,1000,,,,done\n"
        "third,90,,1,1,1000,1024,1,1000,,,,never\n"
    )
    result = ganger("simulate", "trace")

    assert result.code == 0
    golden("simulate", result.out)
    unused, hint = result.err.splitlines()
    assert unused == "trace/jobs.csv: columns that are not used: gpu_milli, class, state"
    assert hint.startswith("Try: `ganger why PodGroup/second --at ")
    assert ganger("replay").code == 0
    assert "not empty" in ganger.error("simulate", "trace")


def test_a_damaged_log_is_not_exported_in_part(memory_cluster: MemoryCluster, ganger: Ganger) -> None:
    with sqlite3.connect("ganger.db") as connection:
        connection.execute("UPDATE events SET line = X'7B7D' WHERE position = 3")
    connection.close()

    assert "position 3" in ganger.error("log", "export", "whole.log")
    assert not list(Path().glob("*whole.log"))


def test_log_export_writes_into_a_fifo_without_replacing_it(
    memory_cluster: MemoryCluster, ganger: Ganger
) -> None:
    os.mkfifo("pipe")
    reader = os.open("pipe", os.O_RDONLY | os.O_NONBLOCK)
    ganger("log", "export", "pipe")
    received = os.read(reader, 1 << 20).decode()
    os.close(reader)

    assert Path("pipe").is_fifo()
    assert received == ganger.out("log", "export")


def test_log_export_writes_through_a_symlink_without_replacing_it(
    memory_cluster: MemoryCluster, ganger: Ganger, folder: Path
) -> None:
    (folder / "archive").mkdir()
    Path("link.jsonl.zst").symlink_to("archive/today.zst")
    for _ in ("made", "replaced"):
        ganger("log", "export", "link.jsonl.zst")

        assert Path("link.jsonl.zst").is_symlink()
        assert [each.name for each in Path("archive").iterdir()] == ["today.zst"]
        assert ganger.out("replay", "link.jsonl.zst") == ganger.out("replay")


def test_a_run_settles_although_a_volume_never_comes(ganger: Ganger) -> None:
    gang = group_with_pods("g", 2, [1, 1], pods={"volumes": claim_volumes("d")})
    ganger.out(
        "apply", "-f", "-", stdin=yaml.dump_all([*CLASSES, node("n1"), disk_claim("d", "never"), *gang])
    )
    ran = ganger("run", "--until-settled", "--virtual-time")
    assert ran.out.endswith("scheduled: 0 bound, 2 waiting for volumes or devices\n")
    assert "1 in the queue" in ran.err
    assert " binding " in ganger.out("get", "podgroups")
