"""Times the checks of a scheduler's first scrape, in a process that has done nothing else."""

import gc
import json
import time
from pathlib import Path
from tempfile import TemporaryDirectory

from benchmarks.busy_store import scheduled
from ganger.domain.events import SchedulerConfigured
from ganger.domain.kube.policy import GpuPolicy
from ganger.why.waiting.by_cause import JobsByCause


def print_scrape(file: str) -> None:
    """Schedule the objects of `file` under the policy `gpu`. Print the waiting jobs and the cpu seconds."""
    gc.set_threshold(200_000)  # as the command does
    settings = SchedulerConfigured(gpu=GpuPolicy(), scheduler_names=("ganger",))
    objects = json.loads(Path(file).read_text())
    with TemporaryDirectory() as folder, scheduled(Path(folder, "log.db"), objects, settings) as cluster:
        JobsByCause(cluster).refresh_jobs()  # imports the checks
        gc.collect()  # as a scheduler does after each check
        began = time.process_time()
        jobs = JobsByCause(cluster).refresh_jobs()
        print(len(jobs), time.process_time() - began)
