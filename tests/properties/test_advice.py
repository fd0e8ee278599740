"""The advice of `why` on busy clusters agrees with plain sums and enumeration."""

import re
from collections import Counter

import pytest
from hypothesis import example, given
from hypothesis import strategies as st
from msgspec import UNSET

from ganger.domain.findings.finding import Fix, Outlook
from ganger.domain.kube.times import SECOND, rfc3339
from ganger.why.answer.headline import headline_of
from ganger.why.counterfactuals.search_budget import SearchBudget
from ganger.why.question import why_job
from ganger.why.waiting.overview import unstarted_jobs
from support.comparing.busy_sums import BusySums, can_start, running_jobs
from support.objects.busy_clusters import POOLS, BusyCluster, busy_clusters
from support.objects.small_clusters import RACK
from support.questions.asking import case_of

MOST_ENUMERATED = 5
"""So many of the jobs ahead try all their placements on new nodes."""
OPTIONS = {"lifetimes": True, "messages": False}


def busy_cluster(seed, waiting):
    return BusyCluster(seed, waiting=waiting, **OPTIONS)


@pytest.mark.slow
@given(busy_clusters(waiting=(1, 2, 5, 12), **OPTIONS), st.integers(0, 11))
@example(busy_cluster(146, 5), 1)  # a Job with a higher priority that never preempts
@example(busy_cluster(142, 5), 4)  # the same beside services
@example(busy_cluster(90, 5), 1)  # the first flavor never has enough quota
@example(busy_cluster(130, 5), 4)  # it lacks quota, and services fill its nodes
@example(busy_cluster(503, 12), 2)  # a job ahead never gets quota
@example(busy_cluster(78, 5), 1)  # an earlier job waits for another flavor
@example(busy_cluster(193, 2), 1)  # an earlier job never fits beside the services
@example(busy_cluster(462, 5), 4)  # a job that never runs has the quota of another
@example(busy_cluster(111, 12), 3)  # the first flavor of a job has too small nodes
@example(busy_cluster(742, 5), 2)  # the job ahead needs the quota of a job that never runs
@example(busy_cluster(2377, 2), 1)  # a later flavor has too small nodes
def test_why_outlook_and_remedies_agree_with_brute_force(busy, index):
    own = busy.progress[busy.waiting[index % len(busy.waiting)].subject]
    with case_of(busy.objects, own.job.subject) as case:
        answer = why_job(case.cluster, case.ref, now=case.now, budget=SearchBudget(None))
        listed = unstarted_jobs(case.cluster, case.state, case.now, None)
    assert not answer.would_help_failures
    for check in CHECKS:
        check(busy, own, answer)
    check_job_list(busy, listed)


def is_ahead(busy, other, own):
    return (not other.job.is_urgent, other.job.name) < (not own.job.is_urgent, own.job.name)


def jobs_ahead(busy, own):
    """Return the earlier or more urgent jobs that wait for the same quota or nodes, and can get them."""
    sums, empty = BusySums(busy), BusySums(busy, busy.progress)
    is_held, team = sums.is_gated(own), own.job.team

    def flavors(job):
        return {pool for pool in busy.pools_for(job) if empty.flavor_for(job._replace(pool=pool), empty.used)}

    def competes(other):
        if is_held:
            return other.job.team == team and (team in busy.strict or flavors(other.job) & flavors(own.job))
        pools = (Counter(POOLS[pool]) for pool in sums.pools_of(other) if pool in sums.pools_of(own))
        return any(other.job.requests <= node for node in pools) and can_start(busy, other)

    return [e for e in sums.waiting if sums.is_gated(e) == is_held and is_ahead(busy, e, own) and competes(e)]


def sums_after(busy, remedy, spared=None):
    """Return the sums after `remedy`. Kueue preempts whole jobs, so their Pods stand for them."""
    if remedy.kind == "addNodes":
        return BusySums(busy, (), remedy.subjects[0].removeprefix("Node/"), remedy.for_job)
    preempted = {f"Job/{key.rpartition('-')[0]}" for key in remedy.evicts}
    return BusySums(busy, {*remedy.subjects, *preempted} - {spared})


def remedies_of(answer, *kinds):
    """Return the remedies of `kinds`, but for new nodes of a kind that the cluster lacks."""
    return [each for each in answer.would_help if each.kind in kinds and "Node/new-1" not in each.subjects]


