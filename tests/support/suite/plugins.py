"""What every run of the tests has: Hypothesis profiles, a time limit, the mark `slow`, and no test of
PostgreSQL, in a browser, of a real kube-apiserver, or with kubectl, helm or Prometheus skipped unseen.

Loaded by `-p support.suite.plugins` (pyproject.toml). Only HYPOTHESIS_PROFILE=soak draws fresh examples.
"""

import atexit
import gc
import os
import shutil
import signal
import tempfile
from collections import defaultdict
from collections.abc import Generator, Iterator
from contextlib import ExitStack
from itertools import count
from pathlib import Path

import pytest
from hypothesis import HealthCheck, settings
from hypothesis.internal.conjecture import providers

from support.suite import leftovers
from support.suite.programs import NO_POD_GROUPS, NOT_INSTALLED
from support.suite.quick import LONGEST, leads_to_quick_tests
from support.suite.rounds import SIZE, rounds

# Seeded: a commit is green or red, whoever runs it. How fast the machine is says nothing about a test.
settings.register_profile(
    "seeded",
    max_examples=rounds(10, full=100),
    deadline=None,
    derandomize=True,
    database=None,
    print_blob=True,
    suppress_health_check=[HealthCheck.too_slow],
)
settings.register_profile("soak", settings.get_profile("seeded"), derandomize=False)
settings.load_profile(os.environ.get("HYPOTHESIS_PROFILE") or "seeded")
# Hypothesis also draws the constants of all modules that are imported so far, and has no setting for that.
# The examples of a seed would then depend on the tests that the same process has run before.
providers._get_local_constants = lambda: providers._local_constants

os.environ.setdefault("PYTEST_TIMEOUT", str(rounds(600, full=1800)))  # seconds for each test
os.environ.setdefault("GOGC", "300")  # control planes live for seconds, and need not collect garbage so often
os.environ.setdefault("GOMAXPROCS", "1")  # the cores are busy, so their further threads would only spin
os.environ.setdefault("OPENBLAS_NUM_THREADS", "1")  # as the command does: idle threads wait in a loop

MEMORY = "/dev/shm"

NEEDED = ("postgres", "browser", "kube-apiserver", "kubectl", "helm", "prometheus", "promtool")
"""Words in the name of a test that CI must run, or in the reason why it was skipped."""

_FIXTURES_OF_REAL_SYSTEMS = frozenset({"chromium", "postgres"})
"""A test uses one of them directly, through another fixture, or by its name as a parameter."""


class NeededMustRun:
    """Fails the session if a skipped test has one of the words of `NEEDED`, unless it lacked PodGroups."""

    def __init__(self) -> None:
        self.skipped: list[str] = []

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        if report.skipped and not hasattr(report, "wasxfail"):
            self._record_skip(report.nodeid, report.longrepr)

    def pytest_collectreport(self, report: pytest.CollectReport) -> None:
        if report.skipped:
            self._record_skip(report.nodeid, report.longrepr)

    def _record_skip(self, nodeid: str, longrepr: object) -> None:
        reason = longrepr[2] if isinstance(longrepr, tuple) else longrepr  # not the path of the checkout
        if NO_POD_GROUPS not in str(reason) and any(word in f"{nodeid} {reason}".lower() for word in NEEDED):
            self.skipped.append(nodeid)

    def pytest_sessionfinish(self, session: pytest.Session) -> None:
        if self.skipped and session.exitstatus == pytest.ExitCode.OK:
            session.exitstatus = pytest.ExitCode.TESTS_FAILED

    def pytest_terminal_summary(self, terminalreporter: pytest.TerminalReporter) -> None:
        if self.skipped:
            terminalreporter.section("tests were skipped that CI must run", red=True)
            for nodeid in self.skipped:
                terminalreporter.line(nodeid)


class MissingPrograms:
    """Says in one line, instead of one for each test, what was left out for lack of a program."""

    @pytest.hookimpl(tryfirst=True)
    def pytest_report_teststatus(self, report: pytest.TestReport) -> tuple[str, str, str] | None:
        return ("left out", "s", "LEFT OUT") if self._missing_program(report) else None

    def pytest_terminal_summary(self, terminalreporter: pytest.TerminalReporter) -> None:
        if reports := terminalreporter.stats.get("left out"):
            programs = ", and ".join(sorted({self._missing_program(report) for report in reports}))
            terminalreporter.line(f"Left out {len(reports)} of the tests. To run them, install {programs}.")

    def _missing_program(self, report: pytest.TestReport) -> str:
        return report.longrepr[2].partition(NOT_INSTALLED)[2] if isinstance(report.longrepr, tuple) else ""


