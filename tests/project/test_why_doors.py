"""The modules of `why` that other folders may import."""

import re
import tomllib
from pathlib import Path

import ganger.why

PYPROJECT = Path(__file__).parents[2] / "pyproject.toml"


def test_the_docstring_of_why_names_the_modules_that_its_contract_allows() -> None:
    contracts = tomllib.loads(PYPROJECT.read_text())["tool"]["importlinter"]["contracts"]
    (contract,) = (each for each in contracts if each["id"] == "why-doors")
    allowed = {each.partition(" -> ganger.why.")[2] for each in contract["ignored_imports"]}

    paths = re.findall(r"^- `([\w/]+)\.py`: \w", ganger.why.__doc__ or "", re.MULTILINE)

    assert {each.replace("/", ".") for each in paths} == allowed
