"""Puts the jobs in the way of a wait into words, in the order that `life` has them."""

from collections.abc import Iterator

from ganger.audit.periods.blockers import Blockers
from ganger.domain.kube.gpu_names import is_gpu
from ganger.domain.kube.phrase import Phrase, Ref, RefList
from ganger.domain.kube.times import SECOND
from ganger.domain.kube.wording import count_noun
from ganger.text.ages import format_two_units


def summarize_blockers(blockers: Blockers) -> Iterator[Phrase]:
    """Yield how many later jobs started first, and which job used the resources longest."""
    rivals = blockers.rivals
    at_least = "at least " if rivals.is_cut_off else ""
    if rivals.overtakers:
        yield (f"{at_least}{count_noun(len(rivals.overtakers), 'later job')} started first",)
    if not rivals.lengths:
        return
    job = blockers.users[0]
    if rivals.lengths[job] >= SECOND:
        longest = "" if rivals.is_cut_off or len(rivals.lengths) == 1 else " longest"
        hours = rivals.usage[job] // (3600 * SECOND) if is_gpu(rivals.resource) else 0
        used = f"{format_two_units(rivals.lengths[job])}{f', {hours:,} GPU-hours' if hours > 1 else ''}"
        yield Ref.parse(job), f" used the needed resources{longest} ({at_least}{used})"


def name_blockers(blockers: Blockers) -> Iterator[Phrase]:
    """Yield the jobs that were only in the way, and then those that overtook the job."""
    at_least = "at least " if blockers.rivals.is_cut_off else ""
    overtakers = {job for job, _ in blockers.rivals.overtakers}
    if earlier := [each for each in blockers.jobs if each not in overtakers]:
        yield "in its way: ", at_least, RefList.of(*earlier)
    if later := [each for each in blockers.jobs if each in overtakers]:
        yield "overtaken by ", at_least, RefList.of(*later)
