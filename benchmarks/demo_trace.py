"""The trace of the demo as a load."""

from typing import Final

from benchmarks.harness import sized
from examples import demo

DEMO_JOBS: Final = sized(demo.ALL_JOBS, tiny=demo.BUSY_JOBS)
