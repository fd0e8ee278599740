"""Turns saved lists of objects into the observations of one moment."""

from collections import Counter
from collections.abc import Iterator, Sequence
from itertools import chain
from typing import Any, Final

import msgspec

from ganger.domain.errors import BadRequest
from ganger.domain.events import KindListed
from ganger.domain.events.upcasters import stated_scope
from ganger.domain.kube.kinds import POD, POD_GROUP, Kind
from ganger.domain.state.labelled_manifests import groups_implied_by_pods
from ganger.domain.state.stored_manifests import SYSTEM_ANNOTATION
from ganger.interpreting.observing.observer import Observation
from ganger.interpreting.workloads.needed_kinds import is_needed_kind, is_read_only_kind
from ganger.interpreting.workloads.read_kinds.autoscaler_status import is_status_subject
from ganger.interpreting.workloads.undeclared_kinds import (
    ObjectName,
    matches_kind_word,
    select_job_parts,
    undeclared_job_kind,
)
from ganger.interpreting.workloads.user_job_kinds import describe_kind_mismatch
from ganger.sources.reading.listed_objects import ListedObject, expand_into_objects, with_default_namespace
from ganger.sources.reading.observation_source import (
    BadSource,
    ObservationSource,
    ReadTally,
    TimedObservation,
    group_kind_and_key,
    newest_time,
    timestamps_in,
)
from ganger.sources.saved.dumps import infer_no_device_class_exists, kinds_listed_as_empty, read_dump_metadata
from ganger.sources.saved.mapped_text import iter_releasing_mapped_pages
from ganger.sources.saved.messages import SAVE_AGAIN, diagnose_file_without_objects
from ganger.sources.saved.objects import MASK
from ganger.sources.saved.reader import SavedFile, SavedFiles

_MAX_VERSION_DIGITS: Final = 40


def object_list_source(
    saved: SavedFiles, name: str, tally: ReadTally, namespace: str, asked_kind: str
) -> ObservationSource:
    """Return saved objects as one snapshot, dated by the newest timestamp among them."""
    observations: list[tuple[Observation, str, str, int, str]] = []
    skipped: Counter[str] = Counter()
    active_pods: dict[str, int] = {}
    times: set[str] = set()
    undeclared: list[tuple[ObjectName, ListedObject]] = []

    def add_if_needed_kind(
        listed: ListedObject, api_group: str, kind: str, key: str, *, is_chosen: bool = False
    ) -> None:
        if tally.count_and_check_needed(api_group, kind, key, is_chosen=is_chosen):
            seen = Observation("ADDED", api_group, kind, listed.text)
            version = _resource_version_number(listed.heading)
            observations.append((seen, listed.place, key, version, listed.file))
        else:
            skipped[kind] += 1

    def objects_without_declarations() -> Iterator[tuple[ListedObject, tuple[str, str, str]]]:
        for file in saved.files:
            with saved.skip_errors_if_unneeded(file, asked_kind):
                yield from (
                    each
                    for each in _objects_with_kind_and_key(file)
                    if not tally.add_if_job_kind_declaration(each[0])
                )

    for listed, (api_group, kind, key) in iter_releasing_mapped_pages(objects_without_declarations()):
        if MASK in key and is_needed_kind(api_group, kind):
            saved.add_masked_name(kind, key, listed.file)
        times.update(timestamps_in(listed.heading))
        if key.startswith("/") and (
            is_needed_kind(api_group, kind)
            or tally.is_kind_declared(api_group, kind)
            or (asked_kind and matches_kind_word(asked_kind, api_group, kind))
        ):
            listed = with_default_namespace(listed, namespace)
            _, _, key = group_kind_and_key(listed.heading, listed.place)
        status = listed.heading.get("status") if kind == "Job" else None
        if isinstance(status, dict) and isinstance(status.get("active"), int):
            active_pods[key] = status["active"]
        if undeclared_job_kind(api_group, kind) and not key.startswith("/"):
            undeclared.append((ObjectName(api_group, kind, *key.split("/", 1)), listed))
        else:
            # Only ganger gives this ConfigMap a `status`. So a dump is read without the setting that made it.
            is_dumped_status = is_status_subject(f"{kind}/{key}") and "status" in listed.heading
            add_if_needed_kind(listed, api_group, kind, key, is_chosen=is_dumped_status)
    dumps = [each for file in saved.files for each in read_dump_metadata(file)]
    asked_for = [KindListed(kind=one.kind, namespace=one.namespace) for each in dumps for one in each.listed]
    if undeclared:
        read = (seen.object for seen, *_ in iter_releasing_mapped_pages(observations))
        for group, kind in sorted({each[:2] for each, _ in undeclared}):
            other = Kind(name=kind, group=group, versions=(), plural=f"{kind.lower()}s")
            tally.notes += filter(None, (describe_kind_mismatch(each, other) for each in tally.declarations))
        texts = {each: listed.text for each, listed in undeclared}
        jobs = {
            *(each.kind for each in asked_for),
            *(each.declared_kind.qualified_name for each in tally.declarations),
        }
        parts = select_job_parts(texts, read, asked_kind, jobs)
        for each, listed in undeclared:
            add_if_needed_kind(
                listed, each.group, each.kind, f"{each.namespace}/{each.name}", is_chosen=each in parts
            )
    at = newest_time([*times, *(each.time for each in dumps)])
    asked_for += (one for file in saved.files for one in kinds_listed_as_empty(file))
    asked_for += infer_no_device_class_exists([each[0] for each in observations])
    implied = _groups_shown_for_labels([each[0] for each in observations])
    tally.notes += saved.notes
    others = ", ".join(f"{count} {kind}" for kind, count in sorted(skipped.items()))
    remarks = "; ".join(filter(None, [others and f"skipped: {others}", *saved.lacks[:1]]))
    if_empty = f"{name} has no Node, Pod or PodGroup{f' ({remarks})' if remarks else ''}: {SAVE_AGAIN}"
    return ObservationSource(
        "objects",
        (TimedObservation(at, *each) for index, each in enumerate(observations) if index not in implied),
        [*saved.lacks, *(lack for each in dumps for lack in each.lacks)],
        cluster=next((each.cluster for each in dumps), ""),
        listed=list(dict.fromkeys(asked_for)),
        minor=max((each.minor_version for each in dumps), default=0),
        if_empty=if_empty,
        active_pods={} if dumps else active_pods,
        scope=saved.scope.with_limits_of(*(stated_scope(each.scope, each.lacks) for each in dumps)),
    )


