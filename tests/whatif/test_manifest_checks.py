"""`whatif` refuses what an API server refuses, and answers for what it takes."""

import json
import re

import pytest

from ganger.domain.errors import BadRequest
from ganger.interpreting.workloads.jobs.registry import READER_OF
from ganger.interpreting.workloads.read_kinds.field_selection import pick_declared_fields
from ganger.interpreting.workloads.validation.manifest_faults import (
    describe_possible_mistakes,
    manifest_faults,
)
from ganger.trial.editing import read_only_kind_of_manifest
from ganger.whatif.apply_manifests import validate_update
from ganger.whatif.manifest_checks import validate_submitted_manifest
from support.commands.cli_world import Ganger
from support.objects.submitted_manifests import (
    CLAIM,
    EDITS,
    GPU,
    MAIN,
    MOUNT,
    NEW,
    POD,
    SUSPENDED,
    manifest,
    volume,
)

ROOM = {GPU: "4", "cpu": "8", "memory": "8Gi", "pods": "9"}
NODE = {"apiVersion": "v1", "kind": "Node", "metadata": {"name": "a"}, "status": {"allocatable": ROOM}}


def updated(new, old, minor=0):
    declared = read_only_kind_of_manifest(new)
    return validate_update(declared, new, json.loads(pick_declared_fields(declared, old).body), minor)


@pytest.fixture
def whatif(tmp_path, capsys, monkeypatch):
    def run(manifests, *options, there=()):
        dump, change = tmp_path / "cluster.json", tmp_path / "change.yaml"
        dump.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": [NODE, *there]}))
        change.write_text("\n---\n".join(map(json.dumps, manifests)).replace('{"api', '# a\n{"api'))
        return Ganger(capsys, monkeypatch)("whatif", "-f", str(change), "--from", str(dump), *options)

    return run


def starts(told):
    return [(each["name"], each["starts"]) for each in json.loads(told[1])["submitted"]]


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize(("kind", "changes", "field"), NEW)
def test_check_manifest_accepts_valid_objects_and_names_invalid_fields(kind, changes, field):
    if field is None:
        validate_submitted_manifest(manifest(kind, changes))
    else:
        with pytest.raises(BadRequest, match=f"{re.escape(field)}: "):
            validate_submitted_manifest(manifest(kind, changes))


def custom(api, kind, spec):
    return {"apiVersion": api, "kind": kind, "metadata": {"name": "train"}, "spec": spec}


def job_set(job, **fields):
    replicated = [{"name": "a", "template": {"spec": job["spec"]}}]
    return custom("jobset.x-k8s.io/v1alpha2", "JobSet", {"replicatedJobs": replicated, **fields})


def pytorch_job(job):
    replicas = {"Worker": {"template": job["spec"]["template"]}}
    return custom("kubeflow.org/v1", "PyTorchJob", {"pytorchReplicaSpecs": replicas})


def ray_job(job):
    cluster = {"headGroupSpec": {"template": job["spec"]["template"]}}
    return custom("ray.io/v1", "RayJob", {"rayClusterSpec": cluster, "shutdownAfterJobFinishes": True})


def wrapped(job, **fields):
    return custom(
        "workload.codeflare.dev/v1beta2", "AppWrapper", {"components": [{"template": job, **fields}]}
    )


def wrapped_unknown(job):
    sweep = custom("example.com/v1", "Sweep", {"template": job["spec"]["template"]})
    return wrapped(sweep, podSets=[{"path": "template.spec.template"}])


@pytest.mark.parametrize(
    "holding", [job_set, pytorch_job, ray_job, wrapped, wrapped_unknown, lambda job: wrapped(ray_job(job))]
)
def test_pod_template_in_custom_resource_is_validated_as_in_a_job(holding):
    for kind, changes, field in NEW:
        if kind == "Job" and all(path.startswith(POD) and path != f"{POD}.restartPolicy" for path in changes):
            job = holding(manifest(kind, changes))
            found = [*map(str, manifest_faults(job, READER_OF)), *describe_possible_mistakes(job, READER_OF)]
            assert [f"{field}: " in each for each in found[:1]] == [True] * bool(field), (changes, found)


def test_jobs_in_job_set_are_validated_with_its_defaults_and_volume_claims():
    policies = [{"templates": [{"metadata": {"name": "data"}, "spec": CLAIM}]}]
    valid = {f"{POD}.restartPolicy": None, "spec.backoffLimitPerIndex": 1, **MOUNT}
    validate_submitted_manifest(job_set(manifest("Job", valid), volumeClaimPolicies=policies))
    with pytest.raises(BadRequest, match=r"replicatedJobs\[0\].template.spec.paralelism: "):
        validate_submitted_manifest(job_set(manifest("Job", {"spec.paralelism": 2})))


