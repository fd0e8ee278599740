"""A job to wait for is an example, unless no other job would do."""

from itertools import combinations

import pytest

from ganger.domain.kube.phrase import Ref
from support.objects.build import node
from support.objects.small_jobs import running_job, waiting_job
from support.questions.asking import answer

TRAIN = "Job/team/train"


@pytest.mark.parametrize(
    ("used", "wanted"), [((8,), 4), ((4, 4), 4), ((6, 2), 4), ((4, 3, 1), 7), ((6, 1, 1), 7)]
)
def test_wait_is_an_example_exactly_if_other_jobs_would_do(used, wanted):
    cpus = {f"run-{index}": cpu for index, cpu in enumerate(used)}
    running = [each for name, cpu in cpus.items() for each in running_job(name, cpu)]
    wait = answer([node("n"), *running, *waiting_job("train", wanted)], TRAIN, forks=50).would_help[0]

    subsets = (set(jobs) for size in range(len(cpus) + 1) for jobs in combinations(cpus, size))
    enough = [jobs for jobs in subsets if sum(map(cpus.get, jobs)) >= wanted]
    named = {Ref.parse(each).name for each in wait.subjects}
    assert named in enough
    is_only_way = all(named <= jobs for jobs in enough)
    assert wait.kind == "waitForJobs"
    assert ("for example" in wait.change) is not is_only_way
