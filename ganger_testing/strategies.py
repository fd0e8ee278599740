"""The earlier name of `ganger.testing.strategies`."""

from ganger.testing.strategies import *
from ganger.testing.strategies import memory_clusters

books = memory_clusters
