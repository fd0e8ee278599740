"""The command as a process: exit codes, streams, pipes, signals, terminals."""

import json
import os
import pty
import signal
import subprocess
import sys
import time
from pathlib import Path

import pytest
import yaml

from support.api_servers.scripted_api_server import ScriptedApiServer, small_cluster, write_kubeconfig
from support.commands.cli_world import SETTINGS, Ganger, MemoryCluster
from support.commands.forking import Forked, python
from support.objects.build import Manifest, node, pod

MAIN = ["-c", "from ganger.cli.main import main; main()"]
PYTHON = [sys.executable, *MAIN]
ROOT = Path(__file__).resolve().parents[2]
LONG = 60


def environment(**more: str) -> dict[str, str]:
    kept = {name: value for name, value in os.environ.items() if name not in SETTINGS}
    return kept | {"PYTHONPATH": str(ROOT), "TERM": "xterm-256color", "COLUMNS": "200"} | more


def call(*words: str, stdin: str = "", forked: bool = True, **more: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        [*python(), *MAIN, *words] if forked else [*PYTHON, *words],
        input=stdin,
        capture_output=True,
        text=True,
        timeout=LONG,
        env=environment(**more),
        check=False,
    )


def terminal_output(*words: str, **more: str) -> str:
    """Run a command on a terminal, and return its standard output and error."""
    primary, secondary = pty.openpty()
    process = Forked([*MAIN, *words], stdout=secondary, stderr=secondary, env=environment(**more))
    os.close(secondary)
    shown = b""
    try:
        while chunk := os.read(primary, 65536):
            shown += chunk
    except OSError:  # Linux: the other end is closed
        pass
    os.close(primary)
    process.wait(LONG)
    return shown.decode()


def as_yaml(*manifests: Manifest) -> str:
    return yaml.safe_dump_all(manifests)


@pytest.mark.slow(one_in=6)
@pytest.mark.parametrize(
    ("words", "code", "out", "err"),
    [
        pytest.param(["version"], 0, "ganger 0.10.0\n", "", id="yes"),
        pytest.param(["--version"], 0, "ganger 0.10.0\n", "", id="yes, as an option"),
        pytest.param(["why", "pod", "held"], 1, "Pod default/held is Gated", "", id="no"),
        pytest.param(["get", "pod", "x"], 2, "", 'error: pods "x" not found\n', id="failure"),
        pytest.param(
            ["gett"],
            2,
            "",
            "error: no such command 'gett'. Did you mean 'get'? (see `ganger --help`)\n",
            id="use",
        ),
        pytest.param([], 2, "", "Usage: ganger", id="nothing asked"),
    ],
)
def test_process_exits_0_1_or_2_and_prints_errors_only_to_stderr(
    memory_cluster: MemoryCluster, words: list[str], code: int, out: str, err: str
) -> None:
    done = call(*words, forked=False)

    assert done.returncode == code
    assert done.stdout.startswith(out)
    assert bool(done.stdout) is bool(out)
    assert done.stderr.startswith(err)
    assert bool(done.stderr) is bool(err)


@pytest.mark.slow
def test_non_ascii_json_output_works_with_an_ascii_encoding(memory_cluster: MemoryCluster) -> None:
    memory_cluster.apply(node("n9") | {"metadata": {"name": "n9", "annotations": {"note": "größe 🙂"}}})
    shown = call("get", "node", "n9", "-o", "json", forked=False, PYTHONIOENCODING="ascii")

    assert (shown.returncode, shown.stderr) == (0, "")
    assert json.loads(shown.stdout)["metadata"]["annotations"]["note"] == "größe 🙂"


def test_store_and_cluster_can_be_set_by_environment_variables(
    memory_cluster: MemoryCluster, folder: Path
) -> None:
    (folder / "elsewhere").mkdir()
    where = str(folder / "elsewhere" / "my.db")
    done = call("apply", "-f", "-", stdin=as_yaml(node("n9")), GANGER_STORE=where, GANGER_CLUSTER="east")

    assert (done.returncode, done.stdout) == (0, "node/n9 created\n")
    assert call("--store", where, "--cluster", "east", "get", "no", "-o", "name").stdout == "node/n9\n"


