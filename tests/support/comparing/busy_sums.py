"""Computes which jobs of a busy cluster fit, by plain sums and enumeration, without ganger's rules."""

from collections import Counter
from itertools import combinations_with_replacement, product

from support.objects.busy_clusters import POOL, POOLS, TEAMS, jobs_on
from support.objects.small_clusters import RACK


class BusySums:
    """The BusyCluster `busy` without the jobs `gone`, and with `number` new nodes like the node `model`."""

    def __init__(self, busy, gone=(), model=None, number=0):
        self.busy = busy
        self.jobs = {subject: each for subject, each in busy.progress.items() if subject not in gone}
        self.nodes = busy.nodes | {f"new-{each}": busy.nodes[model] for each in range(number)}
        self.free = {name: Counter(POOLS[labels[POOL]]) for name, labels in self.nodes.items()}
        self.used = {key: Counter() for key in busy.quota}
        for each in self.jobs.values():
            for name in each.nodes:
                self.free[name] -= each.job.requests
            if each.flavor:
                self.used[each.job.team, each.flavor] += each.job.total
        self.waiting = [each for each in self.jobs.values() if len(each.nodes) < each.job.pods]

    def is_gated(self, waiting):
        return self.busy.has_kueue and waiting.flavor is None

    def pools_of(self, waiting):
        return [waiting.flavor] if waiting.flavor else self.busy.pools_for(waiting.job)

    def flavor_for(self, job, used):
        """Return the first flavor with enough quota beside `used`, or else the first that it can reclaim."""
        sharing = [TEAMS if self.busy.has_cohort else [job.team]]
        sharing += [[job.team]] if self.busy.reclaim.get(job.team) == "Any" else []
        for teams, pool in product(sharing, self.busy.pools_for(job)):
            quota = sum((self.busy.quota[team, pool] for team in teams), Counter())
            if sum((used[team, pool] for team in teams), job.total) <= quota:
                return pool
        return None

    def fits(self, waiting, pods=None):
        """Return True if the job gets quota, and nodes for its waiting Pods or for `pods` of them."""
        if self.is_gated(waiting):
            waiting = waiting._replace(flavor=self.flavor_for(waiting.job, self.used))
        return not self.is_gated(waiting) and self.has_nodes(waiting, self.free, pods)

    def has_nodes(self, waiting, free, pods=None):
        pods = pods or waiting.job.pods - len(waiting.nodes)
        return any(sum(places.values()) >= pods for places in self._places(waiting, free))

    def _places(self, waiting, free):
        """Return for each rack, or for the whole cluster, how many Pods fit on each node."""
        job, pools, domains = waiting.job, self.pools_of(waiting), {}
        for name, labels in self.nodes.items():
            count = min(free[name][each] // amount for each, amount in job.requests.items())
            count = job.pods_beside(jobs_on(name, self.jobs), count)
            if count and labels[POOL] in pools:
                domains.setdefault(labels[RACK] if job.needs_rack else "", {})[name] = count
        return domains.values()

    def can_lose_room(self, own, rivals):
        """Return True if some order and choice of nodes by `rivals` keeps the job `own` from fitting."""
        own, *rivals = self.after_kueue([own, *rivals])
        return self.is_gated(own) or self._can_lose_nodes(own, [e for e in rivals if not self.is_gated(e)])

    def after_kueue(self, jobs):
        """Return `jobs` with the flavors that they get. Kueue's order is no matter of chance.

        In each cycle it takes the head of each queue: first those that need not borrow, then the oldest.
        """
        used, flavors = dict(self.used), {}
        held = [each.job for each in self.waiting if each in jobs and self.is_gated(each)]

        def borrows(job):
            key = job.team, self.flavor_for(job, used)
            return key not in used or not used[key] + job.total <= self.busy.quota[key]

        while held:
            heads = {job.team: job for job in reversed(held)}.values()
            for job in sorted(heads, key=lambda job: (borrows(job), job.name)):
                held.remove(job)
                if flavor := self.flavor_for(job, used):
                    used[job.team, flavor], flavors[job.name] = used[job.team, flavor] + job.total, flavor
                elif job.team in self.busy.strict:
                    held = [each for each in held if each.team != job.team]
        return [each._replace(flavor=flavors.get(each.job.name, each.flavor)) for each in jobs]

    def _can_lose_nodes(self, own, rivals):
        """Requests add up, so an order is only a choice of the rivals that come before the job."""
        seen = set()

        def loses(free, place):
            key = place, *sorted((self.nodes[name][RACK], *sorted(free[name].items())) for name in free)
            if key in seen:
                return False
            seen.add(key)
            if place == len(rivals):
                return not self.has_nodes(own, free)
            return any(loses(left, place + 1) for left in self._placements(rivals[place], free))

        return loses(self.free, 0)

    def _placements(self, waiting, free):
        """Yield what is free after each way to bind Pods of the job, and after binding none."""
        job, missing = waiting.job, waiting.job.pods - len(waiting.nodes)
        for places in self._places(waiting, free):
            for pods in [missing] if job.is_gang else range(missing, 0, -1):
                for chosen in map(Counter, combinations_with_replacement(places, pods)):
                    if chosen <= Counter(places):
                        yield free | {
                            name: free[name] - job._replace(pods=count).total
                            for name, count in chosen.items()
                        }
        yield free


def running_jobs(busy):
    """Return the subjects of the jobs that can end. The Pods of a Job that is no gang end one by one."""
    jobs = (each.job for each in busy.progress.values() if each.nodes)
    return {job.subject for job in jobs if not (job.is_service or job.is_stalled)}


def can_start(busy, waiting, deleted=()):
    """Return True if the job starts after the running jobs have ended, and those that can start then.

    A Job that is no gang gets by with one place. In a StrictFIFO queue, all jobs ahead must get quota first.
    Other waiting jobs can use up a flavor, so that the job gets the next one.
    """
    gone = {*running_jobs(busy), *deleted} - {waiting.job.subject}
    if waiting.nodes:
        return True
    while True:
        sums = BusySums(busy, gone)
        starting = {each.job.subject for each in sums.waiting if _can_start_next(sums, each)}
        if waiting.job.subject in starting or not starting:
            return bool(starting)
        gone |= starting


def _can_start_next(sums, waiting):
    job, line = waiting.job, [waiting]
    if sums.is_gated(waiting) and job.team in sums.busy.strict:
        line = [each for each in sums.waiting if each.job.team == job.team and each.job.name <= job.name]
    admitted = (each for jobs in (line, sums.waiting) for each in sums.after_kueue(jobs) if each.job == job)
    return any(not sums.is_gated(each) and sums.fits(each, None if job.is_gang else 1) for each in admitted)
