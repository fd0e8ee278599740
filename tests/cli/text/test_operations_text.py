"""The text of `ganger changes`, for an answer with every part."""

import pytest
from msgspec.structs import replace

from ganger.changes.items import Changes, HurtJob, JobHarm, ListedOperation
from ganger.cli.console import PIPE, Screen
from ganger.cli.text.operations import render_operations
from ganger.interpreting.describing.figures.references import LogMoment

END = LogMoment(position=4000, time="2026-03-03T07:00:00Z")


def jobs(harm, *keys):
    return tuple(HurtJob(job=f"Job/{key}", harm=harm, at=END, cause="it fits nowhere") for key in keys)


def operation(position, since, until, writer, summary, hurt):
    times = {"since": f"2026-03-{since}:00Z", "until": f"2026-03-{until}:00Z"}
    return ListedOperation(position=position, writer=writer, summary=summary, hurt=hurt, **times)


ONCE = jobs(JobHarm.IF_SUBMITTED_AGAIN, "ads/once")
SWEEP = jobs(JobHarm.CANNOT_START, *(f"vision/sweep-{number}" for number in range(9)))
MIXED = (*ONCE, *jobs(JobHarm.NEXT_RUN, "nlp/dense"), *jobs(JobHarm.STOPPED, "nlp/wide", "nlp/tp"))
CORDON = operation(3410, "03T03:10", "03T03:10", "mei", "node h100-02 was cordoned", MIXED)
NIGHT = Changes(
    since=LogMoment(position=800, time="2026-03-02T18:00:00Z"),
    until=END,
    any_hurt=True,
    progress=None,
    operations=(
        operation(850, "02T19:00", "02T19:00", None, "PriorityClass low was deleted", ONCE),
        operation(
            912, "02T21:02", "02T21:20", "terraform", "8 nodes with pool=a100 were drained and deleted", SWEEP
        ),
        replace(CORDON, taken_back="2026-03-03T04:00:00Z"),
    ),
    other_operations=140,
    earlier_operations=(operation(None, "01T09:00", "01T09:00", None, "a queue was updated", SWEEP[:1]),),
    unexplained=jobs(JobHarm.CANNOT_START, "ads/typo"),
    notes=("The record begins at 2026-03-01T08:00:00Z.",),
)
LABELS = {"WHAT", "EFFECT", "effect:"}


def text_of(answer, screen=PIPE):
    return render_operations(answer, screen, "ganger changes POSITION").plain


@pytest.mark.parametrize("zone", ["JST-9"], indirect=True)
def test_times_are_in_the_zone_in_which_since_is_read(zone):
    assert "Period: 3 Mar 03:00 to 16:00 JST" in text_of(NIGHT)
    assert "06:02-06:20" in text_of(NIGHT)


def test_the_first_line_names_a_single_change_with_its_worst_harm():
    headline = text_of(replace(NIGHT, operations=(CORDON,))).splitlines()[0]
    assert (
        headline
        == "Node h100-02 was cordoned, and nlp/wide, nlp/tp were stopped (2 more jobs were affected)."
    )


@pytest.mark.usefixtures("zone")
def test_golden_text_in_each_layout(golden):
    screens = (Screen(130), Screen(80), Screen(50), PIPE)
    golden("operations", "\n".join(f"# {screen}\n{text_of(NIGHT, screen)}\n" for screen in screens))


@pytest.mark.parametrize("width", [40, 70, 80, 108, 200])
def test_each_width_fits_and_loses_no_word(width):
    text = text_of(NIGHT, Screen(width))
    assert max(map(len, text.splitlines())) <= width
    assert set(text.split()) - LABELS == set(text_of(NIGHT).split()) - LABELS


@pytest.mark.parametrize("operations", [(), NIGHT.operations])
def test_incomplete_answer_claims_nothing_without_saying_so(operations):
    text = text_of(replace(NIGHT, operations=operations, unexamined=("A gap is open.",)), Screen(200))
    (claim,) = (line for line in text.splitlines() if "no harm found" in line.lower())
    assert "in what was examined" in claim or "incomplete" in claim
    assert "the search was incomplete" in text.splitlines()[0]
    assert text.count("incomplete") == 1
    assert "No change explains" not in text
    assert "Not examined: A gap is open." in text


@pytest.mark.parametrize(
    ("zone", "since", "until", "expected"),
    [
        ("UTC0", "2026-03-02T23:50", "2026-03-03T00:20", "2 Mar 23:50 to 3 Mar 00:20"),
        ("UTC0", "2026-03-03T06:10", "2026-03-03T06:10", "3 Mar 06:10"),
        ("UTC0", "2025-03-03T06:10", "2025-03-03T06:20", "3 Mar 2025 06:10-06:20"),
        ("CET-1CEST,M3.5.0,M10.5.0/3", "2025-10-26T00:30", "2025-10-26T00:30", "26 Oct 02:30 CEST"),
        (
            "CET-1CEST,M3.5.0,M10.5.0/3",
            "2025-10-26T00:30",
            "2025-10-26T01:30",
            "26 Oct 02:30 CEST to 26 Oct 02:30",
        ),
    ],
    indirect=["zone"],
)
def test_the_time_of_a_change_can_mean_only_one_moment(zone, since, until, expected):
    change = replace(CORDON, since=f"{since}:00Z", until=f"{until}:00Z")
    assert f"3410  {expected}  " in text_of(replace(NIGHT, operations=(change,)))


@pytest.mark.usefixtures("zone")
def test_a_period_of_a_year_names_the_year():
    since = LogMoment(position=1, time="2025-03-03T06:00:00Z")
    assert "Period: 3 Mar 2025 06:00 to 3 Mar 2026 07:00 UTC" in text_of(replace(NIGHT, since=since))
