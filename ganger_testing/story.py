"""The earlier name of `ganger.testing.memory_log`."""

from ganger.testing.memory_log import *
from ganger.testing.memory_log import MemoryLog

Story = MemoryLog
