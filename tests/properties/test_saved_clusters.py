"""Properties of the answers about each saved cluster. The tests of one cluster share it, and its answers."""

import re

import pytest

from ganger.domain.kube.phrase import Ref
from ganger.why.answer.headline import headline_of
from support.comparing.command_agreement import Answers, disagreements, jobs_of
from support.objects.saved import saved_cluster, saved_names
from support.objects.saved_inputs import SavedInput
from support.paths import REPO
from support.running.observed import added, observed
from support.suite.rounds import rounds

EXAMPLES = {each.name: each for each in map(SavedInput, sorted(REPO.glob("examples/clusters/*.json")))}
CAUSE_IN_OTHER_JOB = {"said_once/cases.json.gz:cause-of-child"}
"""The list does not follow a gang's missing members to their job, which has a row of its own."""
LONGEST_HEADLINE = 220
QUOTED = re.compile(r"""(?<!\w)(["'`]).*?\1(?!\w)""")
LATE_TROUBLES = ("kubelet-rejects", "bad-command", "crashloop", "finished", "depends-on")


@pytest.fixture(scope="module")
def answers(name, tmp_path_factory):
    objects = EXAMPLES[name].objects() if name in EXAMPLES else saved_cluster(name)
    with observed(tmp_path_factory.mktemp("saved"), added(*objects), listed=True) as cluster:
        yield Answers(cluster)


def faults_of_headline(told):
    headline = headline_of(told)
    summary, clauses = told.findings[0].summary, told.findings[0].clauses[1:]
    faults = {
        "has a semicolon": "; " in summary,
        "has a colon": ": " in QUOTED.sub("", summary),
        "is repeated by a clause": any(summary in each for each in clauses),
        "is too long": len(headline.line) > LONGEST_HEADLINE,
    }
    return [f"{fault}: {headline.line}" for fault, is_found in faults.items() if is_found]


@pytest.mark.slow(one_in=29, ci_one_in=5)
@pytest.mark.parametrize("name", [*saved_names(), *EXAMPLES], scope="module")
def test_headline_is_one_short_cause_and_the_list_of_all_jobs_has_the_same(name, answers):
    for listed in answers.listed:
        told = answers.why(Ref(listed.job.kind, listed.job.namespace, listed.job.name))

        assert faults_of_headline(told) == []
        main = told.findings[0]
        assert listed.findings[0].summary in (main.clauses if name in CAUSE_IN_OTHER_JOB else [main.summary])


def clusters_for_all_commands():
    """The mark `slow` cannot choose them: it counts positions, and pytest sorts the cases by cluster."""
    troubled = (name for name in saved_names() if any(each in name for each in LATE_TROUBLES))
    names = list(dict.fromkeys([*troubled, *saved_names()[:: rounds(36, full=1)]]))
    failed_after_a_success = "kubelet/cases.json.gz:gang-admission-error"
    return sorted({failed_after_a_success, *names[::11], *names[:: rounds(11, ci=5, full=1)]})


@pytest.mark.parametrize("name", clusters_for_all_commands(), scope="module")
def test_commands_agree_on_gpus_stage_and_start(answers):
    assert disagreements(answers.cluster, jobs_of(answers.cluster, answers)) == []
