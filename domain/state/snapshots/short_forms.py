"""Leaves the last element, `features`, out of each encoded Pod shape and node that has none.

So a State without declared features has the bytes that 0.9.0 writes (decision 74).
"""

from typing import Any

from msgspec.structs import astuple, replace

from ganger.domain.kube.node_facts import NodeFacts
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.objects import Followers, SchedulingSpec, Vacancies, Vacancy


def shortened(value: Any) -> Any:
    """Return a stand-in for `value` that is only fit for encoding."""
    match value:
        case PodShape(features=()) | NodeFacts(features=()):
            return astuple(value)[:-1]
        case SchedulingSpec() | Vacancy():
            return replace(value, shape=shortened(value.shape))
        case Followers():
            return replace(value, spec=shortened(value.spec))
        case Vacancies():
            return replace(
                value, expected=shortened(value.expected), before_binding=shortened(value.before_binding)
            )
        case list() | tuple():
            return list(map(shortened, value))
        case dict():
            return {key: shortened(each) for key, each in value.items()}
        case _:
            return value
