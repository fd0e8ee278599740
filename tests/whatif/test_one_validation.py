"""Every command that reads an object gives the same answer on whether it is valid."""

import json

import pytest

from ganger.domain.errors import BadRequest
from ganger.interpreting.workloads.queues.kueue.rules import kueue_object_faults
from ganger.interpreting.workloads.validation.manifest_faults import without_pruned_nulls
from ganger.plan.load import CannotPlan
from ganger.plan.queues.queue_files import _QueueFile
from ganger.testing.manifests import GPU
from ganger.whatif.manifest_checks import validate_submitted_manifest
from support.commands.cli_world import Ganger
from support.objects.sample_jobs import runtime
from support.objects.submitted_jobs import QUEUE, cluster_of, job, kueue, ray_cluster, thing

TRAINER = "trainer.kubeflow.org/v1alpha1"


@pytest.fixture
def ganger(tmp_path, capsys, monkeypatch):
    """Runs a command with `-f` and a file of the given objects."""
    monkeypatch.chdir(tmp_path)

    def run(*words, objects):
        file = tmp_path / "objects.json"
        file.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))
        return Ganger(capsys, monkeypatch)(*words, "-f", str(file))

    return run


def with_null_limit(made):
    template = (
        made["spec"]["template"] if made["kind"] == "Job" else made["spec"]["headGroupSpec"]["template"]
    )
    template["spec"]["containers"][0]["resources"] = {"requests": {"cpu": "2"}, "limits": {"cpu": None}}
    return made


def wrapped(made):
    return thing("workload.codeflare.dev/v1beta2", "AppWrapper", "w", {"components": [{"template": made}]})


def test_null_limit_of_a_custom_resource_is_no_limit(submit, ganger):
    made = with_null_limit(ray_cluster())
    assert submit(cluster_of(), made)[0].starts
    code, _, err = ganger("apply", objects=[made])
    assert code == 0, err
    validate_submitted_manifest(wrapped(made))


def test_null_limit_of_a_built_in_kind_is_0(submit, ganger):
    made, refusal = with_null_limit(job(1, 0)), "cpu limit of 0"
    for manifest in (made, wrapped(made)):
        with pytest.raises(BadRequest, match=refusal):
            submit(cluster_of(), manifest)
    assert refusal in ganger("apply", objects=[made])[2]


def test_a_custom_resource_whose_group_ends_like_those_of_kubernetes_loses_its_nulls():
    made = thing("sparkoperator.k8s.io/v1beta2", "SparkApplication", "s", {"driver": {"cores": None}})
    assert without_pruned_nulls(made)["spec"] == {"driver": {}}


def test_a_flavor_may_have_the_empty_strings_that_mean_a_default():
    toleration = {"key": "gpu", "operator": "", "effect": ""}
    flavor = thing("kueue.x-k8s.io/v1beta2", "ResourceFlavor", "any", {"tolerations": [toleration]})
    flavor["metadata"]["namespace"] = ""
    assert kueue_object_faults(flavor) == []


def test_apply_has_the_rules_of_operators(ganger):
    made = ray_cluster()
    made["metadata"]["name"] = "r" * 54
    code, _, err = ganger("apply", objects=[made])
    assert (code, "must have at most 53 characters" in err) == (2, True)


def quotas(queue):
    return queue["spec"]["resourceGroups"][0]["flavors"][0]["resources"]


CONFLICTS = {
    "must match coveredResources": lambda queue: quotas(queue).append({"name": "cpu", "nominalQuota": 1}),
    "must be nil when cohort is empty": lambda queue: quotas(queue)[0].update(borrowingLimit=1),
    "must be Never while": lambda queue: queue["spec"].update(
        preemption={"borrowWithinCohort": {"policy": "LowerPriority"}}
    ),
}
MISTAKES = CONFLICTS | {
    "unknown field": lambda queue: queue["spec"].update(cohort="all"),
    "must be a quantity": lambda queue: quotas(queue)[0].update(nominalQuota="many"),
}


@pytest.mark.parametrize("rule", MISTAKES)
def test_whatif_and_plan_refuse_the_same_cluster_queue(submit, tmp_path, rule):
    _, queue, _ = objects = kueue(8)
    MISTAKES[rule](queue)
    with pytest.raises(BadRequest, match=rule):
        submit(cluster_of(), *objects)
    (file := tmp_path / "queue.json").write_text(json.dumps(queue))
    with pytest.raises(CannotPlan, match=rule):
        _QueueFile(file)


def test_null_limit_of_a_cluster_queue_needs_no_cohort(submit):
    _, queue, _ = objects = kueue(8)
    quotas(queue)[0]["borrowingLimit"] = None
    assert submit(cluster_of(), *objects, job(1, 1, of_job={"labels": {QUEUE: "main"}}))[0].starts


@pytest.mark.parametrize("rule", CONFLICTS)
@pytest.mark.parametrize("uid", [{}, {"uid": "from-a-server"}], ids=["by hand", "accepted"])
def test_why_doubts_an_invalid_queue_unless_a_server_has_accepted_it(ganger, rule, uid):
    _, queue, _ = objects = kueue(8)
    CONFLICTS[rule](queue)
    queue["metadata"] |= uid
    queued = job(1, 1, of_job={"labels": {QUEUE: "main"}}, own={"suspend": True})
    _, out, _ = ganger("why", "job/train", "-o", "json", objects=cluster_of(*objects, queued))
    assert (rule in out, "Kueue would admit it" in out) == (not uid, bool(uid))


@pytest.mark.parametrize(
    ("name", "nodes", "rule"),
    [
        ("t" * 48, 2, ""),
        ("t" * 49, 2, "at most 48 characters"),
        ("t" * 48, 11, "at most 47 characters"),
        ("llama-3.1", 1, "only lower case letters"),
        ("7b", 1, "begin with a letter"),
    ],
)
def test_train_job_needs_a_name_that_job_set_accepts(submit, ganger, name, nodes, rule):
    """The last Pod is NAME-node-0-INDEX-abcde, which must be a label of at most 63 characters."""
    trainer = {"numNodes": nodes, "resourcesPerNode": {"limits": {GPU: 1}}}
    made = thing(TRAINER, "TrainJob", name, {"runtimeRef": {"name": "torch"}, "trainer": trainer})

    (found,) = submit(cluster_of(runtime()), made)
    assert found.starts is (not rule)
    assert rule in found.cause
    code, _, err = ganger("apply", objects=[runtime(), made])
    assert (code, rule in err) == (2 if rule else 0, True)
    _, out, _ = ganger("why", f"trainjob/{name}", "-o", "json", objects=cluster_of(runtime(), made))
    assert ("controller.objectRefused" in out) == ("its name must " in out) == bool(rule)
