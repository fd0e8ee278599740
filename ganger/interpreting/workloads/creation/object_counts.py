"""The usage of jobs under the quotas of objects, such as `count/jobs.batch`.

The API server goes by the status of a quota. On a copy of the cluster no controller renews that status. So
what a change has added before a job is added to it, and what the change has removed is subtracted.
"""

from collections import Counter
from collections.abc import Iterator, Mapping
from typing import NamedTuple

from msgspec import json

from ganger.domain.caches import bounded_cache
from ganger.domain.state.read_objects import ReadObject
from ganger.domain.state.state import State
from ganger.interpreting.creation.containers import Json
from ganger.interpreting.creation.quotas import hard_limits, parse_quota_amounts
from ganger.interpreting.workloads.jobs.job_view import JobView
from ganger.interpreting.workloads.jobs.reader import JobReader
from ganger.interpreting.workloads.jobs.registry import readers_in
from ganger.interpreting.workloads.read_kinds.objects import is_kind_read


class ExceededCountQuota(NamedTuple):
    """An object count quota, such as `count/jobs.batch`, that a job would exceed.

    `quota` names the ResourceQuota, and `name` the counted resource. `refused` counts the objects of earlier
    jobs that did not fit the quota either.
    """

    quota: str
    name: str
    hard: int
    used: int
    needed: int
    refused: int


def exceeded_object_quotas(
    before: State, now: State, job: JobView, quotas: Mapping[str, Json]
) -> Iterator[ExceededCountQuota]:
    """Yield the object count quotas (`count/…`) that creating a job and its children would exceed.

    `quotas` maps names to ResourceQuotas. Their status describes `before`, the State before the simulated
    change.
    """
    top = job.parts[0] if job.parts and quotas else None
    if top is None or top.facts is None or top.declared is None:
        return
    namespace, wanted = top.ref.namespace, Counter(top.facts.makes)
    is_new = top.ref.key not in before.read_objects.get(top.declared.name, {})
    wanted[top.declared.name] += is_new
    arrival = now.read_objects[top.declared.name][top.ref.key].arrival if is_new else 0
    for kind, number in wanted.items():
        declared = readers_in(now)[kind].declared
        name = f"count/{declared.kind.plural}.{declared.kind.group}"
        needed = number - sum(part.declared is declared for part in job.parts[1:])
        if needed <= 0 or not (is_new or is_kind_read(before, declared, namespace)):
            continue  # objects that were not read may exist, and the status has then counted them
        for quota, manifest in quotas.items():
            if (hard := hard_limits(manifest).get(name)) is None:
                continue
            seen = [key for key in before.read_objects.get(kind, ()) if key.startswith(f"{namespace}/")]
            status = parse_quota_amounts((manifest.get("status") or {}).get("used")).get(name, len(seen))
            kept = max(status - sum(key not in now.read_objects.get(kind, ()) for key in seen), 0)
            total = kept + _count_added_objects(before, now, kind, namespace, arrival)
            if total + needed > hard:
                used = min(total, max(hard, kept))
                yield ExceededCountQuota(quota, name, hard, used, needed, total - used)


def _count_added_objects(before: State, now: State, kind: str, namespace: str, arrival: int) -> int:
    """Count the objects of a kind added by earlier simulated jobs: those jobs and their children."""
    count = 0
    for name, reader in readers_in(now).items() if arrival else ():
        objects: Mapping[str, ReadObject] = now.read_objects.get(name, {})
        for key in objects.keys() - before.read_objects.get(name, {}).keys():
            if objects[key].arrival < arrival and key.startswith(f"{namespace}/"):
                count += (name == kind) + _object_counts_of_job(reader, objects[key].body).get(kind, 0)
    return count


@bounded_cache(4096, key_bytes=4096)
def _object_counts_of_job(reader: JobReader, body: bytes) -> Mapping[str, int]:
    """Return the number of objects of each kind that a submitted job makes. Cached for later jobs."""
    try:
        return reader.parse_job(json.decode(body)).makes
    except ValueError:  # its own answer says that it is not understood
        return {}
