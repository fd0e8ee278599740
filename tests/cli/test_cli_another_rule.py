"""`replay --config`, `whatif --max-delay`, and who wins and who loses."""

import json
import shlex
from contextlib import closing
from pathlib import Path

import pytest

import ganger as library
from ganger.domain.state.stored_manifests import RUN_SECONDS
from ganger.testing.manifests import configuration, group, node, pod, priority_class
from support.commands.cli_world import MemoryCluster
from support.paths import DATA, REPO

SCATTERED = str(REPO / "examples/incidents/scattered.jsonl")
GPU = configuration(ganger={"policy": "gpu"})


def job(name, gpu, seconds=3600, **spec):
    return pod(name, cpu="1", gpu=gpu, annotations={RUN_SECONDS: str(seconds)}, restartPolicy="Never", **spec)


@pytest.fixture
def memory_cluster(folder):
    empty = MemoryCluster(folder)
    with closing(empty.store):
        yield empty


@pytest.fixture
def configs(folder):
    for name, settings in {
        "gpu": GPU,
        "plain": configuration(),
        "clock": configuration(ganger={"retry": "byClock"}),
    }.items():
        Path(name).write_text(json.dumps(settings))


@pytest.fixture
def spread(memory_cluster, configs):
    """Two small jobs that the log has put on different nodes."""
    memory_cluster.apply(node("n1", cpu="8", gpu=8), node("n2", cpu="8", gpu=8))
    return memory_cluster.apply(job("first", 1)).wait(60).apply(job("second", 1)).wait(60)


def test_replay_prints_both_decisions_and_a_command_that_works(spread, ganger):
    head = spread.cluster.log.head()
    code, text, _ = ganger("replay", "--config", "gpu")

    assert code == 1
    assert "binds Pod default/second to n2   binds Pod default/second to n1" in text
    assert "would move Pod default/second" in ganger(*shlex.split(text.splitlines()[-1])[1:]).out
    assert spread.cluster.log.head() == head


@pytest.mark.parametrize(
    ("words", "expected"),
    [
        pytest.param(["plain"], 0, id="its own"),
        pytest.param(["gpu", "--since", "8"], 1, id="since the decision"),
        pytest.param(["gpu", "--since", "9"], 1, id="since an event of the decision"),
        pytest.param(["gpu", "--since", "10"], 0, id="since a later event"),
        pytest.param(["gpu", "--until", "6"], 0, id="until before it"),
    ],
)
def test_replay_compares_only_the_period(spread, ganger, words, expected):
    assert [spread.cluster.event(each).type for each in (8, 9)] == ["GroupAttempted", "PodBound"]
    code, text, _ = ganger("replay", "-o", "json", "--config", *words)
    assert (code, json.loads(text)["same"]) == (expected, not expected)


def test_retries_by_the_clock_change_no_decision_and_end(spread, ganger):
    spread.apply(job("huge", 16)).wait(1)
    assert ganger.out("replay", "--config", "clock").startswith("This configuration changes no decision")


def test_later_configuration_of_the_log_ends_the_given_one(memory_cluster, configs, ganger):
    memory_cluster.apply(node("n1", cpu="8", gpu=8), node("n2", cpu="8", gpu=8), job("first", 1)).wait(60)
    memory_cluster.cluster.configure(configuration(podMaxBackoffSeconds=20))
    memory_cluster.apply(job("second", 1)).wait(60)

    assert "which ends this configuration" in " ".join(ganger.out("replay", "--config", "gpu").split())
    gate = ganger("whatif", "--at", "0", "--config", "gpu", "--max-delay", "1h")
    assert gate.code == 2
    assert "the log's own configuration ends this one" in gate.err


@pytest.mark.usefixtures("configs")
def test_replay_refuses_what_it_cannot_answer(spread, ganger):
    Path("bad").write_text(json.dumps(configuration() | {"podMaxBackoffSeconds": "x"}))
    ganger("log", "import", str(DATA / "recordings/basic-partial.jsonl"), "--cluster", "real")

    assert "use `whatif --config`" in ganger.error("replay", "--config", "gpu", "--cluster", "real")
    assert "podMaxBackoffSeconds" in ganger("replay", "--config", "bad").err
    assert "--config goes only with" in ganger.error("replay", "--config", "gpu", "--steps")


def test_python_gives_the_answer_of_the_command(spread, ganger):
    printed = json.loads(ganger("replay", "--config", "gpu", "-o", "json").out)
    with library.open("ganger.db") as cluster:
        assert cluster.replay(configuration=GPU).to_dict() == printed
        with pytest.raises(library.GangerError, match="needs a configuration"):
            cluster.replay(since=3)
        with pytest.raises(library.GangerError, match="does not go with a configuration"):
            cluster.replay(configuration=GPU, against_current=True)
    assert printed["difference"]["with"]["binds"] == {"default/second": "n1"}


@pytest.mark.parametrize("question", ["replay", "whatif"])
@pytest.mark.parametrize("given", [[], [GPU, configuration()]], ids=["none", "two"])
def test_python_takes_exactly_one_configuration(question, given):
    refusal = pytest.raises(library.GangerError, match=f"one document, not {len(given)}")
    with library.open(SCATTERED) as cluster, refusal:
        getattr(cluster, question)(configuration=given)


@pytest.mark.usefixtures("configs")
@pytest.mark.parametrize(
    ("words", "code", "verdict"),
    [
        (["--max-delay", "2h"], 0, "--max-delay passes"),
        (["--max-delay", "1h"], 1, "Pod vision/segment would start more than 1h later"),
        (["--max-delay", "2h", "--for", "3h"], 1, "Pod vision/segment would not start"),
        (["--max-delay", "2h", "--deadline", "0"], 2, "Cannot tell"),
    ],
)
def test_gate_passes_moves_and_gains_but_no_harm(ganger, words, code, verdict):
    result = ganger("whatif", "--at", "0", "--config", "gpu", "--from", SCATTERED, *words)
    assert result.code == code
    assert verdict in result.err


