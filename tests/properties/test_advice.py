"""The advice of `why` on busy clusters agrees with plain sums and enumeration."""

import re
from collections import Counter

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st
from msgspec import UNSET

from ganger.counterfactuals.search_budget import SearchBudget
from ganger.domain.kube.times import SECOND, rfc3339
from ganger.interpreting.findings.finding import Outlook
from ganger.why.answer.headline import headline_of
from ganger.why.question import why_job
from ganger.why.waiting.overview import unstarted_jobs
from support.comparing.busy_sums import BusySums, can_start, running_jobs
from support.objects.busy_clusters import POOLS, BusyCluster, busy_clusters
from support.objects.small_clusters import RACK
from support.questions.asking import case_of
from support.suite.rounds import rounds

MOST_ENUMERATED = 5
"""So many of the jobs ahead try all their placements on new nodes."""
OPTIONS = {"lifetimes": True, "messages": False}


def busy_cluster(seed, waiting):
    return BusyCluster(seed, waiting=waiting, **OPTIONS)


@pytest.mark.slow
@settings(max_examples=rounds(3, full=100))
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
@example(busy_cluster(323, 5), 1)  # a smaller job waits behind the head of a strict queue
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
    assert bool(answer.findings[0].standing) == waits
    assert len(remedies_of(answer, "waitForJobs")) == waits
    assert not waits or answer.would_help[0].kind == "waitForJobs"


def is_wait_among_others(remedy):
    """Return whether other waiting jobs can come first, or the job's own Pods run in turn."""
    return remedy.open_ended is True or "run in turn" in remedy.change


def promised_pods(own, remedy):
    """Return 1 if `remedy` is only for the next Pod of a Job that is no gang; None for all its Pods."""
    if "starts some of its Pods" in remedy.change:
        assert not own.job.is_gang
        return 1
    return 1 if is_wait_among_others(remedy) and not own.job.is_gang else None


def check_queue_position(busy, own, answer):
    """A wait counts the jobs ahead that would take its room, and gives a place or a time only if certain."""
    for wait in remedies_of(answer, "waitForJobs"):
        ahead, sums = jobs_ahead(busy, own), sums_after(busy, wait)
        standing = answer.findings[0].standing or ""
        ((least, number),) = re.findall(r"behind (at least )?(\d+) job", standing) or [("", 0)]
        if least:
            assert 0 < int(number) < len(ahead)
        elif number:
            assert int(number) == len(ahead)
        elif ahead and not wait.rivals and not promised_pods(own, wait):
            assert not sums.can_lose_room(own, [e for e in ahead if e in sums.waiting][:MOST_ENUMERATED])
        is_strict = BusySums(busy).is_gated(own) and own.job.team in busy.strict
        assert (
            re.findall(r"(\d+)\w\w in line", wait.change) == [str(len(ahead) + 1)][: is_strict and len(ahead)]
        )
        ends = [busy.progress[subject].ends_s for subject in wait.subjects]
        has_time = not number and ends and all(ends) and not wait.open_ended
        assert wait.free_by == (rfc3339(max(ends) * SECOND) if has_time else UNSET)


def check_blocking_jobs(busy, own, answer):
    """The jobs to wait for or to delete are enough, and each of them is needed."""
    for remedy in remedies_of(answer, "waitForJobs", "delete"):
        if remedy.kind == "waitForJobs":
            ending = running_jobs(busy) - {own.job.subject}
            assert set(remedy.subjects) <= ending
            assert remedy.subjects or BusySums(busy).fits(own) or not BusySums(busy, ending).fits(own)
        if remedy.subjects and not remedy.remains:
            pods = promised_pods(own, remedy)
            assert sums_after(busy, remedy).fits(own, pods)
            for spared in () if is_wait_among_others(remedy) else remedy.subjects:
                others = set(remedy.subjects) - {spared}
                is_enough = sums_after(busy, remedy, spared).fits(own, pods)
                assert not (is_enough and can_start(busy, own, others)), spared


def check_new_nodes(busy, own, answer):
    """The job gets the fewest nodes of one kind. A second number serves the jobs ahead, too.

    A job that cannot start needs them only for the time when the running jobs have ended.
    """
    gone = () if can_start(busy, own) else running_jobs(busy) - {own.job.subject}
    numbers, pods = range(1, own.job.pods + 1), None if own.job.is_gang else 1
    enough = (n for n in numbers for model in busy.nodes if BusySums(busy, gone, model, n).fits(own, pods))
    least = None if BusySums(busy).is_gated(own) else next(enough, None)
    remedies = [each for each in remedies_of(answer, "addNodes") if each.proved or each.then_waits]
    assert least is None or [each.for_job for each in remedies] == [least]
    for remedy in (each for each in remedies if each.proved):
        model = remedy.subjects[0].removeprefix("Node/")
        assert sums_after(busy, remedy).fits(own, promised_pods(own, remedy))
        assert (f"to rack {busy.nodes[model][RACK]}" in remedy.change) == own.job.needs_rack
        for number in map(int, re.findall(r"(\d+) so that the jobs ahead", remedy.change)):
            assert remedy.for_job < number < len(busy.nodes)
            sums = BusySums(busy, (), model, number)
            ahead = [each for each in sums.waiting if is_ahead(busy, each, own) and not sums.is_gated(each)]
            assert not sums.can_lose_room(promised_part(own, remedy), ahead[:MOST_ENUMERATED])


def promised_part(own, remedy):
    pods = promised_pods(own, remedy)
    return own._replace(job=own.job._replace(pods=len(own.nodes) + pods)) if pods else own


def check_rivals(busy, own, answer):
    """No rival can spoil a tested remedy that names none. One that stops work in vain is a detail.

    A wait for one Pod does not warn of later jobs that request no less.
    """
    for remedy in remedies_of(answer, "waitForJobs", "addNodes", "delete"):
        if remedy.proved and not remedy.rivals:
            sums, part = sums_after(busy, remedy), promised_part(own, remedy)
            rivals = [each for each in sums.waiting if each != own]
            if remedy.kind == "waitForJobs" and own.job.pods - len(own.nodes) == 1:
                ahead = jobs_ahead(busy, own)
                # A larger job that is left out here still blocks its strict queue.
                blocked = {e.job.name for e in sums.after_kueue(sums.waiting) if sums.is_gated(e)}
                blocked &= {e.job.name for e in rivals if e.job.team in busy.strict and e not in ahead}
                rivals = [e for e in rivals if e in ahead or not own.job.requests <= e.job.requests]
                rivals = [e for e in rivals if e.job.name not in blocked]
            assert (sums.is_gated(own) and part != own) or not sums.can_lose_room(part, rivals), remedy.change
    for remedy in answer.would_help:
        if remedy.rivals and remedy.kind != "waitForJobs" and (remedy.evicts or remedy.kind == "delete"):
            assert remedy.level == 2


def check_job_list(busy, listed):
    """The list of all jobs does not tell a job to wait that cannot start."""
    assert len(listed) == len(busy.waiting)
    for each in listed:
        if each.findings[0].standing:
            assert can_start(busy, busy.progress[each.job.subject]), each.job.subject


CHECKS = (check_outlook, check_queue_position, check_blocking_jobs, check_new_nodes, check_rivals)
