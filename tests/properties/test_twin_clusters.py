"""`why` and `changes` blame a change exactly if the job fares better in a twin cluster without it."""

import pytest

from ganger.interpreting.workloads.kind_traits import candidate_kinds
from support.suite.rounds import rounds
from support.twins.changes import Change, edit_of
from support.twins.judge import disagreements, harms_of
from support.twins.play import STORIES, Fate, Setting, Start, play
from support.twins.rounds import Round, Twins, draw_round
from support.twins.samples import SHARED_KINDS, key_of, samples_of, topics_with

KUEUE = ("nodes", "kueue")


@pytest.mark.parametrize("kind", SHARED_KINDS)
def test_each_recorded_kind_has_a_sample(kind):
    assert topics_with(kind), "add a sample to tests/support/twins/topics/, and let the job depend on it"


def test_blame_and_the_judge_agree_on_the_kinds_of_jobs():
    """The only recorded ConfigMap is the status of the autoscaler, and a status is no change."""
    assert {each.qualified_name for each in candidate_kinds().values()} == set(SHARED_KINDS) - {"ConfigMap"}


@pytest.mark.slow(one_in=8)
@pytest.mark.parametrize("seed", rounds(range(3, 61, 8), full=range(500)))
def test_answers_agree_with_the_twin(tmp_path, seed):
    drawn = draw_round(seed)
    assert disagreements(drawn, tmp_path / "record.db") == [], str(drawn)


@pytest.mark.parametrize("story", STORIES)
def test_job_that_meets_no_change_fares_as_its_story_says(story):
    expected = {"behind a rival": Fate(Start.WAITS), "taken back": Fate(stops=1)}.get(story, Fate())
    assert play(Setting(story, shape="gang"), ()).fate == expected
    assert play(Setting(story, KUEUE), ()).fate == expected


def change_of(setting, subject, path=None, value=None):
    """Return the edit of a sample, or without a `path` its deletion."""
    objects = [*samples_of(setting.topics).objects, setting.job]
    (sample,) = (each for each in objects if f"{each['kind']}/{key_of(each)}" == subject)
    return edit_of(sample, path, value) if path else Change(sample, None, "deleted")


CHOSEN_ROUNDS = {
    "an autoscaler's taint that was taken back before an eviction": (
        Setting("taken back"),
        ("Node/n1", ("spec", "taints", 1), {"key": "ToBeDeletedByClusterAutoscaler", "effect": "NoSchedule"}),
        set(),
    ),
    "the next run of a gang gets the new priority": (
        Setting("between runs", shape="gang"),
        ("PriorityClass/normal", ("preemptionPolicy",), "Never"),
        set(),
    ),
    "a job with a required topology lacks its claim": (
        Setting("alone", (*KUEUE, "kueue_topology", "volumes")),
        ("PersistentVolumeClaim/team/data",),
        {"cannotStart"},
    ),
    "a job with a required topology selects no node": (
        Setting("alone", (*KUEUE, "kueue_topology", "limits")),
        ("RuntimeClass/nvidia", ("scheduling", "nodeSelector", "runtime"), "kata"),
        {"cannotStart"},
    ),
    "a gang waits for the Pod that it lost": (
        Setting("before an urgent rival", shape="gang"),
        ("Node/n1", ("spec", "unschedulable"), True),
        {"preempted", "stopped", "waits"},
    ),
    "one Pod of a TrainJob is no start": (
        Setting("beside a rival", ("nodes", "team_runtime")),
        ("Node/n1", ("spec", "unschedulable"), True),
        {"waits"},
    ),
    "a deleted claim stays until its job has ended": (
        Setting("before an urgent rival", ("devices", "nodes"), shape="generated"),
        ("ResourceClaim/team/fabric",),
        {"nextRunCannotStart"},
    ),
    "a device selector ends in an error for a job that preempts": (
        Setting("preempts a rival", ("devices", "nodes"), shape="generated"),
        ("ResourceSlice/fabric", ("spec", "driver"), "net.example.comx"),
        {"cannotStart"},
    ),
    "a default limit exceeds the quota": (
        Setting("alone", ("nodes", "limits")),
        ("LimitRange/team/sizes", ("spec", "limits", 0, "default", "cpu"), "32"),
        {"cannotStart"},
    ),
    "Kueue preempts after a cut of quota": (
        Setting("before an urgent rival", KUEUE),
        (
            "ClusterQueue/team",
            ("spec", "resourceGroups", 0, "flavors", 0, "resources", 0, "nominalQuota"),
            "0",
        ),
        {"preempted", "stopped", "waits"},
    ),
    "a new claim does not get the old volume": (
        Setting("alone", ("nodes", "volumes")),
        ("PersistentVolumeClaim/team/data", ("spec", "accessModes"), ["ReadOnlyMany"]),
        {"cannotStart"},
    ),
    **{
        f"the job has a wrong {field}": (
            Setting("alone", ("nodes", "limits")),
            ("Job/team/train", ("spec", "template", "spec", field), "wrong"),
            {"cannotStart"},
        )
        for field in ("priorityClassName", "runtimeClassName", "serviceAccountName")
    },
}
"""Rounds that have shown a fault. A seed would draw another round as soon as a sample is added."""


@pytest.mark.slow(one_in=20)
@pytest.mark.parametrize(("setting", "edit", "harms"), CHOSEN_ROUNDS.values(), ids=CHOSEN_ROUNDS)
def test_answers_agree_with_the_twin_in_a_chosen_round(tmp_path, setting, edit, harms):
    change = change_of(setting, *edit)
    chosen = Round(Twins(setting), change, [change])
    assert harms_of(chosen, change) == harms
    assert disagreements(chosen, tmp_path / "record.db") == []
