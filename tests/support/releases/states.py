"""The States of a log by the names of their fields, so that they can be compared across snapshot formats.

make_gpu.py writes them with the code of a release, and test_folding.py with the code of today.
"""

import enum
from collections.abc import Iterator, Mapping
from typing import Any

import msgspec

from ganger.domain.reducer import fold
from ganger.domain.state.state import State
from ganger.worker.cluster import Cluster

_PARTS = (
    "position at config observed listed pods groups composites node_records absent priority_classes budgets"
    " nominated evicted assumed"
).split()
_RENAMED = {"hold": "gate"}
"""The names that fields of a release have today. Snapshots store no names."""


def states(cluster: Cluster) -> Iterator[State]:
    """The State after each event, without a snapshot. It is one object, which changes."""
    state = State()
    for position in range(1, cluster.position + 1):
        yield fold(state, [cluster.event(position)])


def described(state: State) -> dict[str, Any]:
    parts = {name: getattr(state, name) for name in _PARTS}
    # Earlier releases have vacancies in the State itself, and only for gangs with Pods on nodes.
    vacancies = getattr(state, "gpu", state).vacancies.items()
    parts["vacancies"] = {
        name: each for name, each in vacancies if state.bound_pods_below(*name.split("/", 1))
    }
    parts["queue"] = state.queue.entities
    parts["nodes"] = {name: state.nodes.facts(name) for name in state.node_records}
    parts["read_objects"] = {key: each for kind in state.read_objects.values() for key, each in kind.items()}
    return {name: _as_json(part) for name, part in parts.items()}


def _as_json(value: Any) -> Any:
    """Only a record becomes a JSON object. A mapping becomes its sorted pairs."""
    if fields := getattr(value, "__struct_fields__", getattr(value, "_fields", ())):
        return {name: _as_json(getattr(value, name)) for name in fields}
    if isinstance(value, Mapping):
        return [[key, _as_json(value[key])] for key in sorted(value)]
    if isinstance(value, list | tuple | set | frozenset):
        return list(map(_as_json, value if isinstance(value, list | tuple) else sorted(value)))
    return value.name if isinstance(value, enum.Enum) else msgspec.to_builtins(value)


def differences(then: Any, now: Any, path: str = "") -> Iterator[str]:
    """Where `now` is not `then`. Records may have gained fields, but nothing else may differ."""
    if isinstance(then, dict) and isinstance(now, dict):
        for name, value in then.items():
            yield from differences(value, now.get(_RENAMED.get(name, name), "lost"), f"{path}.{name}")
    elif isinstance(then, list) and isinstance(now, list) and len(then) == len(now):
        for index, (old, new) in enumerate(zip(then, now, strict=True)):
            yield from differences(old, new, f"{path}[{index}]")
    elif then != now:
        yield f"{path}: {then!r:.200} is now {now!r:.200}"
