"""When a Pod has ended. Only the statuses of its containers tell that."""

import msgspec

from ganger.domain.kube.times import parse_rfc3339
from ganger.live.observing.kept_objects import Kept, Source
from ganger.live.read_kinds.keeping import as_json


class _Terminated(Kept):
    finished_at: str | None = None


class _State(Kept):
    terminated: _Terminated | None = None


class _Container(Kept):
    state: _State | None = None


class _Status(Kept):
    container_statuses: list[_Container] | None = None
    init_container_statuses: list[_Container] | None = None


class _Pod(Kept):
    status: _Status


_decode = msgspec.json.Decoder(_Pod).decode


def finished_at(pod: Source) -> int | None:
    """The latest `finishedAt` of a Pod that has ended. None if a container that has ended lacks that time.

    A time that cannot be read tells nothing, and is no reason to leave the Pod out.
    """
    try:
        status = _decode(as_json(pod)).status
        containers = (*(status.init_container_statuses or ()), *(status.container_statuses or ()))
        ends = [each.state.terminated for each in containers if each.state and each.state.terminated]
        times = [parse_rfc3339(each.finished_at) if each.finished_at else 0 for each in ends]
    except (ValueError, msgspec.DecodeError):
        return None
    is_complete = status.container_statuses is not None and min(times, default=0) > 0
    return max(times) if is_complete else None
