"""docs/reference/job-kind.md describes the fields that a JobKind has."""

import re

import pytest
from msgspec.structs import fields

from ganger.interpreting.workloads.jobs.job_kind import JobKindSpec, RoleDeclaration
from support.manual.markdown import REFERENCE


@pytest.mark.parametrize(("head", "struct"), [("`spec`", JobKindSpec), ("a role", RoleDeclaration)])
def test_the_table_has_each_field_and_marks_the_required_fields(head, struct):
    page = (REFERENCE / "job-kind.md").read_text(encoding="utf-8")
    table = page.partition(f"| field of {head} |")[2].partition("\n\n")[0]
    rows = re.findall(r"^\| `(.+?)` \| (Required)?", table, re.MULTILINE)
    listed = {name: bool(required) for names, required in rows for name in names.split("`, `")}
    assert listed == {field.encode_name: field.required for field in fields(struct)}
