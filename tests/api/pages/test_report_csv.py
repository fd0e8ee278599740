"""The page "Report" offers the file of `ganger report -o csv`."""

import csv

import pytest

from ganger.cli.main import run
from support.pages.html_pages import Page
from support.pages.served_examples import serve_incident
from support.paths import REPO

MOMENT = "2026-03-02T10:20:00Z"


@pytest.mark.parametrize(
    ("query", "flags"),
    [
        ("", []),
        ("by=job&namespace=research", ["--by", "job", "-n", "research"]),
        (f"label=team&since={MOMENT}", ["--by", "label=team", "--since", MOMENT]),
        (f"until={MOMENT}", ["--until", MOMENT]),
    ],
)
def test_link_gives_the_csv_of_the_command(api, capsys, query, flags):
    prefix = serve_incident(api, "too-few-gpus")
    (link,) = (
        each for each in Page(api.client.get(f"{prefix}/ui/report?{query}").text).links if ".csv" in each
    )
    reply = api.client.get(link).raise_for_status()
    assert (
        run(["report", "-f", str(REPO / "examples/incidents/too-few-gpus.jsonl"), "-o", "csv", *flags]) == 0
    )
    assert reply.text == capsys.readouterr().out
    assert len(reply.text.splitlines()) > 1
    assert reply.headers["content-type"] == "text/csv; charset=utf-8"
    assert reply.headers["content-disposition"].startswith("attachment")


def test_the_csv_of_the_past_counts_a_wait_only_until_then(api):
    page = api.client.get(f"{serve_incident(api, 'too-few-gpus')}/ui/report?by=job&at={MOMENT}")
    (link,) = (each for each in Page(page.text).links if ".csv" in each)
    rows = csv.DictReader(api.client.get(link).text.splitlines())
    (gang,) = (row for row in rows if row["name"] == "llama-pretrain")
    assert gang["wait_max_seconds"] == "480"  # it was created at 10:12, and waits until the log ends at 10:40


def test_wrong_grouping_gets_an_error_page(api):
    reply = api.client.get(f"{serve_incident(api, 'too-few-gpus')}/ui/report.csv?by=colour")
    assert reply.status_code == 400
    assert "colour" in Page(reply.text).text