@pytest.mark.parametrize("changes", [{f"{MAIN}.image": None}, MOUNT])
def test_missing_field_that_operator_may_default_makes_start_unknown(whatif, changes):
    assert starts(whatif([pytorch_job(manifest("Job", changes))], "-o", "json")) == [("train", None)]


def test_a_wrapped_job_may_have_a_generated_name():
    validate_submitted_manifest(wrapped(manifest("Job", {"metadata": {"generateName": "a-"}})))


def test_invalid_quantity_outside_pod_templates_is_rejected():
    job = ray_job(manifest("Job"))
    job["spec"]["rayClusterSpec"]["autoscalerOptions"] = {"resources": {"limits": {"memory": "1GB"}}}
    with pytest.raises(BadRequest, match=r"autoscalerOptions.resources.limits.memory: "):
        validate_submitted_manifest(job)


@pytest.mark.parametrize(("kind", "before", "changes", "field"), EDITS)
def test_update_is_rejected_only_if_it_changes_an_immutable_field(kind, before, changes, field):
    new, old = manifest(kind, before | changes), manifest(kind, before)
    if field is None:
        updated(new, old)
    else:
        with pytest.raises(BadRequest, match=f"{re.escape(field)}: .* immutable"):
            updated(new, old)


def test_fields_of_newer_kubernetes_versions_are_accepted():
    gang = {"schedulingPolicy": {"gang": {}}, "schedulingConstraints": {"topology": [{"key": "rack"}]}}
    newer = manifest("Job", {"spec.scheduling": gang, **volume(emptyDir={"mode": 511})})
    newer["spec"]["template"]["spec"]["containers"][0]["volumeMounts"][0]["bindMountOptions"] = ["noexec"]
    validate_submitted_manifest(newer)


def test_job_with_min_count_above_parallelism_is_rejected():
    with pytest.raises(BadRequest, match="minCount: Invalid value: 2: must not be greater than parallelism"):
        validate_submitted_manifest(manifest("Job", {"spec.scheduling.schedulingPolicy.gang.minCount": 2}))


GANG = {"schedulingPolicy": {"gang": {}}}
BASIC = {"schedulingPolicy": {"basic": {}}}
IN_RACK = {"schedulingConstraints": {"topology": [{"key": "rack"}]}}
SCHEDULING_AT = {"Job": "spec.scheduling", "CronJob": "spec.jobTemplate.spec.scheduling"}


def scheduled(kind, scheduling):
    return manifest(kind, {} if scheduling is None else {SCHEDULING_AT[kind]: scheduling})


@pytest.mark.parametrize("kind", SCHEDULING_AT)
def test_only_a_gang_can_be_disrupted_as_a_whole(kind):
    together = {"disruptionMode": {"all": {}}}
    validate_submitted_manifest(scheduled(kind, GANG | together))
    with pytest.raises(BadRequest, match=f"{SCHEDULING_AT[kind]}.disruptionMode: .* Basic scheduling policy"):
        validate_submitted_manifest(scheduled(kind, together))


@pytest.mark.parametrize("kind", SCHEDULING_AT)
@pytest.mark.parametrize(
    ("old", "new", "error"),
    [
        (GANG | IN_RACK, GANG | IN_RACK | {"resourceClaims": [], "disruptionMode": None}, None),
        (GANG, {"schedulingPolicy": {"gang": {"minCount": 1}}}, None),
        ({"schedulingPolicy": {"gang": {"minCount": 1}}}, GANG, None),
        (None, {}, ": Invalid value: null: field cannot be set once created"),
        (GANG, None, ": Invalid value: null: field cannot be cleared once set"),
        ({}, GANG, ".schedulingPolicy: Invalid value: null: field cannot be set once created"),
        (GANG, {}, ".schedulingPolicy: Invalid value: null: field cannot be cleared once set"),
        (GANG | IN_RACK, GANG, ".schedulingConstraints: Invalid value: null: field is immutable"),
        (GANG, GANG | {"disruptionMode": {"single": {}}}, ".disruptionMode: Invalid value: null: field is"),
        (GANG, GANG | {"resourceClaims": [{"name": "a", "resourceClaimName": "a"}]}, ".resourceClaims: Inv"),
    ],
)
def test_an_update_of_scheduling_may_change_only_min_count(kind, old, new, error):
    if error is None:
        updated(scheduled(kind, new), scheduled(kind, old))
    else:
        with pytest.raises(BadRequest, match=re.escape(SCHEDULING_AT[kind] + error)):
            updated(scheduled(kind, new), scheduled(kind, old))


