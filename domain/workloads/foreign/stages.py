"""The stages in which a job makes its Pods, by the `Order` that its reader finds."""

from typing import Final

import msgspec

from ganger.domain.workloads.jobs.registry import READER_OF
from ganger.domain.workloads.kept.kept_objects import KeptMetadata, Source, whole

_QUEUE_LABEL: Final = "kueue.x-k8s.io/queue-name"


class Stage(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """`size` Pods that are made at once. The fields and their order are in users' stores.

    A later stage has `jobs`: `Job/train-workers` if it begins with the Pods of `Job/train-workers-0`.
    """

    size: int
    jobs: str = ""


def stages_in(kind: str, metadata: KeptMetadata, source: Source) -> tuple[Stage, ...]:
    """Empty if a job makes all its Pods at once, cannot be in a queue, or is invalid. `why` tells of that."""
    if not metadata.owner_references and _QUEUE_LABEL not in (metadata.labels or ()):
        return ()
    reader, manifest = READER_OF[kind], whole(source)
    try:
        facts = reader.facts(manifest)
        if facts.order is None or facts.order.needs_only_node:
            return ()
        roles = reader.reserved(manifest, facts)
    except ValueError:
        return ()
    return tuple(
        Stage(role.number, f"Job/{metadata.name}-{role.name}" if role.name in facts.order.later else "")
        for role in roles
    )
