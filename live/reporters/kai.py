"""How KAI tells of an eviction: in a normal Event of the PodGroup, with annotations."""

from typing import Final

EVICT: Final = "Evict"
EVICTION_ANNOTATIONS: Final = {
    "evictor-action-type": "action",
    "evictor-pod-group-name": "name",
    "evictor-pod-group-namespace": "namespace",
}
"""With the field that each has in the `eviction` of a kept Event."""