def check_outlook(busy, own, answer):
    """A job waits exactly if it can start, and then its first remedy is to wait."""
    waits = can_start(busy, own)
    assert answer.outlook is (Outlook.WAITING if waits else Outlook.STUCK)
    assert (headline_of(answer).state == "cannot start") != waits
    assert answer.findings[0].summary.startswith("it waits") == waits
    assert len(remedies_of(answer, Fix.WAIT_FOR_JOBS)) == waits
    assert not waits or answer.would_help[0].kind == Fix.WAIT_FOR_JOBS


def check_queue_position(busy, own, answer):
    """Check that the wait remedy gives the queue position, and a time only if that is certain."""
    for wait in remedies_of(answer, Fix.WAIT_FOR_JOBS):
        ahead = len(jobs_ahead(busy, own))
        assert re.findall(r"behind (\d+) job", answer.findings[0].summary) == [str(ahead)][:ahead]
        assert re.findall(r"it is (\d+)\w\w in line", wait.change) == [str(ahead + 1)][:ahead]
        ends = [busy.progress[subject].ends_s for subject in wait.subjects]
        has_time = not ahead and ends and all(ends)
        assert wait.free_by == (rfc3339(max(ends) * SECOND) if has_time else UNSET)


def check_blocking_jobs(busy, own, answer):
    """The jobs to wait for or to delete are enough, and each of them is needed."""
    for remedy in remedies_of(answer, Fix.WAIT_FOR_JOBS, "delete"):
        if remedy.kind == Fix.WAIT_FOR_JOBS:
            ending = running_jobs(busy) - {own.job.subject}
            assert set(remedy.subjects) <= ending
            assert remedy.subjects or BusySums(busy).fits(own) or not BusySums(busy, ending).fits(own)
        if remedy.subjects and not remedy.remains:
            assert sums_after(busy, remedy).fits(own)
            for spared in remedy.subjects:
                others = set(remedy.subjects) - {spared}
                assert not (sums_after(busy, remedy, spared).fits(own) and can_start(busy, own, others)), (
                    spared
                )


def check_new_nodes(busy, own, answer):
    """The job gets the fewest nodes of one kind. A second number serves the jobs ahead, too."""
    numbers = range(1, own.job.pods + 1)
    enough = (n for n in numbers for model in busy.nodes if BusySums(busy, (), model, n).fits(own))
    least = None if BusySums(busy).is_gated(own) else next(enough, None)
    remedies = [each for each in remedies_of(answer, "addNodes") if each.proved]
    assert least is None or [each.for_job for each in remedies] == [least]
    for remedy in remedies:
        model = remedy.subjects[0].removeprefix("Node/")
        assert sums_after(busy, remedy).fits(own)
        assert (f"to rack {busy.nodes[model][RACK]}" in remedy.change) == own.job.needs_rack
        for number in map(int, re.findall(r"(\d+) to serve the jobs ahead", remedy.change)):
            assert remedy.for_job < number < len(busy.nodes)
            sums = BusySums(busy, (), model, number)
            ahead = [each for each in sums.waiting if is_ahead(busy, each, own) and not sums.is_gated(each)]
            assert not sums.can_lose_room(own, ahead[:MOST_ENUMERATED])


def check_rivals(busy, own, answer):
    """No rival can spoil a tested remedy that names none. One that stops work in vain is a detail."""
    for remedy in remedies_of(answer, Fix.WAIT_FOR_JOBS, "addNodes", "delete"):
        if remedy.proved and not remedy.rivals:
            sums = sums_after(busy, remedy)
            assert not sums.can_lose_room(own, [each for each in sums.waiting if each != own]), remedy.change
    for remedy in answer.would_help:
        if remedy.rivals and remedy.kind != Fix.WAIT_FOR_JOBS and (remedy.evicts or remedy.kind == "delete"):
            assert remedy.level == 2


def check_job_list(busy, listed):
    """The list of all jobs does not tell a job to wait that cannot start."""
    assert len(listed) == len(busy.waiting)
    for each in listed:
        if "waits its turn" in each.findings[0].summary:
            assert can_start(busy, busy.progress[each.job.subject]), each.job.subject


CHECKS = (check_outlook, check_queue_position, check_blocking_jobs, check_new_nodes, check_rivals)