def pytest_collection_finish() -> None:
    gc.freeze()  # modules and tests stay to the end, so no collection of garbage needs to look through them


def _use_memory_for_temp_files() -> None:
    """No test then waits for a disk. TMPDIR names another place."""
    has_room = os.access(MEMORY, os.W_OK) and shutil.disk_usage(MEMORY).free > 8 << 30
    if has_room and not os.statvfs(MEMORY).f_flag & os.ST_NOEXEC and "TMPDIR" not in os.environ:
        os.environ["TMPDIR"] = tempfile.tempdir = MEMORY


@pytest.hookimpl(optionalhook=True, wrapper=True)
def pytest_xdist_auto_num_workers() -> Generator[None, int, int]:
    """One more than there are cores, since many tests wait for a server."""
    cores = yield
    return cores if "PYTEST_XDIST_AUTO_NUM_WORKERS" in os.environ else cores + 1


class TimeLimitExceeded(BaseException):
    """Ends a test. After an ordinary failure, Hypothesis would run the example again, without a limit."""


@pytest.hookimpl(optionalhook=True, wrapper=True)
def pytest_timeout_set_timer() -> Generator[None, object, object]:
    result = yield
    fail_test = signal.getsignal(signal.SIGALRM)

    def end_test(*arguments: object) -> None:
        try:
            fail_test(*arguments)
        except pytest.fail.Exception as failure:
            raise TimeLimitExceeded(failure.msg) from None

    if callable(fail_test):
        signal.signal(signal.SIGALRM, end_test)
    return result


def pytest_configure(config: pytest.Config) -> None:
    # A shell starts a background job with SIGINT ignored, and each process of a test would inherit that.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    gc.set_threshold(200_000)  # as the command does
    _use_memory_for_temp_files()
    config.addinivalue_line("markers", "slow(one_in, ci_one_in): smaller runs leave out cases of this test")
    if SIZE == "few":
        config.pluginmanager.register(MissingPrograms(), "missing-programs")
    else:
        config.pluginmanager.register(NeededMustRun(), "needed-must-run")


@pytest.hookimpl(tryfirst=True)
def pytest_sessionstart(session: pytest.Session) -> None:
    if leftovers.MARK not in os.environ:  # else this is a worker, or a run that a test has started
        stack = ExitStack()
        atexit.register(stack.close)  # after the handlers that end the servers of this process in order
        stack.enter_context(leftovers.swept_afterwards(session.config._tmp_path_factory.getbasetemp()))


def _is_chosen_by_name(config: pytest.Config) -> bool:
    names_file = any(word.endswith(".py") or "::" in word for word in config.args)
    return bool(names_file or config.getoption("keyword") or config.getoption("--rewrite-golden", False))


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    """Without a folder, a file or `-k`, the smallest size does not even import the other files."""
    is_default_run = config.args_source is pytest.Config.ArgsSource.TESTPATHS and not _is_chosen_by_name(
        config
    )
    return True if SIZE == "few" and is_default_run and not leads_to_quick_tests(collection_path) else None


def _needs_real_system(item: pytest.Item) -> bool:
    reasons = " ".join(mark.kwargs["reason"] for mark in item.iter_markers("skipif")).lower()
    if any(word in reasons for word in (*NEEDED, NO_POD_GROUPS.lower())):
        return True
    arguments = item.callspec.params.values() if hasattr(item, "callspec") else ()
    texts = (each for each in arguments if isinstance(each, str))
    return not _FIXTURES_OF_REAL_SYSTEMS.isdisjoint([*item.fixturenames, *texts])


def _is_slow_case_run(number: int, *, one_in: int = 0, ci_one_in: int = 1) -> bool:
    """Each size runs the cases of the smaller size too. Without `one_in`, `make test` runs no case."""
    is_quick = one_in > 0 and number % one_in == 0
    return is_quick or rounds(False, ci=number % ci_one_in == 0, full=True)


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Leave out what is too much for the size, unless tests or their files were chosen by name."""
    if _is_chosen_by_name(config):
        return
    numbers: defaultdict[str, Iterator[int]] = defaultdict(count)
    kept, left_out = [], []
    for item in items:
        mark = item.get_closest_marker("slow")
        number = next(numbers[item.nodeid.partition("[")[0]])
        is_run = mark is None or _is_slow_case_run(number, **mark.kwargs)
        (kept if is_run and not (SIZE == "few" and _needs_real_system(item)) else left_out).append(item)
    config.hook.pytest_deselected(items=left_out)
    items[:] = sorted(kept, key=lambda item: item.path.name != LONGEST)  # or the run would end with it alone