def test_sqlite_url_and_file_path_open_the_same_store(folder: Path) -> None:
    url = f"sqlite:///{folder / 'by-url.db'}"

    assert call("--store", url, "apply", "-f", "-", stdin=as_yaml(node("n1"))).returncode == 0
    assert call("--store", "by-url.db", "get", "no", "-o", "name").stdout == "node/n1\n"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("closing", "words", "code"),
    [
        pytest.param(">&-", "get pods", 0, id="output, of a table"),
        pytest.param(">&-", "log export", 0, id="output, of bytes"),
        pytest.param("<&-", "apply -f -", 2, id="input"),
        pytest.param("2>&-", "get pod x", 2, id="errors"),
    ],
)
def test_closed_stdin_stdout_or_stderr_does_not_crash_a_command(
    memory_cluster: MemoryCluster, closing: str, words: str, code: int
) -> None:
    """As a service manager may start a command."""
    script = f'exec "$@" {words} {closing}'
    done = subprocess.run(
        ["sh", "-c", script, "sh", *PYTHON],
        capture_output=True,
        text=True,
        timeout=LONG,
        env=environment(),
        check=False,
    )

    assert done.returncode == code
    assert "a bug in ganger" not in done.stderr


@pytest.mark.slow
@pytest.mark.parametrize("words", [["log", "export"], ["history", "pg", "big"], ["get", "pods"]])
def test_broken_output_pipe_exits_141_without_an_error_message(
    memory_cluster: MemoryCluster, words: list[str]
) -> None:
    pipe = subprocess.Popen(
        [*PYTHON, *words], stdout=subprocess.PIPE, stderr=subprocess.PIPE, env=environment()
    )
    assert pipe.stdout is not None
    assert pipe.stderr is not None
    pipe.stdout.close()

    assert pipe.stderr.read() == b""
    assert pipe.wait(LONG) == 141
    pipe.stderr.close()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("number", "code"),
    [pytest.param(signal.SIGINT, 130, id="Ctrl-C"), pytest.param(signal.SIGTERM, 0, id="SIGTERM")],
)
def test_run_stops_on_sigint_or_sigterm_and_releases_its_lease(
    folder: Path, number: signal.Signals, code: int
) -> None:
    memory_cluster = MemoryCluster(folder).apply(node("n1"), pod("a"))
    process = subprocess.Popen(
        [*PYTHON, "run"], stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True, env=environment()
    )
    assert process.stdout is not None
    first = process.stdout.readline()
    process.send_signal(number)
    rest, err = process.communicate(timeout=LONG)
    memory_cluster.store.close()

    assert first.endswith("Pod/default/a scheduled: 1 bound\n")
    assert (process.returncode, rest, err) == (code, "", "")
    assert call("run", "--until-settled").returncode == 0  # the lease was given back


@pytest.mark.slow
def test_run_exits_141_when_its_output_pipe_is_closed(folder: Path) -> None:
    memory_cluster = MemoryCluster(folder).apply(node("n1"), pod("a"))
    process = subprocess.Popen(
        [*PYTHON, "run"], stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True, env=environment()
    )
    assert process.stdout is not None
    process.stdout.close()
    assert process.stderr is not None
    assert process.stderr.read() == ""
    assert process.wait(LONG) == 141
    process.stderr.close()
    memory_cluster.store.close()


@pytest.mark.slow
def test_colour_is_used_only_on_terminals_and_respects_no_color(
    memory_cluster: MemoryCluster, ganger: Ganger
) -> None:
    plain = ganger.out("get", "pg", "--at", memory_cluster.position)
    words = ("get", "pg", "--at", memory_cluster.position)

    assert "\x1b[" not in plain
    assert "\x1b[31mUnschedulable" in terminal_output(*words)
    assert terminal_output(*words, NO_COLOR="1").replace("\r\n", "\n") == plain
    assert terminal_output(*words, TERM="dumb").replace("\r\n", "\n") == plain
    assert "\x1b[" not in terminal_output("why", "pg/big", NO_COLOR="1")


def test_unexpected_exception_prints_one_line_and_exits_2(folder: Path) -> None:
    broken = (
        "import ganger.cli.commands.version as v; v.command.callback = lambda: {}['x'];"
        "from ganger.cli.main import main; main()"
    )
    done = subprocess.run(
        [sys.executable, "-c", broken, "version"],
        capture_output=True,
        text=True,
        env=environment(),
        check=False,
    )

    assert (done.returncode, done.stdout) == (2, "")
    assert done.stderr == (
        "error: a bug in ganger: KeyError: 'x' (GANGER_TRACEBACK=1 shows where)."
        " If `why` fails for a job, `ganger reproduce JOB --redact` prints a small file"
        " to attach to a bug report\n"
    )


