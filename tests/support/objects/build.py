"""The builders of `ganger.testing` under the name that the tests use."""

from ganger.testing.manifests import GPU, Manifest, composite, group, key_of, node, pod
from ganger.testing.memory_log import MemoryLog as MemoryLog
from ganger.testing.memory_log import event_for_manifest
from ganger.worker.clocks import VIRTUAL_START_US

__all__ = [
    "GPU",
    "VIRTUAL_START_US",
    "Manifest",
    "MemoryLog",
    "composite",
    "event_for_manifest",
    "group",
    "key_of",
    "node",
    "pod",
]
