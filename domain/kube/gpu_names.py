"""Recognizes the resources and DeviceClasses that stand for GPUs and the like, by words in their names.

The scheduler counts these devices, since they are what it can give to a Pod. `interpreting.gpus` determines
what share of a card each one is.
"""

import re
from typing import Final

from ganger.domain.caches import bounded_cache
from ganger.domain.kube.resources import Amount

HAMI_SCHEDULER: Final = "hami-scheduler"
HAMI_RESOURCES: Final = ("nvidia.com/gpucores", "nvidia.com/gpumem", "nvidia.com/gpumem-percentage")

_PARTS: Final = "mem|memory|cores?|millicores|tiles|monitoring"


def _whole_word_pattern(pattern: str) -> re.Pattern[str]:
    return re.compile(f"(?<![a-z])(?:{pattern})(?![a-z])")


_ACCELERATOR: Final = _whole_word_pattern(
    f"(?:[a-z]?(?:gpu|npu)|tpu)(?:s|{_PARTS})?|mig(?=-)|neuron(?:core|device)?|gaudi|ascend|[cdqst]px_nps"
)
_PART: Final = _whole_word_pattern(f"(?:[a-z]?gpu|neuron)?(?:{_PARTS})")


@bounded_cache(1024, key_bytes=256)
def is_accelerator(resource: str) -> bool:
    """Whether a resource's name denotes a GPU, TPU or similar device, or its memory or cores.

    Only whole words match, so the `npu` in `smarter-devices/uinput` does not.
    """
    return _ACCELERATOR.search(resource.lower()) is not None


@bounded_cache(1024, key_bytes=256)
def is_gpu(resource: str, named: tuple[str, ...] = ()) -> bool:
    """Whether a resource counts GPU devices, rather than their memory or cores (`nvidia.com/gpumem`).

    The resources in `named`, from the `gpuResources` setting, always do.
    """
    name = resource.rpartition("/")[2].lower()
    return resource in named or (is_accelerator(resource) and _PART.search(name) is None)


def is_gpu_device_class_name(device_class: str) -> bool:
    return device_class.startswith("mig.") or is_gpu(device_class)


@bounded_cache(1024, key_bytes=512)
def count_gpu_devices(requests: tuple[tuple[str, Amount], ...], named: tuple[str, ...] = ()) -> int:
    """Count the GPU devices in `requests`. A slice of a card counts as one."""
    return sum(int(amount) for name, amount in requests if is_gpu(name, named))
