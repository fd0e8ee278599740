"""Writes a running cluster as one List, which knows its time, its version and what it lacks."""

from collections import Counter
from collections.abc import Sequence
from functools import cache, reduce
from itertools import groupby
from typing import Any, BinaryIO, Final

import msgspec

from ganger.domain.events.observed_events import ReadScope, UnreadableKind
from ganger.domain.kube.kinds import NODE, PERSISTENT_VOLUME_CLAIM, POD, Kind
from ganger.domain.kube.times import rfc3339
from ganger.domain.state.stored_manifests import INFER_GANG
from ganger.interpreting.observing.event_slots import may_be_worth_storing
from ganger.interpreting.observing.observer import PARSE_ERRORS, Observation
from ganger.interpreting.observing.resized_pods import SizedPod
from ganger.interpreting.observing.version_inference import VersionedObject
from ganger.interpreting.workloads.gang_systems.registry import adapter_for_kind, verdict_from_event
from ganger.interpreting.workloads.jobs.job_kind import JobKind
from ganger.interpreting.workloads.jobs.readers.batch import BatchJobReader
from ganger.interpreting.workloads.jobs.registry import READER_OF, ReadersByKind, readers_with
from ganger.interpreting.workloads.needed_kinds import DECLARED, EVENTS, SCHEDULING_KINDS_BY_NAME
from ganger.interpreting.workloads.read_kinds.field_selection import as_json, decode_exactly, select_fields
from ganger.interpreting.workloads.read_kinds.pod_status import TROUBLE_FIELDS, drop_termination_messages
from ganger.interpreting.workloads.read_kinds.pod_templates import template_fields
from ganger.interpreting.workloads.reporters.disruptions import without_program_output
from ganger.interpreting.workloads.trimming.claim_fields import CLAIM_FIELDS
from ganger.interpreting.workloads.trimming.declaration import (
    ADMISSION_GATES,
    STATUS_CONDITIONS,
    FieldContent,
    Fields,
    ReadKind,
    fields,
    fields_of_struct,
    merged_fields,
)
from ganger.interpreting.workloads.trimming.observed_manifests import (
    GROUP_KINDS,
    WHOLE_FIELDS,
    best_effort_object_key,
    decode_as,
)
from ganger.interpreting.workloads.trimming.trimmed_objects import (
    RETAINED_ANNOTATIONS,
    TrimmedCondition,
    TrimmedEvent,
    TrimmedMetadata,
    TrimmedNode,
    TrimmedPod,
)
from ganger.interpreting.workloads.undeclared_kinds import undeclared_job_kind
from ganger.sources.reading.observation_source import ObservationSource
from ganger.sources.saved.dumps import DUMP_FIELD, AskedKind, DumpMetadata


def write_dump(
    source: ObservationSource, file: BinaryIO, declarations: Sequence[JobKind] = ()
) -> tuple[Counter[str], list[str]]:
    """Write a cluster's objects as a JSON List, one per line, trimmed to the fields that ganger reads.

    Return the number of saved objects per kind, and sentences about what the dump lacks. Errors from reading
    `source` propagate.
    """
    saved, lacks = Counter[str](), list(source.lacks)
    scope = source.scope
    file.write(b'{"apiVersion":"v1","kind":"List","items":[')
    file.write(b",".join(b"\n" + msgspec.json.encode(each) for each in declarations))
    at, separator, readers = 0, b",\n" if declarations else b"\n", readers_with(declarations)
    for (_, kind), moments in groupby(source.moments, key=lambda each: (each.seen.api_group, each.seen.kind)):
        texts: dict[str, bytes] = {}  # a list that was begun anew repeats objects, and takes some back
        for moment in moments:
            at, name = max(at, moment.at), moment.key or moment.place
            if moment.seen.change == "DELETED":
                texts.pop(name, None)
                continue
            try:
                if (part := trim_for_dump(moment.seen, readers, at)) is not None:
                    texts[name] = msgspec.json.encode(part)
            except PARSE_ERRORS as error:
                lacks.append(f"{name} could not be read: {error}")
                if (moment.seen.api_group, kind) not in EVENTS:
                    namespace = best_effort_object_key(moment.seen.object).rpartition("/")[0]
                    scope = scope.with_limits_of(ReadScope(unreadable=(UnreadableKind(kind, namespace),)))
                if known := SCHEDULING_KINDS_BY_NAME.get((moment.seen.api_group, kind)):
                    scope = scope.with_limits_of(ReadScope(incomplete=(known.resource,)))
        saved += Counter({kind: len(texts)})
        for text in texts.values():
            file.write(separator + text)
            separator = b",\n"
    facts = DumpMetadata(
        time=rfc3339(at),
        cluster=source.cluster,
        minor_version=source.minor,
        listed=tuple(AskedKind(each.kind, each.namespace) for each in source.listed),
        lacks=tuple(lacks),
        scope=scope,
    )
    file.write(b'\n],"metadata":{},"%b":%b}\n' % (DUMP_FIELD.encode(), msgspec.json.encode(facts)))
    return saved, lacks