@pytest.mark.parametrize("kind", SCHEDULING_AT)
def test_a_mistyped_stored_object_is_not_compared(kind):
    updated(scheduled(kind, GANG), scheduled(kind, {"schedulingPolicy": "gang"}))


def test_only_a_cron_job_can_switch_its_policy():
    updated(scheduled("CronJob", GANG), scheduled("CronJob", BASIC))
    with pytest.raises(BadRequest, match="the basic/gang policy variant is immutable after creation"):
        updated(scheduled("Job", GANG), scheduled("Job", BASIC))


def test_the_resources_of_a_suspended_job_can_change_since_1_36():
    old, new = manifest("Job", SUSPENDED), manifest("Job", {**SUSPENDED, f"{MAIN}.resources.limits.cpu": 2})
    assert updated(new, old, 36) == (new, [])
    assert "before Kubernetes 1.36" in updated(new, old)[1][0]
    with pytest.raises(BadRequest, match="immutable"):
        updated(new, old, 35)


def test_update_preserves_node_selector_that_kueue_added_to_a_job():
    queued = {"metadata.labels": {"kueue.x-k8s.io/queue-name": "a"}}
    admitted = manifest("Job", {**queued, f"{POD}.nodeSelector.pool": "a"})
    wanted, _ = updated(manifest("Job", queued), admitted)
    assert wanted["spec"]["template"]["spec"]["nodeSelector"] == {"pool": "a"}
    with pytest.raises(BadRequest, match="immutable"):
        updated(manifest("Job", {**queued, f"{POD}.nodeSelector.pool": "b"}), admitted)


@pytest.mark.parametrize("text", ["${X}", "$X", "{{ .Values.x }}", "<image>"])
@pytest.mark.parametrize(
    "path", [f"{MAIN}.image", "metadata.name", "spec.parallelism", f"{POD}.nodeSelector.a"]
)
def test_unexpanded_placeholder_is_rejected_with_its_field_path(path, text):
    with pytest.raises(BadRequest, match="must not be a placeholder") as refusal:
        validate_submitted_manifest(manifest("Job", {path: text}))
    assert [each.field for each in refusal.value.causes] == [path.replace(".0", "[0]")]


def test_placeholders_in_argo_workflow_are_accepted():
    spec = {
        "entrypoint": "a",
        "templates": [{"name": "a", "container": {"image": "{{inputs.parameters.i}}"}}],
    }
    validate_submitted_manifest(
        {"apiVersion": "argoproj.io/v1alpha1", "kind": "Workflow", "metadata": {"name": "a"}, "spec": spec}
    )


def test_job_with_a_million_pods_exits_2_and_names_its_yaml_document(whatif):
    huge = manifest("Job", {"spec.parallelism": 10**6, "spec.completions": 10**6}, "huge")
    code, out, err = whatif([huge, manifest("Job")])
    assert (code, out) == (2, "")
    assert re.search(
        r"change.yaml, document 1, .* spec.parallelism: .* at most 20,000$", err.splitlines()[-1]
    )


def test_changing_image_of_existing_job_requires_the_delete_flag(whatif):
    there, new = [manifest("Job")], [manifest("Job", {f"{MAIN}.image": "j"})]
    code, _, err = whatif(new, there=there)
    assert (code, "immutable" in err) == (2, True)
    assert starts(whatif(new, "--delete", "job/train", "-o", "json", there=there)) == [("train", True)]


def test_job_with_inline_volumes_is_predicted_to_start(whatif):
    sources = {
        "csi": {"driver": "bucket.example.com", "volumeAttributes": {"bucket": "b"}},
        "nfs": {"server": "s", "path": "/"},
        "image": {"reference": "i"},
        "iscsi": {"targetPortal": "p", "iqn": "iqn.2001-04.com.example:a", "lun": 0},
        "rbd": {"monitors": ["m"], "image": "i"},
        "projected": {"sources": []},
    }
    volumes = [{"name": name, name: source} for name, source in sources.items()]
    assert starts(whatif([manifest("Job", {f"{POD}.volumes": volumes})], "-o", "json")) == [("train", True)]


def test_generate_name_gives_unique_and_deterministic_names(whatif):
    jobs = [manifest("Job", {"metadata": {"generateName": "train-"}, f"{MAIN}.image": "j"})] * 2
    first, again = (starts(whatif(jobs, "-o", "json", there=[manifest("Job")])) for _ in range(2))
    assert first == again
    assert len(set(first)) == 2
    assert all(re.fullmatch(r"train-\w{5}", name) and verdict for name, verdict in first)


def test_a_pod_gets_a_generated_name(whatif):
    code, out, _ = whatif([manifest("Pod", {"metadata": {"generateName": "one-"}})])
    assert (code, bool(re.search(r"Pod/default/one-\w{5} created", out))) == (1, True)
