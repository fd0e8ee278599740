"""Where the repository and its tests are."""

from pathlib import Path

TESTS = Path(__file__).resolve().parents[1]
REPO = TESTS.parent
DATA = TESTS / "data"
SCENARIOS = DATA / "scenarios"
PROGRAMS = TESTS / "support" / "programs"
"""Scripts that tests run as processes of their own."""
