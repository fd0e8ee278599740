"""Rules 1 to 4 of the policy gpu in their plainest form, for whole GPUs on nodes of 8, and a load."""

from heapq import heappop, heappush
from pathlib import Path
from random import Random

from ganger.simulate.traces import GPU, Trace, read_trace

HOLD_AFTER_S = 12 * 3600


def made_up_trace(folder: Path, *, jobs: int, nodes: int, seed: int = 1) -> Trace:
    """Many small jobs and a few large gangs, for 85 % of the GPU time. It is written to `folder`."""
    random, rows, at = Random(seed), [], 0
    sizes = {
        (1, 1): 50,
        (1, 2): 12,
        (1, 4): 12,
        (1, 8): 16,
        (2, 8): 6,
        (max(nodes // 4, 2), 8): 3,
        (nodes // 2, 8): 1,
    }
    mean_gpus = sum(pods * gpus * share for (pods, gpus), share in sizes.items()) / sum(sizes.values())
    for number in range(jobs):
        at += int(random.expovariate(0.85 * 8 * nodes / (mean_gpus * 29_500)))
        ((pods, gpus),) = random.choices(list(sizes), list(sizes.values()))
        runs = int(600 * 300 ** random.random())  # 29,500 s on average
        rows.append(f"j{number:06},{at},{runs},{pods},{pods},{10_000 * gpus},{100_000 * gpus},{gpus}\n")
    folder.mkdir(exist_ok=True)
    (folder / "jobs.csv").write_text(
        "job,submit_s,duration_s,pods,min_count,cpu_milli,memory_mib,gpu\n" + "".join(rows)
    )
    listed = "".join(f"n{number:04},96000,1048576,8\n" for number in range(nodes))
    (folder / "nodes.csv").write_text(f"name,cpu_milli,memory_mib,gpu\n{listed}")
    return read_trace(folder)


def waits_of(trace: Trace) -> list[tuple[int, int]]:
    """The seconds that each job waits, with its GPUs."""
    jobs = [(job.submit_s, job.name, job.duration_s, job.pods, int(job.requests[GPU])) for job in trace.jobs]
    started = _Model(len(trace.nodes)).starts(jobs)
    return [(started[job] - job[0], job[3] * job[4]) for job in jobs]


class _Model:
    def __init__(self, nodes):
        self.free, self.on = [8] * nodes, [{} for _ in range(nodes)]
        self.started, self.ends, self.now = {}, [], 0

    def starts(self, jobs):
        waiting, coming = [], jobs[::-1]
        while coming or self.ends:
            self.now = min([*(job[0] for job in coming[-1:]), *(end for end, _ in self.ends[:1])])
            while self.ends and self.ends[0][0] <= self.now:
                job = heappop(self.ends)[1]
                for node, there in enumerate(self.on):
                    self.free[node] += there.pop(job, 0)
            while coming and coming[-1][0] <= self.now:
                waiting.append(coming.pop())
            self.cycle(waiting)
            waiting = [job for job in waiting if job not in self.started]
        return self.started

    def cycle(self, waiting):
        usable, refused = [node for node, free in enumerate(self.free) if free], set()
        for job in waiting:
            if self.now - job[0] < HOLD_AFTER_S:
                break
            if not self.start(job, usable):
                usable = sorted(set(usable) - self.held_for(job))
                break
        for job in sorted(waiting, key=lambda job: job[3] * job[4]):
            if job not in self.started and job[3:] not in refused and not self.start(job, usable):
                refused.add(job[3:])

    def start(self, job, usable):
        *_, runs, pods, gpus = job
        if sum(self.free[node] // gpus for node in usable) < pods:
            return False
        for _ in range(pods):
            node = min((each for each in usable if self.free[each] >= gpus), key=self.free.__getitem__)
            self.free[node] -= gpus
            self.on[node][job] = self.on[node].get(job, 0) + gpus
        self.started[job] = self.now
        heappush(self.ends, (self.now + runs, job))
        return True

    def held_for(self, job):
        *_, pods, gpus = job
        share = min(pods, 8 // gpus) * gpus
        ages = []
        for room, there in zip(self.free, self.on, strict=True):
            age, gained = -1, 0
            for other in sorted(there, key=self.started.__getitem__, reverse=True):
                if room + gained < share:
                    gained, age = gained + there[other], self.now - self.started[other]
            ages.append(age)
        count = -(-pods * gpus // share)
        oldest = sorted(ages)[count - 1]
        young = (node for node, age in enumerate(ages) if age <= oldest)
        return set(sorted(young, key=self.free.__getitem__)[:count])
