"""A remedy or a what-if says if an eviction ends a job for good."""

import json

import pytest

from ganger.testing.manifests import node, pod
from support.commands.cli_world import Ganger
from support.objects.job_objects import batch_job, owned
from support.questions.creating import thing
from support.running.observed import refused


def policy(action):
    return {
        "podFailurePolicy": {"rules": [{"action": action, "onPodConditions": [{"type": "DisruptionTarget"}]}]}
    }


def saved_cluster(path, pods, **spec):
    """The Job `low` fills the only node, and the Pod `urgent` needs all of it."""
    template = pod("x", gpu=1, restartPolicy="Never")["spec"]
    job = batch_job("low", template={"spec": template}, parallelism=pods, **spec)
    running = {"spec": template | {"nodeName": "n"}, "status": {"phase": "Running"}}
    members = [owned(thing("Pod", f"low-{number}", **running), job) for number in range(pods)]
    urgent = refused(thing("Pod", "urgent", spec=pod("x", gpu=pods)["spec"]), "0/1 nodes are available.")
    path.write_text(json.dumps({"kind": "List", "items": [node("n", gpu=pods), job, *members, urgent]}))
    return str(path)


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize(
    ("pods", "spec", "ends"),
    [
        (7, {}, True),
        (6, {}, False),
        (7, policy("Ignore"), False),
        (7, policy("Count"), True),
        (1, policy("FailJob"), True),
        (1, {"backoffLimit": 0}, True),
        (7, {"completionMode": "Indexed", "completions": 7, "backoffLimitPerIndex": 1}, False),
        (2, {"completionMode": "Indexed", "completions": 2, "backoffLimitPerIndex": 0}, True),
    ],
)
def test_eviction_beyond_the_backoff_limit_is_final(pods, spec, ends, tmp_path, capsys, monkeypatch):
    ganger, saved = Ganger(capsys, monkeypatch), saved_cluster(tmp_path / "cluster.json", pods, **spec)
    told = json.loads(ganger("why", "pod/urgent", "-n", "team", "-f", saved, "-o", "json")[1])
    (preempting,) = (each for each in told["wouldHelp"] if each["kind"] == "raisePriority")
    assert ("ends Job low for good" in preempting["others"]) == preempting["loses"][0]["isFinal"] == ends
    drained = ganger("whatif", "--from", saved, "--drain", "n")[1]
    assert ("Job team/low would fail" in drained) == ("not recreated" in drained) == ends
    assert ("would then wait" in drained) != ends
    assert ("would fail" in ganger("whatif", "--from", saved, "--delete", "node/n")[1]) == ends
