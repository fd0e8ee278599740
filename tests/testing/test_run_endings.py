"""A run of ClusterMachine ends with the step that fails, also if the fault shows only now and then."""

from itertools import count

import pytest
from hypothesis import Phase, seed, settings
from hypothesis.stateful import invariant, rule, run_state_machine_as_test

from examples.any_order import SETTINGS
from ganger.testing import ClusterMachine, any_actions
from ganger.testing.failures import FOLDER_VARIABLE


@pytest.fixture(autouse=True)
def failed_logs(tmp_path, monkeypatch):
    monkeypatch.setenv(FOLDER_VARIABLE, str(tmp_path))


def failure_of(fails):
    """Run a machine whose invariant fails after the rule `trip`, each time that `fails` says so."""

    class Tripping(ClusterMachine):
        asked = any_actions()
        has_failed = False

        @rule()
        def a_trip(self):
            self.has_failed = self.has_failed or fails()

        @invariant()
        def has_not_tripped(self):
            assert not self.has_failed, "it has tripped"

    unshrunk = settings(SETTINGS, phases=[Phase.generate], max_examples=50)
    with pytest.raises(AssertionError, match="it has tripped") as raised:
        run_state_machine_as_test(seed(0)(Tripping), settings=unshrunk)
    return raised.value.__notes__


def test_the_report_has_no_step_after_the_failure():
    notes = failure_of(lambda: True)
    steps = [each for each in notes if each.startswith("state.")]
    after = steps[steps.index("state.a_trip()") + 1 :]
    assert after == ["state.has_not_tripped()", "state.teardown()"]


def test_a_fault_that_shows_once_is_reported_with_the_log_of_that_run():
    trips = count()
    notes = failure_of(lambda: next(trips) == 0)
    assert sum("The log is in" in each for each in notes) == 1


def test_a_fault_is_reported_after_steps_that_an_earlier_run_has_passed():
    trips = count()
    assert any("The log is in" in each for each in failure_of(lambda: next(trips) >= 20))
