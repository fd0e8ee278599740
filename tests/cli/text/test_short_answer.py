"""The first lines of `why`, for findings of any number and length."""

import msgspec
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from ganger.cli.console import PIPE, Screen
from ganger.cli.text.why import render_why
from ganger.domain.kube.phrase import Audience
from ganger.interpreting.describing.figures.references import LogMoment, ObjectRef
from ganger.interpreting.describing.figures.verdicts import VerdictKind
from ganger.interpreting.findings.finding import Effect, Finding, Quoted, Topic
from ganger.interpreting.findings.shown import JobCounts, render_finding
from ganger.why.answer.explanation import Explanation, HelpfulChange, SchedulerVerdict
from support.suite.rounds import rounds

JOB = JobCounts(kind="Job", namespace="team", name="train", wanted=4, created=2, bound=2, running=2)
SAID = Quoted(by="job-controller", reason="FailedCreate", message="exceeded quota: cap", since=1, last=1)


def finding(status, summary, *clauses, code="creation.quotaExceeded", **more):
    parts = tuple((each,) for each in clauses)
    return render_finding(
        Finding(code=code, status=status, summary=(summary,), clauses=parts, **more), Audience()
    )


def change(text, **more):
    return HelpfulChange(**{"change": text, "proved": True, "kind": "quota", "subjects": (), **more})


def lines(*findings, level=1, screen=PIPE, **fields):
    fields = {"job": JOB, "started": False, "verdict": VerdictKind.GATED, **fields}
    told = Explanation(
        headline="",
        object=ObjectRef(kind="Pod", namespace="team", name="train-0", uid=""),
        at=LogMoment(position=1, time="2026-01-01T00:00:00Z"),
        findings=findings,
        **fields,
    )
    as_from_a_server = msgspec.json.decode(msgspec.json.encode(told), type=Explanation)
    return render_why(as_from_a_server, level=level, screen=screen).plain.splitlines()


def summary_lines(*findings, **fields):
    """Return the lines before the details, without the `More` line."""
    every = [*lines(*findings, **fields), ""]
    return [each for each in every[: every.index("")] if not each.startswith("  More ")]


QUOTA = finding(
    Effect.BLOCKS,
    "ResourceQuota cap allows 8 nvidia.com/gpu, and all are in use",
    "4 by this job, 4 by Job eval",
    said=SAID,
    agrees=True,
)


def test_the_causes_come_first_then_one_quote_then_the_remedies_of_level_1():
    room = finding(Effect.CLEARED, "there is room on the nodes for its 2 Pods", code="scheduling.room")
    wait, short = change("wait for Job eval"), change("add a node", commands=("no",), remains="the quota")
    changes = (
        change("raise the quota to 12", commands=("kubectl patch …",)),
        wait,
        wait,
        short,
        change("x", level=2),
    )
    scheduler = SchedulerVerdict(name="other", reason="", message="0/3 nodes are available", since="")
    assert lines(QUOTA, room, would_help=changes, scheduler=scheduler) == [
        "Job team/train has not started: ResourceQuota cap allows 8 nvidia.com/gpu, and all are in use",
        "  Pods         4 wanted, 2 created, 2 bound, 2 running",
        "  Details      4 by this job, 4 by Job eval",
        "  After that   there is room on the nodes for its 2 Pods",
        "  Said by      job-controller, for 56y (ganger agrees)",
        "               exceeded quota: cap",
        "  Would help   raise the quota to 12 (tested)",
        "                 kubectl patch …",
        "               wait for Job eval (tested)",
        "               add a node (not enough: the quota)",
        "  More         --level 2 shows 1 more remedy and all details",
    ]


@pytest.mark.parametrize(
    ("name", "agrees", "said_by"),
    [
        ("other", True, "other (ganger agrees)"),
        ("ganger", True, "ganger"),
        ("ganger", False, "ganger (ganger disagrees)"),
    ],
)
def test_ganger_agrees_is_omitted_if_ganger_is_the_scheduler(name, agrees, said_by):
    scheduler = SchedulerVerdict(name=name, reason="", message="no nodes", since="")
    told = lines(finding(Effect.BLOCKS, "it does not fit"), scheduler=scheduler, agrees=agrees)
    assert f"  Said by      {said_by}" in told


def test_level_2_prints_a_quoted_message_only_once():
    scheduler = SchedulerVerdict(name="other", reason="", message=SAID.message, since="")
    assert "\n".join(lines(QUOTA, scheduler=scheduler, level=2)).count(SAID.message) == 1


def test_only_level_2_prints_the_message_for_a_job_that_a_queue_holds():
    held = finding(Effect.BLOCKS, "its queue is full", code="queue.quotaExceeded")
    message = "Scheduling is blocked due to non-empty scheduling gates"
    assert f"  Message      {message}" not in lines(held, summary=message)
    assert f"  Message      {message}" in lines(held, summary=message, level=2)


@pytest.mark.parametrize(
    ("fields", "expected"),
    [
        ({}, "ganger found no remedy"),
        ({"would_help": (change("x", proved=False),)}, "x (not tested)"),
        ({"would_help": (change("x", proved=False, remains="no room"),)}, "x (not enough: no room)"),
        ({"plugin_error": "it is missing"}, "ganger cannot tell, because it is missing"),
    ],
)
def test_would_help_line_marks_missing_untested_and_insufficient_remedies(fields, expected):
    assert summary_lines(QUOTA, **fields)[-1] == f"  Would help   {expected}"


