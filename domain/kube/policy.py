"""The policies by which ganger decides, and the settings of `gpu`. Its rules are in `scheduling/gpu`."""

from typing import Final

from ganger.domain.kube.profile import Setting
from ganger.domain.kube.times import SECOND

KUBE_SCHEDULER: Final = "kube-scheduler"
GPU: Final = "gpu"
POLICIES: Final = (GPU, KUBE_SCHEDULER)

SMALLEST: Final = "smallest"
ORDERS: Final = (SMALLEST, "oldest")


class GpuPolicy(Setting, frozen=True, kw_only=True):
    """Durations are in microseconds. None is `never`, which turns the rule off."""

    hold_after_us: int | None = 12 * 3600 * SECOND
    hold_for_lost_member_us: int | None = 120 * SECOND
    order: str = SMALLEST
    release_short_gang_after_us: int | None = None
