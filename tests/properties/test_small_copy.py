"""The small copy changes no answer: the copy without all running jobs gives the same."""

from collections import Counter
from dataclasses import replace
from unittest.mock import patch

import pytest

from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.pod_affinity import REQUIRED
from ganger.interpreting.findings.finding import Outlook
from ganger.interpreting.findings.headline import main_detail_of
from ganger.why.answer.concluding import shown_findings_and_prospect
from ganger.why.answer.outlook import with_figures_of_headlines, with_holders_of_shortages
from ganger.why.checks.runner import findings_of
from ganger.why.outlook import later_copies, prospect
from ganger.why.outlook.small_copy import small_copy_for
from ganger.why.waiting.many_jobs import ManyJobs
from support.objects.build import node
from support.objects.busy_clusters import BusyCluster
from support.objects.small_jobs import running_job, service, stalled_job, waiting_job
from support.questions.asking import case_of
from support.suite.rounds import rounds

TRAIN = "Job/team/train"
NODES = [node(name, labels={"rack": name}) for name in "ab"]
WEB_BY_RACK = {"topologyKey": "rack", "labelSelector": {"matchLabels": {"app": "web"}}}
NEAR_WEB = {"podAffinity": {REQUIRED: [WEB_BY_RACK]}}
FAR_FROM_WEB = {"podAntiAffinity": {REQUIRED: [WEB_BY_RACK]}}
SPREAD = [{**WEB_BY_RACK, "maxSkew": 1, "whenUnsatisfiable": "DoNotSchedule"}]


def headline_and_prospect(case, with_figures):
    fresh = replace(case, common={})
    (main, *_), result = shown_findings_and_prospect(fresh, with_figures(fresh, findings_of(fresh)))
    if result.remains is not None:  # its remedies have functions, which are never equal
        result = result._replace(remains=result.remains.sentence)
    return (main.code, main.resource, main.summary, main_detail_of(main)), result


def agreed_outlook(case):
    """Return the outlook on which both ways agree, and whether the small copy was enough."""
    with patch.object(later_copies, "users_of_nodes", wraps=later_copies.users_of_nodes) as list_all_jobs:
        headline, result = headline_and_prospect(case, with_figures_of_headlines)
    with patch.object(prospect, "small_copy_for", return_value=None):
        assert (headline, result) == headline_and_prospect(case, with_holders_of_shortages), case.ref
    if small := small_copy_for(case):
        assert pods_on_nodes(small) >= pods_on_nodes(later_copies.copy_after_running_jobs(case))
    return result.outlook, result.is_tested and not list_all_jobs.called


def pods_on_nodes(copy):
    return {pod.name for pod in copy.trial.state.bound_pods()}


def labelled_web(objects):
    objects[-1]["metadata"]["labels"] = {"app": "web"}
    return objects


@pytest.mark.slow
def test_jobs_of_busy_clusters_get_the_headline_and_prospect_of_the_full_copy():
    seen = Counter()
    for seed in range(rounds(8, full=60)):
        busy = BusyCluster(seed, waiting=6, lifetimes=True, troubles=True, messages=False)
        with case_of(busy.objects, busy.waiting[0].subject) as case:
            seen.update(agreed_outlook(replace(case, ref=Ref.parse(job.subject))) for job in busy.waiting)
    assert seen.keys() >= {(Outlook.WAITING, True), (Outlook.WAITING, False), (Outlook.STUCK, False)}


@pytest.mark.parametrize(
    ("others", "rules", "expected"),
    [
        pytest.param(
            [*stalled_job("x", 6, "a"), *running_job("y", 6, "b")],
            {},
            (Outlook.WAITING, True),
            id="a node with a stalled job is skipped",
        ),
        pytest.param(
            [*running_job("x", 6, "a"), *service("web", 1, "a"), *running_job("y", 6, "b")],
            {"affinity": FAR_FROM_WEB},
            (Outlook.WAITING, False),
            id="anti-affinity bars the freed node",
        ),
        pytest.param(
            [*labelled_web(running_job("x", 6, "a")), *running_job("y", 6, "b")],
            {"affinity": NEAR_WEB},
            (Outlook.STUCK, False),
            id="affinity needs the job that is in the way",
        ),
        pytest.param(
            [
                *running_job("x", 6, "a"),
                *service("web", 1, "a"),
                *labelled_web(running_job("y", 1, "b")),
                *service("db", 6, "b"),
            ],
            {"topologySpreadConstraints": SPREAD},
            (Outlook.STUCK, False),
            id="an end in another rack breaks the spread",
        ),
    ],
)
def test_rules_between_pods_give_the_outlook_of_the_full_copy(others, rules, expected):
    with case_of([*NODES, *others, *labelled_web(waiting_job("train", 4, **rules))], TRAIN) as case:
        assert agreed_outlook(case) == expected


@pytest.mark.parametrize(
    ("rules", "is_enough"),
    [({}, True), ({"topologySpreadConstraints": SPREAD}, False)],
    ids=["plain", "spread"],
)
def test_job_that_has_no_pods_yet_is_judged_by_its_template(rules, is_enough):
    job, _ = waiting_job("train", 4, **rules)
    with case_of([*NODES, *running_job("x", 6, "a"), *running_job("y", 6, "b"), job], TRAIN) as case:
        small = small_copy_for(case)
        assert (small is not None) == is_enough
        for copy in filter(None, (small, later_copies.copy_after_running_jobs(case))):
            assert prospect.prospect_on(copy.case_of(case), ()).outlook is Outlook.WAITING


def test_job_of_one_pod_frees_one_usable_node():
    nodes = [node("a", cpu=2), node("b"), node("c")]
    others = [*running_job("x", 2, "a"), *running_job("y", 6, "b"), *running_job("z", 6, "c")]
    with case_of([*nodes, *others, *waiting_job("train", 4)], TRAIN) as case:
        assert pods_on_nodes(small_copy_for(case)) == {"x-0", "z-0"}


@pytest.mark.parametrize("has_few_jobs", [True, False])
def test_jobs_of_a_list_get_small_copies_only_if_they_are_few(has_few_jobs):
    others = [*running_job("x", 6, "a"), *running_job("y", 6, "b")]
    with case_of([*NODES, *others, *waiting_job("train", 4), *waiting_job("next", 5)], TRAIN) as case:
        many = ManyJobs(case.cluster, case.state, case.now, has_few_jobs=has_few_jobs)
        with patch.object(later_copies, "users_of_nodes", wraps=later_copies.users_of_nodes) as list_all_jobs:
            for job in (TRAIN, "Job/team/next"):
                assert (
                    prospect.prospect_of(*many.run_checks(many.case_of(Ref.parse(job)))).outlook == "waiting"
                )
        assert list_all_jobs.called != has_few_jobs
