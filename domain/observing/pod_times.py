"""When a Pod got its node, and when it ended. Its conditions and its containers tell that."""

from collections.abc import Iterable

import msgspec

from ganger.domain.kube.times import parse_rfc3339
from ganger.domain.log.events import PodTimes
from ganger.domain.observing.known_objects import Known
from ganger.domain.state.objects import POD_SCHEDULED, TERMINAL_PHASES
from ganger.domain.workloads.kept.kept_objects import Kept, KeptCondition, KeptPod, Source
from ganger.domain.workloads.read_kinds.keeping import as_json


class _Terminated(Kept):
    finished_at: str | None = None


class _State(Kept):
    terminated: _Terminated | None = None


class _Container(Kept):
    state: _State | None = None


class _Status(Kept):
    conditions: list[KeptCondition] | None = None
    container_statuses: list[_Container] | None = None
    init_container_statuses: list[_Container] | None = None


class _Pod(Kept):
    status: _Status = msgspec.field(default_factory=_Status)


_decode = msgspec.json.Decoder(_Pod).decode


def new_times(pod: KeptPod, source: Source, known: Known | None, *, has_conditions: bool) -> PodTimes | None:
    """The times that the log lacks of `source`, which is `pod`. Most changes are not decoded for this.

    `has_conditions` is false if the reader of `pod` may have left them out.
    """
    status = pod.status
    has_ended = status.phase in TERMINAL_PHASES and (known is None or known.phase != status.phase)
    is_late = known is None or (known.node is None and status.start_time is not None)
    if not (pod.spec.node_name and (has_ended or is_late)):
        return None
    try:
        lacks_conditions = status.conditions is None and not has_conditions
        whole = _decode(as_json(source)).status if has_ended or lacks_conditions else None
        finished = _finished(whole) if has_ended and whole else None
        scheduled = _scheduled((whole or status).conditions or (), status.start_time) if is_late else None
    except (ValueError, msgspec.DecodeError):
        return None  # a time that cannot be read tells nothing, and is no reason to leave the Pod out
    return PodTimes(finished=finished, scheduled=scheduled) if finished or scheduled else None


def _scheduled(conditions: Iterable[KeptCondition], start_time: str | None) -> int | None:
    for each in conditions:
        if each.type == POD_SCHEDULED and each.status == "True":
            time = each.last_transition_time
            return parse_rfc3339(time) if time and (start_time is None or time < start_time) else None
    return None


def _finished(status: _Status) -> int | None:
    """None if a container that has ended lacks its `finishedAt`."""
    containers = (*(status.init_container_statuses or ()), *(status.container_statuses or ()))
    ends = [each.state.terminated for each in containers if each.state and each.state.terminated]
    times = [parse_rfc3339(each.finished_at) if each.finished_at else 0 for each in ends]
    return max(times) if status.container_statuses and min(times, default=0) > 0 else None
