"""The earlier name of `ganger.testing.memory_cluster`."""

from ganger.testing.memory_cluster import *
from ganger.testing.memory_cluster import MemoryCluster, entities_with_missed_retry

Book = MemoryCluster
lost_wake_ups = entities_with_missed_retry