# The part of an object that an observer reads. A dump has this part and no more.
#
# The lists of fields are those by which the observer reads, so a field that a log gains is in dumps, too. A
# log stores what is computed from some fields, such as the counted requests of a resized Pod. A dump retains
# those fields, since it is observed later.


_EXTRA_JOB_FIELDS: Final = fields(status=fields("completionTime"))
"""Read of a Job, but not logged: `plan` needs to know when it ended."""


def trim_for_dump(
    seen: Observation, readers: ReadersByKind = READER_OF, at: int = 0
) -> dict[str, Any] | None:
    """Return an object's manifest with only the fields that ganger reads; None for an irrelevant Event.

    `at` is the time of the dump. Raises one of PARSE_ERRORS if the object is malformed.
    """
    name, text = (seen.api_group, seen.kind), as_json(seen.object)
    reader = readers.get(f"{seen.kind}.{seen.api_group}")
    declared = reader.declared if reader else DECLARED.get(name) or undeclared_job_kind(*name)
    if declared is not None and declared.parse is not None:
        text = declared.parse(text, at)
    body, read_fields = decode_exactly(text), _field_tree_to_dump(*name, declared)
    if name in EVENTS and verdict_from_event(event := decode_as(text, TrimmedEvent)) is None:
        if not may_be_worth_storing(event):
            return None
        read_fields = {**read_fields, "message": FieldContent.TEXT, "note": FieldContent.TEXT}
        body |= {field: without_program_output(body[field]) for field in ("message", "note") if field in body}
    if declared is not None and declared.narrow_status is not None and isinstance(body.get("status"), dict):
        body["status"] = declared.narrow_status(body["status"])
    part = select_fields(body, read_fields, () if declared is None else declared.annotations)
    if declared is not None and declared.derive is not None:
        part = declared.derive(body["metadata"]["name"], text) | part
    if SCHEDULING_KINDS_BY_NAME.get(name) is POD:
        drop_termination_messages(part.get("status"))
    return {"apiVersion": f"{seen.api_group}/{seen.version}".lstrip("/"), "kind": seen.kind, **part}


@cache
def _field_tree_to_dump(api_group: str, kind: str, declared: ReadKind | None) -> Fields:
    """Return the fields that a dump saves for a kind; only metadata for a kind that ganger doesn't read."""
    name, adapter = (api_group, kind), adapter_for_kind(api_group, kind)
    own_annotations = () if declared is None else (*declared.annotations, ADMISSION_GATES, INFER_GANG)
    lists = [
        *(
            _field_trees_of_builtin_kind(SCHEDULING_KINDS_BY_NAME[name])
            if name in SCHEDULING_KINDS_BY_NAME
            else ()
        ),
        fields_of_struct(TrimmedEvent) if name in EVENTS else {},
        {} if declared is None else merged_fields(STATUS_CONDITIONS, declared.kept),
        {} if adapter is None else fields_of_struct(adapter.form),
        _EXTRA_JOB_FIELDS if declared is BatchJobReader.declared else {},
    ]
    annotations = dict.fromkeys((*RETAINED_ANNOTATIONS, *own_annotations), FieldContent.PLAIN)
    metadata = {**fields_of_struct(TrimmedMetadata), **fields("resourceVersion", annotations=annotations)}
    in_templates = () if declared is None else declared.annotations
    body = reduce(lambda first, second: _union_of_fields(first, second, in_templates), lists)
    return {**body, **fields("apiVersion kind", metadata=metadata)}


def _field_trees_of_builtin_kind(kind: Kind) -> list[Fields]:
    if kind is POD:
        return [fields_of_struct(TrimmedPod), fields_of_struct(SizedPod), TROUBLE_FIELDS]
    if kind is NODE:
        return [fields_of_struct(TrimmedNode), fields_of_struct(VersionedObject)]
    whole = dict.fromkeys(WHOLE_FIELDS, FieldContent.PLAIN)
    if kind in GROUP_KINDS:
        return [
            {
                **whole,
                "status": fields("resourceClaimStatuses", conditions=fields_of_struct(TrimmedCondition)),
            }
        ]
    return [CLAIM_FIELDS.get(kind, whole), STATUS_CONDITIONS if kind is PERSISTENT_VOLUME_CLAIM else {}]


def _union_of_fields(first: Fields, second: Fields, annotations: tuple[str, ...]) -> Fields:
    """Merge two field trees. `annotations` names the annotations to retain in Pod templates."""
    union: dict[str, Fields | FieldContent] = {}
    for name in {**first, **second}:
        found = (each.get(name, each.get("*")) for each in (first, second))
        both = [
            template_fields(annotations) if each is FieldContent.POD_TEMPLATE else each
            for each in found
            if each is not None
        ]
        one, other = both[0], both[-1]
        if isinstance(one, FieldContent) or isinstance(other, FieldContent):
            union[name] = one if one is other else FieldContent.PLAIN
        else:
            union[name] = _union_of_fields(one, other, annotations)
    return union
