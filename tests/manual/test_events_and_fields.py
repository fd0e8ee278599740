"""Generates events.md, fields.md, the routes of api.md and the samples of log-format.md."""

import json
import re

import pytest
from pydantic.alias_generators import to_camel

from ganger.api.app import create_app
from ganger.api.response_schemas import described_schemas, mark_defaults_as_required
from ganger.api.routers.whatif import WhatIfRequest
from ganger.api.schemas import request_body_schema
from ganger.audit.all_periods.rows import PeriodRows
from ganger.cli.root_command import ganger as command_line
from ganger.cli.verification import Verification
from ganger.domain.events import PAYLOADS, VERSIONS, Added, Deleted, Updated
from ganger.domain.events.envelope import Envelope
from ganger.plan.job_sets import GoalRun
from ganger.plan.plan import CapacityPlan, GoalRecordedWaits
from ganger.replay.steps import Step
from ganger.report.totals import CAUSE_COLUMNS, GROUPINGS, report_columns
from ganger.store.retention.sizes import StoreSize
from support.manual.markdown import REFERENCE, table, with_generated
from support.manual.schema_tables import description, field_table, link, names_in, type_of, with_parts
from support.paths import REPO
from support.releases import surface
from support.running.api_world import GANGER_V1

ANSWERS = {
    "why": ["Brief", "Explanation", "UnstartedJobs"],
    "history": ["HistoryEntry", "EntryPage", "LogPage", "StoryPage"],
    "rejections": ["RejectionPage", "RejectionCounts"],
    "periods": ["PeriodRows"],
    "changes": ["Changes"],
    "report": ["Report"],
    "whatif": ["WhatIf", "WhatIfRequest", "TriedHelp"],
    "plan": ["CapacityPlan", "GoalRun", "GoalRecordedWaits"],
    "quota": ["QuotaListing"],
    "queue": ["QueueListing"],
    "timeline": ["Timeline"],
    "diff": ["StateDifference"],
    "disagreements": ["DisagreementList"],
    "replay": ["ReplayResult", "Step"],
    "get": ["Object", "ObjectList"],
    "reproduce": [],
    "config show": ["Configuration"],
    "log verify": ["Verification"],
    "db size": ["StoreSize"],
}
"""The structs of each command's section."""
WITHOUT_A_ROUTE = (CapacityPlan, PeriodRows, GoalRun, GoalRecordedWaits, StoreSize, Verification, Step)
SHARED_WITH_ROUTES = ("Outlook", "PeriodActivity")
BASES = {"Explanation": "Brief", "GoalRun": "RunFigures", "GoalRecordedWaits": "RecordedWaits"}


@pytest.fixture(scope="module")
def openapi():
    return create_app(None).openapi()


def own_routes(openapi):
    for path, operations in openapi["paths"].items():
        if path.startswith(GANGER_V1):
            for method, operation in operations.items():
                yield f"{method.upper()} {path.removeprefix(GANGER_V1) or '/'}", operation


def test_events_page_is_current(golden_page):
    shared = (Added, Updated, Deleted)
    schemas = described_schemas([*PAYLOADS.values(), *shared])
    parts, seen = {}, set()
    for payload in (*(each for each in PAYLOADS.values() if not issubclass(each, shared)), *shared):
        texts = parts.setdefault(payload.__module__.rpartition(".")[2], [])
        for name in with_parts([payload.__name__], schemas, seen):
            heading = "###" if name == payload.__name__ else "####"
            version = f" The current version is {VERSIONS[name]}." if VERSIONS.get(name, 1) > 1 else ""
            texts += [
                f"{heading} {name}\n\n{description(schemas[name])}{version}\n",
                field_table(schemas[name]),
            ]
        if payload in shared:
            names = [name for name, each in PAYLOADS.items() if issubclass(each, payload)]
            rows = [[f"`{name}`", description(schemas[name])] for name in names]
            texts.append(table(["type with these fields", "what happened"], rows))
    page = REFERENCE / "events.md"
    golden_page(page, with_generated(page, {name: "\n".join(texts) for name, texts in parts.items()}))


