"""The sets of queues that a plan compares: their names, and what a user must know of each."""

from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from itertools import chain
from pathlib import Path
from typing import Final

from ganger.domain.kube.wording import named, so_many
from ganger.plan.load import Load
from ganger.plan.queues.files import with_queues, without_queues
from ganger.plan.queues.flavor_nodes import flavor_notes, on_made_nodes
from ganger.plan.queues.limits import never_admitted
from ganger.plan.queues.objects import objects_over_time

RECORDED: Final = "recorded"
_NONE: Final = "none"


def own_queues(load: Load) -> str | None:
    """The name of the set that the load has."""
    return RECORDED if load.queues else None


def queue_sets(load: Load, asked: Sequence[str], note: Callable[[str], None]) -> dict[str | None, Load]:
    """The load with each set, which is `asked` for as a path, "none" or "recorded". None names no queues.

    A file goes by its name, or by its path where the name could mean another set.
    """
    taken = Counter([_NONE, RECORDED, *(Path(each).name for each in set(asked))])
    loads: dict[str | None, Load] = {}
    of_files: dict[str | None, list[str]] = {}
    for each in dict.fromkeys(asked):
        if each == _NONE:
            loads[None] = without_queues(load)
        elif each == RECORDED:
            loads[own_queues(load)] = load
        else:
            name = (Path(each).name if taken[Path(each).name] == 1 else "") or each
            loads[name], of_files[name] = with_queues(load, Path(each))
    for label, changed in loads.items():
        for sentence in chain(of_files.get(label, ()), _notes(changed, load) if changed.queues else ()):
            note(f"queues {label}: {sentence}")
    return {label: on_made_nodes(changed) for label, changed in loads.items()}


def _notes(load: Load, own: Load) -> Iterator[str]:
    hopeless = never_admitted(load)
    for reason, count in Counter(hopeless.values()).items():
        job = next(load.jobs[number].name for number in hopeless if hopeless[number] == reason)
        yield f"{so_many(count, 'job')} can never start, such as {job}: {reason}"
    yield from flavor_notes(load)
    if load is own:
        return
    *_, (_, objects) = objects_over_time(load)
    if outside := sum(job.workload is None and not job.is_in_place for job in load.jobs):
        yield f"quotas do not apply to {so_many(outside, 'job')} without a queue"
    # A new ClusterQueue that is empty is often a misspelled one.
    used = {job.queue for job in load.jobs} | {each.cluster_queue for each in objects.local_queues.values()}
    used |= {each.key for each in own.queues if each.kind == "ClusterQueue"}
    if unused := objects.cluster_queues.keys() - used:
        yield f"no job is in the new ClusterQueue {named(sorted(unused))}"
    weights = {each.weight for each in objects.cluster_queues.values()} | {
        each.weight for each in objects.cohorts.values()
    }
    if weights - {1} and not load.fair_sharing:
        yield "weights have no effect without fair sharing: add a Configuration with fairSharing to the file"
