"""The policies by which ganger decides, and the settings of `gpu`. Its rules are in `scheduling/gpu`."""

from fractions import Fraction
from typing import Final

from ganger.domain.kube.profile import Setting
from ganger.domain.kube.times import SECOND

KUBE_SCHEDULER: Final = "kube-scheduler"
GPU: Final = "gpu"
POLICIES: Final = (GPU, KUBE_SCHEDULER)

FAIR: Final = "fair"
SMALLEST: Final = "smallest"
OLDEST: Final = "oldest"
ORDERS: Final = (FAIR, SMALLEST, OLDEST)

MILLION: Final = 1_000_000

AUTO_RELEASE_AFTER_US: Final = 300 * SECOND


class GpuPolicy(Setting, frozen=True, kw_only=True):
    """The settings of the policy `gpu`. A duration of None is `never`, which turns the rule off."""

    # These defaults are what an absent field means in a log. `default_configuration` has those of today.

    gpu_resources: tuple[str, ...] = ()
    """What also counts as GPUs: a name with a slash is a resource, any other name is a DeviceClass."""
    hold_after_us: int | None = 12 * 3600 * SECOND
    """How long a gang waits before it can reserve nodes, in microseconds. None is `never`."""
    hold_factor_millionths: int = 4 * MILLION
    """`holdFactor` in millionths. To reserve nodes, a gang must have waited so many times as long as the
    nodes are expected to stay busy; 0 sets no limit."""
    hold_for_lost_member_us: int | None = 120 * SECOND
    """How long the capacity of a lost Pod is kept for its replacement, in microseconds. None is `never`."""
    order: str = FAIR
    """The order of waiting jobs of equal priority: `fair`, `smallest` or `oldest`."""
    release_short_gang_after_us: int | None = None
    """How long a gang can stay below its minimum before its Pods are evicted for another gang, in
    microseconds. None is `never`, unless `releaseShortGangAuto` is set."""
    release_short_gang_auto: bool = False
    """Whether `releaseShortGangAfter` is `auto`: a gang is evicted after five minutes, but only if a failed
    binding has left it below its minimum, and its controller replaces the Pods without failing."""
    stuck_after_us: int | None = 120 * SECOND
    """How long after its grace period a terminating Pod is stuck, in microseconds. None is `never`."""

    @property
    def hold_factor(self) -> Fraction:
        """The least ratio of a gang's wait to the expected length of its node hold; 0 for no limit."""
        return Fraction(self.hold_factor_millionths, MILLION)
