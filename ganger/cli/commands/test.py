"""`ganger test`."""

import re
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from tempfile import TemporaryDirectory
lazy from xml.etree import ElementTree

import click

from ganger.questions.errors import CannotDo
from ganger.questions.notes import progress_bar
from ganger.simulate.scenarios import Scenario, ScenarioReport, find_scenarios, run_scenario
lazy from ganger.cli.atomic_write import protect_inputs_and_stores, write_atomically
lazy from ganger.cli.file_kinds import TEST_REPORT
lazy from ganger.store.engine import open_store

KeywordMatcher = Callable[[str], bool]

_TOKEN = re.compile(r"\s*([()]|[^\s()]+)")


def parse_keyword_expression(text: str) -> KeywordMatcher:
    """Parse `-k` as pytest does: words that a name contains, joined by and, or, not.

    The result tests lower-case names. Raises ValueError for a malformed expression.
    """
    tokens = _Tokens(text)
    test = _parse_or_expression(tokens)
    if tokens.next is not None:
        raise ValueError(f"{text!r} is not valid from {tokens.next!r} on")
    return test


class _Tokens:
    """A token stream over a `-k` expression; `next` is the upcoming token, or None at the end."""

    def __init__(self, text: str) -> None:
        self._tokens: Iterator[str] = iter(_TOKEN.findall(text))
        self._text = text
        self.next = next(self._tokens, None)

    def take(self) -> str:
        taken = self.next
        if taken is None:
            raise ValueError(f"{self._text!r} is incomplete")
        self.next = next(self._tokens, None)
        return taken

    def skip_if_next_is(self, token: str) -> bool:
        if self.next != token:
            return False
        self.take()
        return True


def _parse_or_expression(tokens: _Tokens) -> KeywordMatcher:
    tests = [_parse_and_expression(tokens)]
    while tokens.skip_if_next_is("or"):
        tests.append(_parse_and_expression(tokens))
    return lambda name: any(test(name) for test in tests)


def _parse_and_expression(tokens: _Tokens) -> KeywordMatcher:
    tests = [_parse_operand(tokens)]
    while tokens.skip_if_next_is("and"):
        tests.append(_parse_operand(tokens))
    return lambda name: all(test(name) for test in tests)


def _parse_operand(tokens: _Tokens) -> KeywordMatcher:
    if tokens.skip_if_next_is("not"):
        test = _parse_operand(tokens)
        return lambda name: not test(name)
    if tokens.skip_if_next_is("("):
        test = _parse_or_expression(tokens)
        if not tokens.skip_if_next_is(")"):
            raise ValueError("a parenthesis is not closed")
        return test
    word = tokens.take().lower()
    return lambda name: word in name


def _parse_keywords_option(
    context: click.Context, parameter: click.Parameter, text: str | None
) -> KeywordMatcher:
    try:
        return (lambda name: True) if text is None else parse_keyword_expression(text)
    except ValueError as error:
        raise click.BadParameter(str(error), context, parameter) from error


@click.command()
@click.argument("paths", metavar="PATH...", nargs=-1, required=True, type=click.Path(path_type=Path))
@click.option(
    "-k",
    "wanted",
    metavar="WORDS",
    callback=_parse_keywords_option,
    help="Only scenarios whose path, name or features contain WORDS; combine them with and, or, not.",
)
@click.option("-v", "--verbose", is_flag=True, help="Print a line for each scenario, not only for failures.")
@click.option("--junit", metavar="FILE", type=click.Path(path_type=Path), help="Also write a JUnit file.")
def command(paths: tuple[Path, ...], wanted: KeywordMatcher, verbose: bool, junit: Path | None) -> int:
    """Run scenario files.

    Each scenario runs in its own cluster and in virtual time. The store does not change.
    Exit code 0: all passed; 1: some failed.
    """
    found = list(find_scenarios(paths))
    if junit is not None:
        protect_inputs_and_stores(junit, (scenario.path for scenario in found))
    scenarios = [scenario for scenario in found if wanted(_searchable_text(scenario))]
    if not scenarios:
        raise CannotDo(f"-k selects none of {len(found)} scenarios" if found else "no scenario found")
    reports = _run_scenarios(scenarios, verbose=verbose)
    if junit is not None:
        write_junit_xml(junit, reports)
    failed = sum(not report.passed for report in reports)
    print(f"{len(reports) - failed} passed, {failed} failed")
    return 1 if failed else 0


def _run_scenarios(scenarios: Sequence[Scenario], *, verbose: bool) -> list[ScenarioReport]:
    reports = []
    with TemporaryDirectory() as folder, progress_bar("running") as bar:
        store = open_store(str(Path(folder) / "scenarios.db"), create=True, durable=False)
        try:
            for number, scenario in enumerate(scenarios, 1):
                report = run_scenario(store, scenario, f"scenario-{number}")
                _print_scenario_result(report, verbose=verbose)
                reports.append(report)
                bar(number, len(scenarios))
        finally:
            store.close()
    return reports


def _print_scenario_result(report: ScenarioReport, *, verbose: bool) -> None:
    scenario = report.scenario
    if not report.passed:
        faults = "; ".join(" ".join(fault.split()) for fault in report.faults)
        print(f"FAILED {scenario.path}: {scenario.name}: {faults}")
    elif verbose:
        print(f"PASSED {scenario.path}: {scenario.name} ({report.seconds:.2f}s)")


def _searchable_text(scenario: Scenario) -> str:
    return " ".join((str(scenario.path), scenario.name, *scenario.features)).lower()


def write_junit_xml(path: Path, reports: Sequence[ScenarioReport]) -> None:
    suite = ElementTree.Element(
        "testsuite",
        name="ganger",
        tests=str(len(reports)),
        failures=str(sum(not report.passed for report in reports)),
        errors="0",
        skipped="0",
        time=f"{sum(report.seconds for report in reports):.3f}",
    )
    for report in reports:
        scenario = report.scenario
        case = ElementTree.SubElement(
            suite,
            "testcase",
            classname=".".join(scenario.path.with_suffix("").parts),
            name=scenario.name,
            time=f"{report.seconds:.3f}",
        )
        if not report.passed:
            failure = ElementTree.SubElement(case, "failure", message=report.faults[0])
            failure.text = "\n".join(report.faults)
    suites = ElementTree.Element("testsuites")
    suites.append(suite)
    ElementTree.indent(suites)
    with write_atomically(path, TEST_REPORT) as part:
        ElementTree.ElementTree(suites).write(part, encoding="utf-8", xml_declaration=True)
