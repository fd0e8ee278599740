"""A remedy is adapted by its typed parts, whatever its words are."""

import pytest

from ganger.domain.kube.phrase import Audience, ForExisting, Ref
from ganger.interpreting.findings.commands import (
    kubectl_append,
    kubectl_delete,
    kubectl_mark,
    kubectl_patch,
    kubectl_set_field,
)
from ganger.interpreting.findings.finding import RECREATE, Fix, Remedy
from ganger.why.remedies.unsubmitted_jobs import adapt_to_unsubmitted_job, commands_to_manifest_edits

JOB = Ref("Job", "team", "train")


def words(remedy):
    return Audience("team").render(remedy.phrase)


@pytest.mark.parametrize(
    ("new", "expected"),
    [([JOB], "create Job train smaller"), ([], "recreate Job train smaller, then send it once more")],
)
def test_job_that_does_not_exist_is_not_told_to_start_over(new, expected):
    phrase = (RECREATE, JOB, " smaller", ForExisting(", then send it once more"))
    remedy = Remedy(kind=Fix.CHANGE_TEMPLATE, phrase=phrase, subjects=(JOB.subject,))
    assert words(adapt_to_unsubmitted_job(remedy, new)) == expected


@pytest.mark.parametrize(
    ("command", "edit"),
    [
        (kubectl_delete(JOB, group="batch"), "remove this object"),
        (kubectl_mark("label", [JOB], "a=b", "--overwrite"), "set the label a=b"),
        (kubectl_patch(JOB, {"spec": {"a": 1, "b": None}}), "set spec.a to 1 and remove spec.b"),
        (kubectl_set_field(JOB, ("spec", "roles", 0, "a/b"), "x"), 'set spec.roles[0].a/b to "x"'),
        (kubectl_append(JOB, ("spec", "list"), [{"a": 1}]), 'add {"a": 1} to spec.list'),
    ],
)
def test_command_on_an_unapplied_object_becomes_an_edit_of_its_manifest(command, edit):
    remedy = Remedy(kind=Fix.CHANGE_TEMPLATE, action="change ", target=(JOB,), commands=(command,))
    edited = commands_to_manifest_edits(remedy, [JOB])
    assert (words(edited), edited.commands) == (f"change Job train. In the manifest, {edit}", ())


def test_command_is_not_about_an_object_that_is_named_like_one_of_its_words():
    remedy = Remedy(kind=Fix.DELETE, action="delete ", target=(JOB,), commands=(kubectl_delete(JOB),))
    assert commands_to_manifest_edits(remedy, [Ref("Job", "team", "team")]) == remedy
