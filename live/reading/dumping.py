"""Writes a running cluster as one List, which knows its time, its version and what it lacks."""

from itertools import groupby
from typing import Any, BinaryIO, Final

import msgspec

from ganger.domain.kube.times import rfc3339
from ganger.live.jobs.registry import READER_OF
from ganger.live.observing.observer import Observation
from ganger.live.read_kinds.keeping import as_json, only
from ganger.live.reading.files import Source
from ganger.live.reading.needed_kinds import BUILT_IN
from ganger.live.reading.other_kinds import other_kind
from ganger.live.saved.dumps import FIELD, AskedKind, DumpFacts

_PRIVATE_LISTS: Final = frozenset({"args", "command", "httpHeaders", "managedFields"})
_LAST_APPLIED: Final = "kubectl.kubernetes.io/last-applied-configuration"


def write_dump(source: Source, file: BinaryIO) -> None:
    """Write all of `source`, an object a line. Raises what reading it raises."""
    file.write(b'{"apiVersion":"v1","kind":"List","items":[')
    at, separator = 0, b"\n"
    for _, moments in groupby(source.moments, key=lambda each: (each.seen.api_group, each.seen.kind)):
        texts: dict[str, bytes] = {}  # a list that was begun anew repeats objects, and takes some back
        for moment in moments:
            at = max(at, moment.at)
            if moment.seen.change == "DELETED":
                texts.pop(moment.place, None)
            else:
                texts[moment.place] = msgspec.json.encode(_saved(moment.seen))
        for text in texts.values():
            file.write(separator + text)
            separator = b",\n"
    facts = DumpFacts(
        time=rfc3339(at),
        cluster=source.cluster,
        minor_version=source.minor,
        listed=tuple(AskedKind(each.kind, each.namespace) for each in source.listed),
        lacks=tuple(source.lacks),
    )
    file.write(b'\n],"metadata":{},"%b":%b}\n' % (FIELD.encode(), msgspec.json.encode(facts)))


def _saved(seen: Observation) -> dict[str, Any]:
    """Any field of a custom kind of job can hold a script or a password, so only those that are read stay."""
    body = msgspec.json.decode(as_json(seen.object))
    reader = READER_OF.get(f"{seen.kind}.{seen.api_group}")
    declared = other_kind(seen.api_group, seen.kind) if reader is None else reader.declared
    if declared is not None and declared.kind not in BUILT_IN:
        if declared.narrow_status is not None and isinstance(body.get("status"), dict):
            body["status"] = declared.narrow_status(body["status"])
        body = {"metadata": body["metadata"], **only(body, declared.kept, declared.annotations)}
    if declared is not None and declared.derive is not None:
        body |= declared.derive(body["metadata"]["name"], as_json(seen.object))
    version = f"{seen.api_group}/{seen.version}".lstrip("/")
    return {"apiVersion": version, "kind": seen.kind, **_without_private(body)}


def _without_private(value: Any) -> Any:
    """Without the values of `env`, command lines, headers of probes, and the copies of these."""
    if isinstance(value, list):
        return [_without_private(each) for each in value]
    if not isinstance(value, dict):
        return value
    found = {}
    for name, each in value.items():
        if name == "env" and isinstance(each, list):
            variables = (variable for variable in each if isinstance(variable, dict))
            found[name] = [{key: one[key] for key in one if key != "value"} for one in variables]
        elif name != _LAST_APPLIED and not (name in _PRIVATE_LISTS and isinstance(each, list)):
            found[name] = _without_private(each)
    return found
