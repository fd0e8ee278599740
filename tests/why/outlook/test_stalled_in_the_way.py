"""The stalled jobs whose removal lets a job start."""

import pytest

from ganger.domain.kube.phrase import Ref
from ganger.interpreting.findings.finding import Fix
from ganger.why.checks.runner import findings_of
from ganger.why.outlook.stalled_in_the_way import why_job_never_ends, with_stalled_jobs_in_the_way
from support.objects.build import node
from support.objects.small_jobs import running_job, stalled_job, waiting_job
from support.questions.asking import case_of

TRAIN = "Job/team/train"
OTHERS = [node("n"), *stalled_job("small", 1), *stalled_job("large", 4), *running_job("sound", 3)]


@pytest.mark.parametrize(("cpu", "names"), [(7, {"large"}), (8, {"large", "small"}), (9, set())])
def test_only_the_stalled_jobs_that_must_go_are_deleted(cpu, names):
    with case_of([*OTHERS, *waiting_job("train", cpu)], TRAIN) as case:
        main = with_stalled_jobs_in_the_way(case, findings_of(case))[0]
    deletions = (each for each in main.remedies if each.kind == Fix.DELETE)
    assert {Ref.parse(subject).name for each in deletions for subject in each.subjects} == names


def test_only_stalled_and_stuck_jobs_never_end():
    with case_of([*OTHERS, *waiting_job("train", 2), *waiting_job("huge", 9)], TRAIN) as case:
        names = ("large", "sound", "train", "huge", "absent")
        endless = [name for name in names if why_job_never_ends(case, Ref("Job", "team", name))]
    assert endless == ["large", "huge"]