@pytest.mark.parametrize("shell", ["bash", "zsh", "fish"])
def test_completion_prints_a_script_for_bash_zsh_and_fish(folder: Path, shell: str) -> None:
    assert "_GANGER_COMPLETE" in call("completion", shell).stdout


@pytest.mark.parametrize(
    ("words", "last", "found"),
    [
        pytest.param("ganger ", "1", ["apply", "get"], id="commands"),
        pytest.param("ganger ver", "1", ["version"], id="a command"),
        pytest.param("ganger get podg", "2", ["podgroup"], id="a kind"),
        pytest.param("ganger log ", "2", ["head", "verify", "export", "import"], id="below a command"),
        pytest.param("ganger get -o ", "3", ["json", "yaml"], id="a choice"),
    ],
)
def test_shell_completion_offers_commands_kinds_and_choices(
    folder: Path, words: str, last: str, found: list[str]
) -> None:
    done = call(COMP_WORDS=words, COMP_CWORD=last, _GANGER_COMPLETE="bash_complete")

    offered = [line.partition(",")[2] for line in done.stdout.splitlines()]
    assert [each for each in offered if each in found] == found or set(found) <= set(offered)


UNREAD = {
    "fastapi",
    "pydantic",
    "uvicorn",
    "httpx",
    "hypothesis",
    "alembic",
    "jsonpatch",
    "ganger.domain.devices.cel.compiler",
    "ganger.interpreting.workloads.gang_systems",
    "sqlalchemy.dialects.postgresql",
}
"""What no command needs that reads an SQLite file of today."""
DECIDING = {
    "ganger.interpreting.admission.admit",
    "ganger.explaining.explain",
    "ganger.domain.cycle",
    "ganger.domain.scheduling.preemption",
}
PLUGINS = {"ganger.domain.nodes.plugins.registry", "ganger.domain.devices.cel"}
EXPLAINING = {"ganger.interpreting.describing.figures"}
SQL = {"sqlalchemy", "sqlite3"}
OTHER_FORMATS = {"yaml", "ganger.sources.reading.audit_logs"}
CLUSTERS = ROOT / "examples" / "clusters"


@pytest.mark.slow(one_in=7)
@pytest.mark.parametrize(
    ("words", "spared"),
    [
        pytest.param(
            ["version"],
            UNREAD | {"sqlalchemy", "numpy", "rich", "yaml", "msgspec"},
            id="version",
        ),
        pytest.param(["get", "pods"], UNREAD | DECIDING | PLUGINS | EXPLAINING | {"rich", "yaml"}, id="get"),
        pytest.param(["queue"], UNREAD | DECIDING | {"yaml"}, id="queue"),
        pytest.param(["history", "pod", "held"], UNREAD | DECIDING, id="history"),
        pytest.param(
            ["why", "pod", "held", "--deadline", "0"],
            UNREAD | {"ganger.interpreting.admission.admit", "yaml"},
            id="why",
        ),
        pytest.param(
            ["why", "pg", "big"],
            UNREAD | {"yaml", "ganger.interpreting.admission.api_types.kube_scheduler"},
            id="why, and what would help",
        ),
        pytest.param(["log", "head"], UNREAD | DECIDING | {"rich"}, id="log head"),
    ],
)
def test_commands_do_not_import_modules_they_do_not_need(
    memory_cluster: MemoryCluster, words: list[str], spared: set[str]
) -> None:
    assert not spared & modules_after(words)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("words", "file"),
    [
        pytest.param(["why", "llm"], "native.json", id="why"),
        pytest.param(["why", "-A"], "kueue.json", id="why -A"),
    ],
)
def test_why_on_a_json_dump_imports_no_sql_yaml_or_gpu_policy(words: list[str], file: str) -> None:
    loaded = modules_after([*words, "-f", str(CLUSTERS / file)])

    assert not (SQL | OTHER_FORMATS | {"ganger.domain.scheduling.gpu.policy"}) & loaded


@pytest.mark.slow
def test_why_on_a_running_cluster_imports_no_sql_modules(tmp_path: Path) -> None:
    with small_cluster(ScriptedApiServer()).running() as server:
        loaded = modules_after(["why", "-A", "--kubeconfig", str(write_kubeconfig(tmp_path, server.url))])

    assert not SQL & loaded


