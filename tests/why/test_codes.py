"""A finding's code is spelled out only in the checks and in `Code`, so that no copy of it goes stale."""

import ast
import re
from pathlib import Path

from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.finding import Stage
from ganger.why.checks.registry import checks_of
from support.paths import REPO

CODE = re.compile(rf"(?:{'|'.join(Stage)})\.[a-z][A-Za-z]*")
IN_QUOTES = re.compile(rf"[\"']({CODE.pattern})[\"']")
DECLARED = {value for name, value in vars(Code).items() if name.isupper()}
OF_CHECKS = {code for stage in Stage for check in checks_of(stage) for code in check.codes}
OF_RUNNER = {Code.CONTROLLER_PODS_NOT_READ, Code.CONTROLLER_CHECK_FAILED}
STAGE_FOLDERS = {REPO / "ganger" / "why" / "checks" / stage for stage in Stage}
LISTS_OF_CODES = {REPO / "ganger/interpreting/findings" / name for name in ("codes.py", "cause_titles.py")}
"""Other tests compare each of these lists with the codes of the checks."""


def bare_codes(path: Path) -> set[str]:
    found = set(IN_QUOTES.findall(text := path.read_text()))
    if found and path.suffix == ".py":  # a comment or a docstring may quote a code
        found &= {each.value for each in ast.walk(ast.parse(text)) if isinstance(each, ast.Constant)}
    return found


def test_finding_code_literals_occur_only_in_checks_and_lack_a_constant():
    wrong = {}
    for folder in ("api", "domain", "ganger", "store"):
        for path in (REPO / folder).rglob("*"):
            if path.suffix in (".py", ".html", ".js") and path.resolve() not in LISTS_OF_CODES:
                allowed = set() if STAGE_FOLDERS.isdisjoint(path.parents) else OF_CHECKS - DECLARED
                if codes := bare_codes(path) - allowed:
                    wrong[str(path.relative_to(REPO))] = codes
    assert wrong == {}


def test_each_code_constant_belongs_to_a_check_or_the_runner():
    assert {*OF_RUNNER, Code.SCHEDULING_REPORTED} == DECLARED - OF_CHECKS
