"""Hidden remedies are shown if no visible remedy is tested or meant for the main cause."""

import pytest
from msgspec.structs import replace

from ganger.interpreting.findings.finding import Effect, Finding, Fix, Remedy
from ganger.interpreting.findings.harm import ranked_remedies

ADVICE = Remedy(kind=Fix.NEXT_STEP, phrase=("advice",))
NOT_ENOUGH = Remedy(kind=Fix.CREATE, phrase=("not enough",), remains=("another object is missing",))
MISPLACING = Remedy(kind=Fix.TOLERATE, phrase=("misplacing",), misplaces=True)
STOPPING = Remedy(kind=Fix.DELETE, phrase=("stopping",), proved=True, misplaces=True)
TESTS = [{"proved": True}, {"then_waits": True}]


def ranked(of_main_cause=(), of_other_cause=()):
    findings = [
        Finding(code=code, status=Effect.BLOCKS, summary=(code,), remedies=tuple(remedies))
        for code, remedies in (("creation.main", of_main_cause), ("startup.other", of_other_cause))
    ]
    return [(each.phrase[0], "hidden" if each.is_detail else "shown") for each in ranked_remedies(findings)]


def test_hidden_remedy_of_the_main_cause_is_shown_if_there_is_no_other():
    assert ranked([NOT_ENOUGH]) == [("not enough", "shown")]


def test_untested_remedy_of_another_cause_stays_hidden():
    assert ranked([], [NOT_ENOUGH]) == [("not enough", "hidden")]


@pytest.mark.parametrize("result", TESTS, ids=str)
def test_tested_remedy_of_another_cause_is_shown_if_there_is_no_other(result):
    assert ranked([], [replace(MISPLACING, **result)]) == [("misplacing", "shown")]


def test_visible_remedy_of_the_main_cause_keeps_the_others_hidden():
    assert ranked([NOT_ENOUGH, ADVICE]) == [("advice", "shown"), ("not enough", "hidden")]


@pytest.mark.parametrize("result", TESTS, ids=str)
def test_visible_tested_remedy_of_another_cause_keeps_the_others_hidden(result):
    assert ranked([NOT_ENOUGH], [replace(ADVICE, **result)]) == [
        ("advice", "shown"),
        ("not enough", "hidden"),
    ]


def test_untested_advice_for_another_cause_is_no_way_forward():
    assert ranked([NOT_ENOUGH], [ADVICE]) == [("advice", "shown"), ("not enough", "shown")]


@pytest.mark.parametrize(("rivals", "visibility"), [((), "shown"), (("Job/ml/rival",), "hidden")])
def test_remedy_that_stops_work_stays_hidden_if_a_rival_would_gain(rivals, visibility):
    assert ranked([replace(STOPPING, rivals=rivals)]) == [("stopping", visibility)]


def test_shown_remedy_moves_ahead_of_those_that_stay_hidden():
    assert ranked([NOT_ENOUGH, ADVICE], [MISPLACING])[1:] == [
        ("misplacing", "hidden"),
        ("not enough", "hidden"),
    ]
    assert ranked([NOT_ENOUGH], [MISPLACING]) == [("not enough", "shown"), ("misplacing", "hidden")]
