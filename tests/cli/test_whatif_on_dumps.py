"""`whatif` on a saved cluster: with another policy, and with a bug in ganger."""

from ganger.cli.main import run
from ganger.counterfactuals import search_budget
from ganger.domain.events import PodDeleted
from ganger.trial.trial import Trial
from ganger.whatif import changed_forks
from support.paths import DATA, REPO

COPIES = DATA / "copies"
BLOCKED = "whatif", "-f", str(COPIES / "cause-twice-job.json"), "--from", str(COPIES / "cause-twice.json.gz")
IMPOSSIBLE = [PodDeleted(key="asr/absent", uid="absent")]


def test_config_applies_the_policy_gpu(ganger):
    question = "whatif", "-f", str(COPIES / "urgent.json"), "--from", str(COPIES / "victims-137.json.gz")
    assert "preempt Pods of PodGroup default/long" in ganger(*question).out
    configured = ganger(*question, "--config", str(REPO / "examples/policy-gpu.yaml")).out
    assert "preempt Pod default/scratch" in configured
    assert "default/long" not in configured


def test_config_does_not_affect_a_gang_that_volcano_keeps_without_pods(ganger):
    cluster, config = REPO / "examples/clusters/volcano.json", REPO / "examples/policy-gpu.yaml"
    assert ganger("whatif", "--from", str(cluster), "--config", str(config)).code == 0


def test_impossible_event_in_a_search_is_shown_as_a_fault_of_ganger(ganger, monkeypatch):
    monkeypatch.setattr(search_budget, "SURVIVED_ERRORS", (Exception,))
    monkeypatch.setattr(Trial, "run", lambda trial, *_: trial.apply_events(IMPOSSIBLE))
    result = ganger(*BLOCKED)
    assert result.code == 1
    assert "failed with SimulationError, which is a bug in ganger" in result.unwrapped


def test_impossible_event_in_a_fork_does_not_blame_the_file(monkeypatch, capsys):
    monkeypatch.delenv("GANGER_TRACEBACK", raising=False)
    monkeypatch.setattr(
        changed_forks, "count_succeeded_members", lambda fork: fork.cluster.append(IMPOSSIBLE, actor="user")
    )
    assert run(BLOCKED) == 2
    error = capsys.readouterr().err
    assert "a bug in ganger" in error
    assert "cause-twice" not in error
