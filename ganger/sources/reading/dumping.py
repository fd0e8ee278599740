"""Writes a running cluster as one List, which knows its time, its version and what it lacks."""

from collections import Counter
from itertools import groupby
from typing import BinaryIO

import msgspec

from ganger.domain.kube.times import rfc3339
from ganger.domain.observing.observer import UNREADABLE
from ganger.sources.reading.files import Source
from ganger.sources.reading.read_fields import read_part
from ganger.sources.saved.dumps import FIELD, AskedKind, DumpFacts


def write_dump(source: Source, file: BinaryIO) -> tuple[Counter[str], list[str]]:
    """Write what ganger reads of `source`, an object a line. Raises what reading `source` raises.

    Return how many objects of each kind were saved, and sentences about what the dump lacks.
    """
    saved, lacks = Counter[str](), list(source.lacks)
    file.write(b'{"apiVersion":"v1","kind":"List","items":[')
    at, separator = 0, b"\n"
    for (_, kind), moments in groupby(source.moments, key=lambda each: (each.seen.api_group, each.seen.kind)):
        texts: dict[str, bytes] = {}  # a list that was begun anew repeats objects, and takes some back
        for moment in moments:
            at, name = max(at, moment.at), moment.key or moment.place
            if moment.seen.change == "DELETED":
                texts.pop(name, None)
                continue
            try:
                if (part := read_part(moment.seen)) is not None:
                    texts[name] = msgspec.json.encode(part)
            except UNREADABLE as error:
                lacks.append(f"{name} could not be read: {error}")
        saved += Counter({kind: len(texts)})
        for text in texts.values():
            file.write(separator + text)
            separator = b",\n"
    facts = DumpFacts(
        time=rfc3339(at),
        cluster=source.cluster,
        minor_version=source.minor,
        listed=tuple(AskedKind(each.kind, each.namespace) for each in source.listed),
        lacks=tuple(lacks),
    )
    file.write(b'\n],"metadata":{},"%b":%b}\n' % (FIELD.encode(), msgspec.json.encode(facts)))
    return saved, lacks