def test_each_command_with_json_or_csv_output_has_a_section():
    flags = "\n".join(surface.commands(command_line))
    assert set(re.findall(r"flag ganger (.+) -o=json", flags)) == set(ANSWERS)
    assert set(re.findall(r"flag ganger (.+) -o=csv", flags)) == {"report", "rejections", "periods"}


def struct_text(name, schemas, section):
    schema = schemas[name]
    text = ("" if name.lower() == section else f"### {name}\n\n") + description(schema)
    if "enum" in schema:
        return f"{text}\n\nAll values: {type_of(schema)}.\n"
    if base := BASES.get(name):
        own = field_table(schema, without=schemas[base]["properties"].keys() - {"kind"})
        return f"{text}\nIt has all fields of {link(base)}, and these:\n\n{own}"
    return f"{text}\n\n{field_table(schema)}"


def csv_table(schemas):
    rows = []
    for column in dict.fromkeys(column for by in GROUPINGS for column in report_columns(by)):
        field = schemas["ReportGroup"]["properties"].get(to_camel(column))
        if column in CAUSE_COLUMNS:
            field = {"type": "integer", "description": f"The stops with the cause `{CAUSE_COLUMNS[column]}`."}
        elif column == "gpus":
            field = {"type": "integer", "description": "`exact_gpus`, rounded up. Only with `by=job`."}
        elif field is None:
            _, figure, unit = column.split("_")
            field = schemas["WaitHours" if unit == "hours" else "WaitFigures"]["properties"][figure]
        rows.append([f"`{column}`", type_of(field), field["description"]])
    return table(["column", "type", "meaning"], rows)


def test_fields_page_is_current(openapi, golden_page):
    schemas = openapi["components"]["schemas"] | {"WhatIfRequest": request_body_schema(WhatIfRequest)}
    for name, schema in described_schemas(WITHOUT_A_ROUTE).items():
        if name in SHARED_WITH_ROUTES:
            assert schemas[name]["enum"] == schema["enum"]
            continue
        assert name not in schemas
        schemas[name] = mark_defaults_as_required(schema)
    del schemas["GroupWaits"]["properties"]["neverStarted"]  # as `CapacityPlan.as_json` does
    sections = ANSWERS | {"Other routes": names_in(list(own_routes(openapi)))}
    parts, seen = {"csv": csv_table(schemas)}, {"Envelope"}
    for section, roots in sections.items():
        names = with_parts(roots, schemas, seen)
        if roots:
            parts[section] = "\n".join(struct_text(name, schemas, section) for name in names)
    page = REFERENCE / "fields.md"
    text = with_generated(page, parts)
    headings = re.findall(r"^#+ (.*)", text.lower(), re.MULTILINE)
    assert len(headings) == len(set(headings)), "two structs or sections have the same anchor"
    golden_page(page, text)


def test_table_of_routes_is_current(openapi, golden_page):
    rows = [
        [
            f"`{route}`",
            operation["summary"],
            ", ".join(
                f"`{each['name']}`" for each in operation.get("parameters", ()) if each["in"] == "query"
            ),
            " or ".join(
                link(name, "fields.md") for name in dict.fromkeys(names_in(operation["responses"]["200"]))
            )
            or "[a log file](log-format.md#the-file)",
        ]
        for route, operation in own_routes(openapi)
    ]
    page = REFERENCE / "api.md"
    golden_page(
        page, with_generated(page, {"routes": table(["route", "what", "parameters", "answer"], rows)})
    )


def test_samples_of_the_log_format_are_lines_of_a_real_log(golden_page):
    header, *rows = (REPO / "examples/incidents/too-few-gpus.jsonl").read_text().splitlines()
    row = next(row for row in rows if json.loads(row)["event"]["type"] == "PodBound")
    line = row.partition('"event":')[2].removesuffix("}")
    fields = field_table(mark_defaults_as_required(described_schemas([Envelope])["Envelope"]))
    parts = {"event": f"```json\n{line}\n```\n\n{fields}", "header": f"```json\n{header}\n```"}
    page = REFERENCE / "log-format.md"
    golden_page(page, with_generated(page, parts))
