"""Durations, such as `1h30m`."""

from ganger.domain.devices.cel.library.conversions import conversion_error
from ganger.domain.devices.cel.library.operators import divide_towards_zero
from ganger.domain.devices.cel.library.overloads import Signatures
from ganger.domain.devices.cel.values import NANO, TYPE_NAMES, CelDuration, checked_int64
from ganger.domain.kube.times import parse_duration_of_any_length


def parse_duration(text: str) -> CelDuration:
    if (nanos := parse_duration_of_any_length(text)) is None:
        raise conversion_error(TYPE_NAMES[CelDuration])
    return CelDuration(nanos)


SIGNATURES: Signatures = {
    "duration string -> duration": parse_duration,
    "duration duration -> duration": lambda duration: duration,
    "int duration -> int": lambda duration: duration.nanos,
    "_+_ duration duration -> duration": lambda a, b: CelDuration(checked_int64(a.nanos + b.nanos)),
    "_-_ duration duration -> duration": lambda a, b: CelDuration(checked_int64(a.nanos - b.nanos)),
    ".getHours duration -> int": lambda duration: divide_towards_zero(duration.nanos, 3600 * NANO),
    ".getMinutes duration -> int": lambda duration: divide_towards_zero(duration.nanos, 60 * NANO),
    ".getSeconds duration -> int": lambda duration: divide_towards_zero(duration.nanos, NANO),
    ".getMilliseconds duration -> int": lambda duration: divide_towards_zero(duration.nanos, NANO // 1000),
}
