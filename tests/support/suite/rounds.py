"""The three sizes of a run: `few` for `make test`, `ci` for `.ci/run`, and `full` for `make test-all`.

The variable TEST_SIZE names the size. Without it, the size is `ci` if the variable CI is set, and else `few`.
"""

import os

SIZE = os.environ.get("TEST_SIZE") or ("ci" if os.environ.get("CI") else "few")
if SIZE not in ("few", "ci", "full"):
    raise ValueError(f"TEST_SIZE is {SIZE!r}, but must be few, ci or full")


def rounds[T](few: T, *, ci: T | None = None, full: T) -> T:
    """Return the value for the size of this run. Without `ci`, CI does as few rounds as `make test`."""
    return {"few": few, "ci": few if ci is None else ci, "full": full}[SIZE]
