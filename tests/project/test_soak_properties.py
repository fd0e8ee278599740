"""`make soak ONLY=properties` finds the tests that run a property."""

from functools import wraps

from hypothesis import given
from hypothesis import strategies as st

from support.soak.properties import _runs_property


@wraps(dict)
def wrapped_class(): ...


def defines_a_property():
    @given(st.none())
    def check(_): ...


def calls_a_helper():
    defines_a_property()


def calls_a_wrapped_class():
    wrapped_class()


def test_property_is_found_through_a_helper_and_a_wrapped_class_is_ignored():
    assert _runs_property(calls_a_helper, set())
    assert not _runs_property(calls_a_wrapped_class, set())