def modules_after(words: list[str]) -> set[str]:
    """The modules that a new process has after the command, which must have answered."""
    return set(printed_at_exit("*sys.modules", words).split())


def printed_at_exit(expression: str, words: list[str]) -> str:
    code = f"import atexit, gc, sys; atexit.register(lambda: print('\\n', {expression})); {MAIN[1]}"
    done = subprocess.run(
        [sys.executable, "-c", code, *words], capture_output=True, text=True, env=environment(), check=False
    )
    assert done.returncode in (0, 1), done.stderr
    assert "Traceback" not in done.stderr
    return done.stdout.splitlines()[-1].strip()


@pytest.mark.slow
def test_a_small_question_imports_only_a_part_of_what_its_modules_name(memory_cluster: MemoryCluster) -> None:
    loaded = modules_after(["why", "pg", "big"])

    assert len([name for name in loaded if name.startswith("ganger.")]) < 700
    assert not {"multiprocessing", "importlib.metadata", "rich.pretty"} & loaded


@pytest.mark.slow
def test_a_small_question_does_not_pause_to_collect_garbage(memory_cluster: MemoryCluster) -> None:
    collections = "sum(each['collections'] for each in gc.get_stats())"

    assert printed_at_exit(collections, ["why", "pg", "big"]) == printed_at_exit(collections, ["version"])


@pytest.mark.slow
@pytest.mark.parametrize("command", ["serve", "record", "schedule"])
def test_a_command_that_keeps_running_imports_its_code_at_the_start(command: str) -> None:
    assert printed_at_exit("sys.get_lazy_imports()", [command, "--help"]) == "normal"


@pytest.mark.slow
def test_every_deferred_name_can_be_imported() -> None:
    code = """
import importlib, pkgutil, sys
from ganger.cli.deferred_imports import defer_imports
defer_imports()
import ganger
found = [each.name for each in pkgutil.walk_packages(ganger.__path__, "ganger.")]
for name in reversed([each for each in found if not each.startswith("ganger.migrations.")]):
    module = importlib.import_module(name)
    for attribute in list(vars(module)):
        getattr(module, attribute)
print(len(found))
"""
    assert int(subprocess.check_output([sys.executable, "-c", code], env=environment())) > 1000


@pytest.mark.slow
@pytest.mark.skipif(sys.platform != "linux", reason="counts the threads in /proc")
def test_a_command_that_reads_starts_no_threads(memory_cluster: MemoryCluster, monkeypatch) -> None:
    monkeypatch.delenv("OPENBLAS_NUM_THREADS")  # the command must set it itself
    counting = (
        "import atexit, os; atexit.register(lambda: print(len(os.listdir('/proc/self/task'))));"
        "from ganger.cli.main import main; main()"
    )

    printed = subprocess.check_output([sys.executable, "-c", counting, "get", "pods"], env=environment())

    assert printed.splitlines()[-1] == b"1"


@pytest.mark.slow
def test_serve_schedules_a_pod_applied_by_a_client_and_stops_on_sigterm(folder: Path) -> None:
    server = subprocess.Popen(
        [*PYTHON, "serve", "--port", "0"], stderr=subprocess.PIPE, stdout=subprocess.PIPE, text=True,
        env=environment(),
    )  # fmt: skip
    assert server.stderr is not None
    url = next(line.split()[-1] for line in server.stderr if "serving cluster" in line)
    manifests = as_yaml(node("n1"), pod("a"))

    assert (
        call("apply", "--server", url, "-f", "-", stdin=manifests).stdout
        == "node/n1 created\npod/a created\n"
    )
    deadline = time.monotonic() + LONG
    while call("why", "--server", url, "pod/a").returncode and time.monotonic() < deadline:
        pass
    assert call("get", "--server", url, "pod", "a").stdout.split()[-3:-1] == ["<none>", "n1"]
    server.send_signal(signal.SIGTERM)
    server.communicate(timeout=LONG)
    assert server.returncode == 0
    assert call("get", "pod", "a", "-o", "name").stdout == "pod/a\n"
    gone = call("get", "--server", url, "pods")
    assert (gone.returncode, gone.stderr) == (
        2,
        f"error: the server {url} cannot be reached: Connection refused\n",
    )
