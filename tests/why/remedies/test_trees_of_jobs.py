"""Answers about a tree whose groups belong to different Jobs are about the right Job."""

import pytest

from ganger.cli.text.why import render_why
from support.objects.trees_of_jobs import ROOT, child, node, owned, root
from support.questions.asking import answer
from support.questions.creating import job, spec_of, thing


def running(cpus):
    spec = spec_of({"cpu": str(cpus)}, nodeName="a")
    owner = job(spec, 1, name="other")
    return [owner, owned(thing("Pod", "other-0", spec=spec, status={"phase": "Running"}), owner)]


def text_of(subject, *objects):
    return " ".join(str(render_why(answer([node("a", 8), *objects], subject, forks=200))).split())


@pytest.mark.parametrize("used", [1, 8], ids=["the sibling fits", "the sibling waits"])
def test_the_start_of_a_sibling_does_not_help_a_job(used):
    text = text_of("Job/team/big", root(), *child("big", 1, 16), *child("eval", 1, 2), *running(used))
    assert "cannot start: PodGroup big requests 16 cpu" in text
    assert "in the template of Job big" in text
    assert "priority" not in text


def test_a_root_names_the_group_that_never_starts():
    text = text_of(ROOT, root(), *child("big", 1, 16), *child("eval", 1, 2), *running(8))
    assert "for starting just one of them" in text
    assert "waiting will not start big, because PodGroup big requests 16 cpu" in text


def test_only_the_pods_that_fit_are_said_to_fit():
    assert "only 2 of these fit now" in text_of(ROOT, root(), *child("x", 2, 4), *child("y", 2, 4))


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize("subject", [ROOT, "Job/team/learn", "Job/team/reward"])
def test_a_change_goes_to_the_template_of_the_job_that_needs_it(subject):
    text = text_of(subject, root(2), *child("learn", 2, 1), *child("reward", 1, 1, "absent"))
    assert "from the template of Job reward, and submit it again, if other nodes will do (tested)" in text


@pytest.mark.parametrize("owns_group", [False, True])
@pytest.mark.parametrize("subject", [ROOT, "Job/team/learn", "Job/team/roll"])
def test_a_lower_minimum_shrinks_the_job_of_that_group(subject, owns_group):
    objects = [node("a", 8), root(2), *child("learn", 1, 2), *child("roll", 4, 2, owns_group=owns_group)]
    (lower,) = (each for each in answer(objects, subject, forks=200).would_help if "minCount" in each.change)
    assert "lower parallelism of Job roll from 4 to 3" in lower.change
    assert lower.proved


def test_a_group_without_pods_gets_the_cause_of_its_job():
    text = text_of("Job/team/learn", root(2), *child("learn", 1, 1), *child("roll", 2, 1, suspend=True))
    assert "cannot start: Job roll has not created" in text
    assert "it is suspended" in text
    assert "resume Job roll" in text


def test_groups_that_share_a_pool_are_not_called_the_whole_gang():
    groups = [*child("head", 1, 1, "b"), *child("learn", 2, 2), *child("roll", 3, 2)]
    text = text_of(ROOT, node("b", 1), root(3), *groups)
    assert "cannot start: learn and roll need" in text
    assert "head (1 Pod), learn (2 Pods) and roll (3 Pods) must start together" in text
    assert "this counts learn (2 Pods) and roll (3 Pods)" in text
