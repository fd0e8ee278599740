"""The earlier name of `ganger.testing.memory_cluster`."""

from ganger.testing.memory_cluster import *
from ganger.testing.memory_cluster import MemoryCluster, missed_retries

Book = MemoryCluster
lost_wake_ups = missed_retries
