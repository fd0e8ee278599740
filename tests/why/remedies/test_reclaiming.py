"""A queue takes back its own quota before anything is bought."""

from support.questions.asking import answer
from support.questions.said_once import said_once_cluster

FOLD = "Job/genomics/fold"


def lending_cluster():
    objects = said_once_cluster("reclaim-before-buying")
    return objects, {each["metadata"]["name"]: each for each in objects if each["kind"] == "ClusterQueue"}


def shown(objects, forks=300):
    return [each for each in answer(objects, FOLD, forks=forks).would_help if each.level == 1]


def test_reclaiming_comes_after_the_wait_and_before_new_nodes_and_names_its_victim():
    objects, _ = lending_cluster()

    wait, reclaim, buy = shown(objects)

    assert (wait.kind, reclaim.kind, buy.kind) == ("waitForJobs", "changeQueuePolicy", "raiseQuota+addNodes")
    assert (
        reclaim.change == "set reclaimWithinCohort of ClusterQueue genomics to Any (preempts Job climate/old)"
    )
    assert reclaim.proved
    assert [each.subject for each in reclaim.loses] == ["Job/climate/old"]


def test_untested_reclaiming_names_the_jobs_that_it_can_preempt():
    objects, _ = lending_cluster()

    (reclaim,) = (each for each in shown(objects, forks=0) if each.kind == "changeQueuePolicy")

    assert reclaim.others.startswith("can preempt Job climate/")


def test_a_queue_that_has_lent_nothing_is_not_told_to_reclaim():
    objects, queues = lending_cluster()
    for name, gpus in (("genomics", "8"), ("climate", "24")):
        queues[name]["spec"]["resourceGroups"][0]["flavors"][0]["resources"][0]["nominalQuota"] = gpus

    assert "changeQueuePolicy" not in [each.kind for each in shown(objects)]


def test_only_the_mildest_policy_that_is_enough_is_shown():
    objects, _ = lending_cluster()
    workloads = [each for each in objects if each["kind"] == "Workload"]
    next(each for each in workloads if "borrower" in each["metadata"]["name"])["spec"]["priority"] = -50

    assert [each.change for each in shown(objects) if each.kind == "changeQueuePolicy"] == [
        "set reclaimWithinCohort of ClusterQueue genomics to LowerPriority (preempts Job climate/borrower)"
    ]
