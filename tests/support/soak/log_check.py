"""Checks an exported log against the documented format and events, and against what was acknowledged.

Nothing of ganger is used here, so that a defect cannot hide behind itself.
"""

import hashlib
import json
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Any

from support.soak.acknowledged import Change

Event = Mapping[str, Any]
Judge = Callable[[Sequence[Event]], Iterator[str]]


class WrongLog(Exception):
    """The log is not as its format says."""


def read_events(export: Iterable[bytes]) -> list[Event]:
    """The events of a whole log, the chain and the order of which are checked. Raises WrongLog."""
    header, *lines = export
    events: list[Event] = []
    chain, at = bytes(32), 0
    for position, line in enumerate(lines, 1):
        event = json.loads(line[83:-2])
        chain = hashlib.sha256(chain + line[83:-2]).digest()
        if line[9:73] != chain.hex().encode() or event["position"] != position:
            raise WrongLog(f"the chain breaks at position {position}")
        if event["at"] < at:
            raise WrongLog(f"time goes back at position {position}")
        at = event["at"]
        events.append(event)
    end = json.loads(header)
    if (end["lastPosition"], end["headHash"]) != (len(events), chain.hex()):
        raise WrongLog(f"the log ends at position {len(events)}, not at {end['lastPosition']}")
    return events


def lost_changes(events: Sequence[Event], acknowledged: Iterable[Change]) -> Iterator[Change]:
    """The changes that were acknowledged and are not among `events`, which are a whole log."""
    deleted = {event["payload"]["uid"] for event in events if event["type"].endswith("Deleted")}
    for change in acknowledged:
        if change.position is None:
            kept = change.uid in deleted
        else:
            kept = change.position <= len(events) and _matches_change(events[change.position - 1], change)
        if not kept:
            yield change


def _matches_change(event: Event, change: Change) -> bool:
    metadata = event["payload"].get("object", {}).get("metadata", {})
    mark = metadata.get("annotations", {}).get("mark")
    return change.subject in event["subjects"] and (metadata.get("uid"), mark) == (change.uid, change.mark)


def wrong_decisions(events: Sequence[Event]) -> Iterator[str]:
    """Yield a message for each Pod bound twice, and each gang started below its minimum."""
    minimum: dict[str, int] = {}
    bound: defaultdict[str | None, set[str]] = defaultdict(set)  # uids of Pods by group
    ever: set[str] = set()
    for event, following in zip(events, [*events[1:], None], strict=True):
        payload = event["payload"]
        match event["type"]:
            case "PodGroupAdded":
                policy = payload["object"]["spec"]["schedulingPolicy"]
                minimum[payload["key"]] = policy.get("gang", {}).get("minCount", 0)
                bound[payload["key"]] = set()
            case "PodBound":
                if payload["uid"] in ever:
                    yield f"{payload['pod']} is bound a second time at position {event['position']}"
                ever.add(payload["uid"])
                bound[payload.get("group")].add(payload["uid"])
            case "PodDeleted":
                bound[payload.get("group")].discard(payload["uid"])
        if following is None or following["batch"] != event["batch"]:
            yield from _partial_gangs(events, event, minimum, bound)


def _partial_gangs(
    events: Sequence[Event], last: Event, minimum: Mapping[str, int], bound: Mapping[str | None, set[str]]
) -> Iterator[str]:
    """The gangs below their minimum of which the batch that ends with `last` bound Pods."""
    batch = events[last["batch"] - 1 : last["position"]]
    groups = {event["payload"].get("group") for event in batch if event["type"] == "PodBound"}
    for group in sorted(groups - {None}):
        if len(bound[group]) < minimum.get(group, 0):
            yield f"{group} runs with {len(bound[group])} of {minimum[group]} Pods at {last['position']}"


def overcommitted_nodes(events: Sequence[Event]) -> Iterator[str]:
    """Yield a message for each binding after which the Pods of a node request more cpu than it has.

    It reads only whole cores and millicores, and does not follow changes of a node or a request.
    """
    allocatable: dict[str, int] = {}
    requested: dict[str, int] = {}  # by Pod
    node_of: dict[str, str] = {}  # of the Pods that have not ended
    used: Counter[str] = Counter()
    for event in events:
        payload = event["payload"]
        match event["type"]:
            case "NodeAdded":
                allocatable[payload["key"]] = _millicores(payload["object"]["status"]["allocatable"])
            case "PodAdded":
                resources = [each.get("resources", {}) for each in payload["object"]["spec"]["containers"]]
                requested[payload["key"]] = sum(_millicores(each.get("requests", {})) for each in resources)
            case "PodBound":
                node = node_of[payload["pod"]] = payload["node"]
                used[node] += requested[payload["pod"]]
                if used[node] > allocatable[node]:
                    yield f"{node} is overcommitted at position {event['position']}"
            case "PodUpdated" | "PodDeleted" if _ends_pod(event) and payload["key"] in node_of:
                used[node_of.pop(payload["key"])] -= requested[payload["key"]]


def _ends_pod(event: Event) -> bool:
    phase = event["payload"].get("status", {}).get("phase")
    return event["type"] == "PodDeleted" or phase in ("Succeeded", "Failed")


def _millicores(resources: Mapping[str, str]) -> int:
    cpu = str(resources.get("cpu", "0"))
    return int(cpu.removesuffix("m")) if cpu.endswith("m") else 1000 * int(cpu)