def test_gate_fails_for_a_further_stop_and_for_a_submitted_job_that_would_not_start(spread, ganger):
    Path("urgent").write_text(json.dumps(job("urgent", 8, priorityClassName="high")))
    Path("huge").write_text(json.dumps(job("huge", 16)))
    spread.apply(priority_class("high", 100))

    stopped, stuck = (ganger("whatif", "-f", each, "--max-delay", "1d") for each in ("urgent", "huge"))

    assert (stopped.code, stuck.code) == (1, 1)
    assert "would be stopped more often" in stopped.err
    assert "Pod default/huge would not start" in stuck.err


def test_many_affected_jobs_are_summed_up(memory_cluster, ganger):
    memory_cluster.apply(node("n1", cpu="64", gpu=8), node("n2", cpu="64", gpu=8))
    for number in range(16):
        memory_cluster.apply(job(f"j{number:02}", 1, namespace="late" if number >= 8 else "early")).wait(10)

    moved = [
        each
        for each in memory_cluster.cluster.state.bound_pods()
        if (each.namespace, each.node) == ("early", "n1")
    ]

    text = ganger("whatif", "--at", "2", "--delete", "node/n1").out

    lines = [" ".join(each.split()) for each in text.splitlines()]
    first = lines.index("NAMESPACE HOURS OF WAITING STOPS LOST GPU-HOURS")
    assert lines[first + 1 : first + 5] == [
        "late 0.0 -> 7.8 0 0.0",
        "",
        "JOB THAT LOSES WITH THE CHANGE, IT",
        "Pod/late/j08 starts 58m40s later",
    ]
    assert lines[first + 9] == f"3 more jobs lose, {len(moved)} jobs only move (-o json lists all)"


@pytest.mark.usefixtures("configs")
def test_gate_tests_the_configuration_although_the_log_begins_with_its_own(memory_cluster, ganger):
    memory_cluster.cluster.configure(GPU)
    memory_cluster.apply(node("n1", cpu="8", gpu=8), node("n2", cpu="8", gpu=8))
    memory_cluster.apply(job("first", 1), job("second", 1)).wait(60).apply(job("whole", 8)).wait(60)

    result = ganger("whatif", "--at", "0", "--config", "plain", "--max-delay", "1m")

    assert result.code == 1
    assert "Pod default/whole would start more than 1m later" in result.err


def test_gate_fails_for_a_job_that_would_not_start_again_after_a_stop(memory_cluster, ganger):
    memory_cluster.apply(node("n1", cpu="8", gpu=8), priority_class("high", 100))
    memory_cluster.apply(node("n2", cpu="8", gpu=8), job("blocker", 8, node="n2")).wait(10)
    before = str(memory_cluster.cluster.position)
    memory_cluster.apply(group("train", 1), job("original", 8, group="train")).wait(60)
    on_n1 = {"kubernetes.io/hostname": "n1"}
    memory_cluster.apply(pod("serve", gpu=8, priorityClassName="high", nodeSelector=on_n1)).wait(60)
    memory_cluster.apply(job("replacement", 8, group="train")).wait(60)

    result = ganger("whatif", "--at", before, "--cordon", "n2", "--max-delay", "1d")

    assert result.code == 1
    assert "PodGroup default/train would not start" in result.err


def test_gate_fails_for_a_single_pod_that_would_end_with_its_node(spread, ganger):
    result = ganger("whatif", "--delete", "node/n1", "--max-delay", "1d")

    assert result.code == 1
    assert "Pod default/first would be stopped more often" in result.err


@pytest.mark.usefixtures("configs")
@pytest.mark.parametrize("since", ["2026-03-02T09:20:00Z", "2026-03-02T09:19:00Z", "100d"])
def test_printed_whatif_begins_where_the_replay_did(ganger, since):
    words = "replay", SCATTERED, "--config", "gpu", "--since", since
    replayed = json.loads(ganger(*words, "-o", "json").out)
    printed = shlex.split(ganger(*words).out.splitlines()[-1])[1:]

    answer = json.loads(ganger(*printed, "-o", "json").out)

    assert answer["fork"]["position"] == replayed["fork"]["position"]
    assert replayed["fork"]["time"] >= "2026-03-02T08:00:00"
    assert replayed["difference"]["job"] in [each["job"] for each in answer["jobs"]]


@pytest.mark.usefixtures("configs")
@pytest.mark.parametrize("period", ["--since 15 --until 5", "--until 2020-01-01", "--until 0"])
def test_replay_refuses_a_period_that_ends_before_it_begins(ganger, period):
    code, _, error = ganger("replay", SCATTERED, "--config", "gpu", *period.split())

    assert code == 2
    assert "the period ends before the configuration applies" in error


def test_worst_jobs_have_a_stopped_job_although_many_are_delayed(memory_cluster, ganger):
    memory_cluster.apply(node("n1", cpu="64", gpu=8), priority_class("high", 100), job("victim", 8, 20))
    before = str(memory_cluster.wait(10).cluster.position)
    memory_cluster.wait(60).apply(*(job(f"small-{number}", 1) for number in range(6))).wait(10)
    Path("urgent").write_text(json.dumps(job("urgent", 8, priorityClassName="high")))

    text = ganger("whatif", "--at", before, "-f", "urgent").out

    assert "Pod/default/victim is stopped once more" in [" ".join(each.split()) for each in text.splitlines()]