def test_advice_to_save_unread_kinds_appears_only_on_level_2():
    unread = finding(Effect.UNKNOWN, "LimitRanges were not read", "save them", code="creation.notRead")
    not_checked = "  Not checked  LimitRanges were not read"
    assert summary_lines(QUOTA, unread)[3] == not_checked  # below the cause
    assert "save them" not in "\n".join(lines(QUOTA, unread))
    assert summary_lines(QUOTA, unread, level=2)[3:5] == [not_checked, "               save them"]


def test_succeeded_job_and_deleted_job_get_a_plain_headline():
    done = finding(Effect.CLEARED, "it has succeeded", "it wants no Pods", topic=Topic.SUCCEEDED)
    assert lines(done, started=True)[:2] == [
        "Job team/train has succeeded",
        "  Details      it wants no Pods",
    ]
    gone = finding(Effect.BLOCKS, "it is deleted", "it went at noon", code="controller.deleted")
    assert lines(gone, verdict=VerdictKind.DELETED)[0] == "Job team/train is deleted"


def test_started_job_of_unknown_size_gets_a_not_checked_line():
    unknown = finding(Effect.UNKNOWN, "its size is not known", topic=Topic.NOTE)
    assert lines(unknown, started=True)[2].startswith("  Not checked  its size is not known")


def test_answer_for_a_started_job_has_only_headline_and_pod_counts():
    unknown = finding(Effect.UNKNOWN, "ResourceQuotas were not read")
    assert lines(unknown, started=True, verdict=VerdictKind.SCHEDULED) == [
        "Job team/train has started",
        "  Pods         4 wanted, 2 created, 2 bound, 2 running",
    ]


@pytest.mark.parametrize("level", [0, 1])
def test_the_first_line_says_that_a_bound_pod_does_not_run_and_why(level):
    image = finding(Effect.BLOCKS, "tiny:1 cannot be pulled", code="startup.image")
    assert lines(image, job=None, verdict=VerdictKind.SCHEDULED, level=level)[0] == (
        "Pod team/train-0 is Scheduled, but not running: tiny:1 cannot be pulled"
    )


TEXTS = st.lists(st.sampled_from(["a", "node", "x" * 40, "y" * 130]), min_size=1, max_size=30).map(" ".join)


REMEDIES = st.builds(change, TEXTS, commands=st.lists(st.just("kubectl"), max_size=25).map(tuple))


@pytest.mark.slow
@settings(max_examples=rounds(15, full=100), deadline=None)
@given(
    st.lists(st.lists(TEXTS, min_size=1, max_size=4), min_size=1, max_size=7),
    st.lists(TEXTS, max_size=2),
    st.lists(REMEDIES, max_size=5),
    st.booleans(),
    st.sampled_from([PIPE, Screen(100), Screen(120)]),
)
def test_an_answer_has_18_lines_at_most_and_level_2_cuts_nothing(
    causes, doubts, remedies, is_cut_off, screen
):
    findings = [
        finding(Effect.BLOCKS, f"cause-{number}", *clauses, said=SAID)
        for number, clauses in enumerate(causes)
    ]
    findings += (finding(Effect.UNKNOWN, each) for each in doubts)
    fields = {"would_help": tuple(remedies), "would_help_cut_off": is_cut_off, "screen": screen}
    short = lines(*findings, **fields)
    assert len(short) <= 18
    assert max(map(len, short)) <= screen.width
    assert all(f"cause-{number}" in " ".join(short[:13]) for number in range(min(len(causes), 5)))
    assert SAID.message in " ".join(short)
    left_out = len({each.change for each in remedies}) - " ".join(" ".join(short).split()).count("(tested)")
    assert ("ganger found no remedy" in " ".join(short)) == (not remedies)
    assert (f"--level 2 shows {left_out} more remed" in short[-1]) == bool(left_out)
    whole = "".join(summary_lines(*findings, level=2, **fields)).replace(" ", "")
    texts = (*(each.change for each in remedies), *(clause for each in findings for clause in each.clauses))
    assert all(text.replace(" ", "") in whole for text in texts)


def test_long_answer_drops_passed_checks_before_cutting_a_cause():
    room = finding(Effect.CLEARED, "there is room on the nodes", code="scheduling.room")

    def told(count):
        return "\n".join(lines(finding(Effect.BLOCKS, "no", *(f"clause {n}" for n in range(count))), room))

    assert ["wanted" in told(count) for count in (7, 8, 9)] == [True, True, False]
    assert ["there is room" in told(count) for count in (7, 8, 9)] == [True, False, False]
    assert all(f" clause {n}\n" in told(9) for n in range(9))


def test_the_default_answer_gives_an_age_and_level_2_the_time():
    scheduler = SchedulerVerdict(name="other", reason="", message="no", since="2025-12-31T20:14:00Z")
    waits = finding(Effect.BLOCKS, "it does not fit")
    assert "  Said by      other, for 3h46m" in lines(waits, scheduler=scheduler)
    assert "  Said by      other, since 2025-12-31T20:14:00Z (3h46m)" in lines(
        waits, scheduler=scheduler, level=2
    )
