"""The earlier name of `ganger.testing.lines`."""

from ganger.testing import lines
from ganger.testing.memory_cluster import MemoryCluster

Lines = lines.Lines


def lines_of(book: MemoryCluster) -> list[bytes]:
    """`ganger.testing.lines.lines_of`, with the earlier name of its argument."""
    return lines.lines_of(book)
