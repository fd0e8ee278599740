"""The trace of the demo as a load."""

from typing import Final

from benchmarks.harness import sized
from examples import demo

DEMO_JOBS: Final = sized(demo.ALL_JOBS, tiny=slice(190, 193))
"""The tiny part has three gangs that wait for each other. The last one is `kalos-192`."""
