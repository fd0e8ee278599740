"""The jobs that wait for the same nodes, in the order in which they are tried."""

from ganger.domain.kube.phrase import Ref
from ganger.why.checks.runner import findings_of
from ganger.why.outlook.competing_jobs import CompetingJobs, competing_jobs_for
from support.objects.build import node
from support.objects.small_jobs import running_job, service, waiting_job
from support.questions.asking import case_of

TRAIN = "Job/team/train"


def test_competitors_are_ordered_by_priority_and_age_and_can_use_the_same_nodes():
    objects = [
        node("n"),
        *running_job("full", 8),
        *waiting_job("younger", 4, minute=40),
        *waiting_job("train", 4, minute=30),
        *waiting_job("older", 4, minute=20),
        *waiting_job("urgent", 4, minute=50, priority=5, preemptionPolicy="Never"),
        *waiting_job("too-large", 9, minute=10),
        *waiting_job("elsewhere", 1, minute=10, nodeSelector={"pool": "other"}),
    ]
    with case_of(objects, TRAIN) as case:
        competitors = competing_jobs_for(case, findings_of(case)[0])
    assert [job.name for job in competitors.ahead] == ["urgent", "older"]
    assert [job.name for job in competitors.behind] == ["younger"]


def test_job_that_never_fits_beside_a_service_is_no_competitor():
    objects = [node("n"), *service("web", 2), *running_job("full", 6)]
    objects += [*waiting_job("older", 7, minute=20), *waiting_job("train", 4)]
    with case_of(objects, TRAIN) as case:
        assert competing_jobs_for(case, findings_of(case)[0]) == CompetingJobs()


def test_job_with_several_pods_counts_at_its_first_place():
    first, second, own = (Ref("Job", "team", name) for name in ("first", "second", "own"))
    competitors = CompetingJobs.without_duplicates([first, own, first], [second, first, own, second], own)
    assert competitors == CompetingJobs(ahead=(first,), behind=(second,))