def _groups_shown_for_labels(observations: Sequence[Observation]) -> set[int]:
    """Return the indexes of the PodGroups that `ganger get` has shown for the labels of the saved Pods."""
    groups = (each.object for each in observations if each.kind == POD_GROUP.name)
    if not any(SYSTEM_ANNOTATION.encode() in msgspec.json.encode(each) for each in groups):
        return set()
    return groups_implied_by_pods([_decode_pod_or_group(each) for each in observations])


def _decode_pod_or_group(seen: Observation) -> dict[str, Any]:
    """Return the manifest of a Pod or a PodGroup; empty for other objects."""
    if seen.kind not in (POD.name, POD_GROUP.name):
        return {}
    try:
        return msgspec.json.decode(msgspec.json.encode(seen.object), type=dict[str, Any])
    except msgspec.DecodeError, UnicodeError, RecursionError:  # observing it reports what is wrong
        return {}


def _objects_with_kind_and_key(file: SavedFile) -> Iterator[tuple[ListedObject, tuple[str, str, str]]]:
    """Yield each object of `file` with its API group, kind and `namespace/name`.

    In a folder or archive, other data is skipped. Raises BadSource if the file is truncated or of another
    format.
    """
    if not (file.path or file.parts or file.messages):
        raise BadSource(f"{file.name} {diagnose_file_without_objects(b'')}")
    try:
        for listed in chain.from_iterable(map(expand_into_objects, file.objects())):
            try:
                identity = group_kind_and_key(listed.heading, listed.place)
            except BadRequest, BadSource:
                if not file.path or _is_damaged_needed_object(listed.heading):
                    raise
            else:
                yield listed, identity
    except (BadRequest, BadSource) as error:
        part = file.parts[-1]
        if not part.is_json and (
            problem := diagnose_file_without_objects(file.content[part.start : part.end])
        ):
            raise BadSource(f"{file.name} {problem}") from error
        raise


def _is_damaged_needed_object(body: dict[str, Any]) -> bool:
    """Whether data without a kind or name is a truncated List, or a broken object that scheduling needs."""
    kind = body.get("kind")
    if kind is None:
        return "apiVersion" in body and "items" in body
    name = str(body.get("apiVersion") or "").rpartition("/")[0], str(kind)
    return "metadata" in body and is_needed_kind(*name) and not is_read_only_kind(*name)


def _resource_version_number(body: dict[str, Any]) -> int:
    version = str(body["metadata"].get("resourceVersion"))
    return int(version) if version.isdecimal() and len(version) < _MAX_VERSION_DIGITS else 0
