"""Lets pytest show where two States differ.

pytest loads this module in every run where ganger is installed. So it imports nothing until a comparison of
two States has failed, and it does not need Hypothesis.
"""

import sys


def pytest_assertrepr_compare(op: str, left: object, right: object) -> list[str] | None:
    """Return the lines that explain a failed `left == right` of two States; None for any other assertion."""
    module = sys.modules.get("ganger.domain.state.state")
    if op != "==" or module is None:
        return None
    if not (isinstance(left, module.State) and isinstance(right, module.State)):
        return None
    # Not a lazy import: pytest reads each name of a plugin, which would load it.
    from ganger.testing.differences import truncated_repr, unequal_parts

    differences = [
        f"{field}: {truncated_repr(first)} != {truncated_repr(second)}"
        for field, first, second in unequal_parts(left.contents(), right.contents())
    ]
    return [f"{left!r} == {right!r}", *differences]
