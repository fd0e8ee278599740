"""What no trial can test is named, and marked. The messages are those of Kubernetes 1.34 and of Kueue."""

import re
from itertools import permutations
from random import Random

import pytest

from ganger.changes.listing import list_changes
from ganger.cli.agents.views import changes_result_fields
from ganger.cli.console import Screen
from ganger.cli.text.operations import render_one_operation, render_operations
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.times import SECOND
from ganger.why.question import search_budget, why_job
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from support.commands.serving import serving
from support.questions.creating import spec_of
from support.stopped_jobs.cluster import PlayedCluster, name_of, timestamp
from support.stopped_jobs.jobs import GPUS, KUEUE, create_queue

ADMISSION = {"api": "admissionregistration.k8s.io/v1", "namespace": ""}
WEBHOOKS = "ValidatingWebhookConfiguration"
POLICY = "ValidatingAdmissionPolicy"
BY_WEBHOOK = 'admission webhook "cost.example.com" denied the request: label team is required'
BY_POLICY = "ValidatingAdmissionPolicy 'cost' with binding 'all' denied request: no team"


class Runs(PlayedCluster):
    """Runs of a Job with one Pod, each a minute after the last step."""

    def __init__(self, store):
        super().__init__(store, Random(0), node_count=2)
        self._store = store
        self.wait(3600)

    def submit(self, image, prefix="train-", labels=None, owner=None, **spec):
        self.wait(60)
        template = {"spec": spec_of(GPUS, GPUS)}
        template["spec"]["containers"][0]["image"] = image
        self.job = self.create(
            "Job",
            prefix + self.random_suffix(),
            api="batch/v1",
            labels=labels,
            owner=owner,
            metadata={"generateName": prefix},
            spec={"template": template, **spec},
            status={"startTime": timestamp(self.now)},
        )

    def bind(self, image, **fields):
        self.submit(image, **fields)
        spec = self.job["spec"]["template"]["spec"]
        name = f"{name_of(self.job)}-0"
        self.pod = self.create("Pod", name, owner=self.job, spec=spec, status={"phase": "Pending"})
        self.bind_pod(self.pod, next(iter(self.nodes)))
        self.wait(5)

    def run_well(self, image, **fields):
        self.bind(image, **fields)
        self.run_pod(self.pod)
        self.clean_up()

    def fail_to_pull(self, image):
        self.bind(image)
        waiting = {"reason": "ImagePullBackOff", "message": f'Back-off pulling image "{image}"'}
        container = {"name": "main", "image": image, "state": {"waiting": waiting}}
        self.update(self.pod, status={"containerStatuses": [container]})

    def crash(self, image, after=5):
        self.bind(image)
        self.run_pod(self.pod)
        self.wait(after)
        self.end_pod(self.pod, 1, "Error")
        self.set_condition(self.job, "Failed", True, "BackoffLimitExceeded")

    def be_refused(self, image, message=BY_WEBHOOK):
        self.submit(image)
        self.emit(self.job, "job-controller", "FailedCreate", f"Error creating: {message}", level="Warning")

    def clean_up(self):
        self.wait(60)
        self.remove(self.job)
        self.delete_pod(self.pod)
        self.wait(60)

    def add_webhook(self, configuration="guard", name="cost.example.com"):
        return self.create(WEBHOOKS, configuration, webhooks=[{"name": name}], **ADMISSION)

    def recorded(self):
        self.wait(30)
        return Cluster.open(self._store, "default", clock=VirtualClock(self.now * SECOND))

    def why(self, **options):
        ref = Ref(self.job["kind"], "team", name_of(self.job))
        return why_job(self.recorded(), ref, budget=search_budget(None), **options)

    def suspects(self):
        """Return the changed objects, and for a difference of the job its old value."""
        changes = self.why().changes or ()
        assert not any(each.tested or "innocent" in each.summary for each in changes)
        return [each.before if each.action == "resubmitted" else each.object for each in changes]


@pytest.fixture
def runs(sqlite_store):
    return Runs(sqlite_store)


def text_of(answer):
    return render_operations(answer, Screen(500), "").plain


@pytest.mark.slow(one_in=4)
@pytest.mark.parametrize("fail", [Runs.fail_to_pull, Runs.crash])
@pytest.mark.parametrize("earlier", ["v2", "v3"])
def test_run_that_fails_at_its_start_is_compared_with_the_last_good_run(runs, fail, earlier):
    runs.run_well("v1")
    fail(runs, earlier)
    runs.clean_up()
    fail(runs, "v3")
    assert runs.suspects() == ["v1"]


def test_late_crash_is_no_failed_start(runs):
    runs.run_well("v1")
    runs.crash("v2", after=3000)
    assert runs.suspects() == []


def test_no_difference_is_named_if_an_equal_run_was_good(runs):
    runs.run_well("v1")
    runs.run_well("v2")
    runs.fail_to_pull("v1")
    assert runs.suspects() == []


def test_new_image_is_named_in_each_view_and_is_no_harm(runs):
    runs.run_well("v1")
    runs.fail_to_pull("v2")
    words = "its last good run had the image v1 in container main, this one v2"
    (change,) = runs.why().changes
    answer = list_changes(runs.recorded())
    one = list_changes(runs.recorded(), position=change.position)
    (for_agent,) = changes_result_fields(answer, None, in_full=False)["possibly_hurt"]
    assert not answer.any_hurt
    for text in (text_of(answer), render_one_operation(one, Screen(500)).plain, for_agent.message):
        assert f"{words} (position {change.position}) (not tested)" in text
    assert (answer.untested_operations, one.operations[0].tested) == (1, False)


@pytest.mark.slow(one_in=20, ci_one_in=3)
@pytest.mark.parametrize("steps", [*permutations(["v1", "webhook", "other"]), ("webhook",)], ids="-".join)
@pytest.mark.parametrize("image", ["v1", "v2"])
def test_webhook_is_harm_only_if_nothing_else_differs_from_the_last_good_run(runs, steps, image):
    actions = {
        "v1": lambda: runs.run_well("v1"),
        "webhook": runs.add_webhook,
        "other": lambda: runs.add_webhook("innocent", "mesh.example.com"),
    }
    for step in steps:
        actions[step]()
    runs.be_refused(image)
    is_new = "v1" not in steps[steps.index("webhook") :]
    differs = "v1" in steps and image != "v1"
    assert runs.suspects() == [f"{WEBHOOKS}/guard"] * is_new + ["v1"] * differs
    answer = list_changes(runs.recorded())
    assert answer.any_hurt == (is_new and image in steps)
    assert ("cannot start (not tested)" in text_of(answer)) == answer.any_hurt
    assert bool(answer.possibly_hurt) == (image not in steps)


def test_cron_job_whose_next_job_is_refused_is_compared_with_its_last_job(runs):
    spec = {"schedule": "* * * * *", "jobTemplate": {"spec": {"template": {"spec": spec_of(GPUS, GPUS)}}}}
    cron_job = runs.create("CronJob", "train", api="batch/v1", spec=spec)
    runs.run_well("i", owner=cron_job)
    runs.add_webhook()
    runs.wait(600)
    runs.emit(
        cron_job, "cronjob-controller", "FailedCreate", f"Error creating job: {BY_WEBHOOK}", level="Warning"
    )
    runs.job = cron_job
    assert runs.suspects() == [f"{WEBHOOKS}/guard"]
    assert list_changes(runs.recorded()).any_hurt


def test_pages_mark_what_was_not_tested(runs, sqlite_path, tmp_path):
    runs.run_well("v1")
    runs.add_webhook()
    runs.be_refused("v2")
    position = runs.why().changes[0].position
    with serving(tmp_path, "-f", str(sqlite_path)) as server:
        for path in ("changes", f"changes/{position}", f"namespaces/team/jobs/{name_of(runs.job)}"):
            page = server.client.get(f"/ui/{path}").text
            assert re.search(r"had the image v1 ((?!</li>).)*\(not tested\)", page, re.DOTALL), path


def test_equal_job_of_another_name_is_a_good_run(runs):
    runs.run_well("v1", prefix="early-")
    runs.add_webhook()
    runs.be_refused("v1")
    assert list_changes(runs.recorded()).any_hurt


@pytest.mark.parametrize("names", [*permutations(["cost.example.com", "mesh.example.com"])])
def test_change_of_another_webhook_in_the_configuration_is_not_named(runs, names):
    configuration = runs.add_webhook(name=names[0])
    runs.run_well("v1")
    configuration["webhooks"].append({"name": names[1]})
    runs.update(configuration, metadata={"labels": {"chart": "2"}})
    runs.be_refused("v1")
    assert runs.suspects() == [f"{WEBHOOKS}/guard"] * (names[1] in BY_WEBHOOK)


def test_edited_rule_of_the_webhook_is_named(runs):
    configuration = runs.add_webhook()
    runs.run_well("v1")
    configuration["webhooks"][0]["namespaceSelector"] = {"matchLabels": {"billed": "true"}}
    runs.update(configuration)
    runs.be_refused("v1")
    assert runs.suspects() == [f"{WEBHOOKS}/guard"]


def test_hidden_configuration_is_not_named(runs):
    runs.add_webhook("zzguard")
    runs.be_refused("v1")
    answer = list_changes(runs.recorded(), sees=lambda subject: WEBHOOKS not in subject)
    assert answer.possibly_hurt
    assert "zzguard" not in repr(answer)


@pytest.mark.parametrize("edited", [f"{POLICY}/cost", f"{POLICY}Binding/all", f"{POLICY}Binding/others"])
def test_only_the_policy_and_the_binding_of_the_refusal_are_named(runs, edited):
    manifest = runs.create(*edited.split("/"), metadata={"generation": 1}, **ADMISSION)
    runs.run_well("v1")
    runs.update(manifest, metadata={"generation": 2})
    runs.be_refused("v1", BY_POLICY)
    assert runs.suspects() == ([] if edited.endswith("others") else [edited])


def test_kinds_that_the_record_lacks_are_named(runs):
    namespace = runs.create("Namespace", "team", namespace="")
    runs.run_well("v1")
    runs.update(namespace, metadata={"labels": {"billed": "true"}})
    runs.be_refused("v1", BY_POLICY)
    answer = list_changes(runs.recorded(), with_harmless=True)
    assert answer.unexplained[0].unrecorded_kinds == (POLICY, f"{POLICY}Binding")
    assert "ValidatingAdmissionPolicies and ValidatingAdmissionPolicyBindings were not recorded" in text_of(
        answer
    )
    assert "got the label billed=true (not tested)" in text_of(answer)
    assert "ValidatingAdmissionPolicies" in runs.why().changes_limits[-1]


@pytest.mark.parametrize(
    "words",
    [
        'AdmissionCheck in Rejected state: "budget" (no cost center is set)',
        "Admission check(s): [budget], were rejected",
    ],
)
def test_check_that_has_deactivated_the_workload_is_named(runs, words):
    create_queue(runs)
    queued = {"labels": {"kueue.x-k8s.io/queue-name": "main"}}
    runs.run_well("v1", **queued)
    checks = [{"name": "budget"}, {"name": "cost"}]
    for check in checks:
        runs.set_condition(
            runs.create("AdmissionCheck", check["name"], api=KUEUE, namespace=""), "Active", True
        )
    (queue,) = (each for each in runs.dump()["items"] if each["kind"] == "ClusterQueue")
    runs.update(queue, spec={"admissionChecksStrategy": {"admissionChecks": checks}})
    runs.submit("v1", suspend=True, **queued)
    pod_set = {"name": "main", "count": 1, "template": runs.job["spec"]["template"]}
    spec = {"active": False, "queueName": "main", "podSets": [pod_set]}
    status = {"admissionChecks": [each | {"state": "Pending"} for each in checks]}
    workload = runs.create("Workload", "job-train", api=KUEUE, owner=runs.job, spec=spec, status=status)
    message = f"The workload is deactivated due to {words}"
    runs.set_condition(workload, "Evicted", True, "DeactivatedDueToAdmissionCheck", message)
    assert runs.suspects() == ["AdmissionCheck/budget", "ClusterQueue/all"]
    assert list_changes(runs.recorded()).any_hurt


def test_edit_after_the_first_refusal_is_not_named(runs):
    runs.run_well("v1")
    webhook = runs.add_webhook()
    runs.be_refused("v1")
    runs.wait(60)
    webhook["webhooks"][0]["failurePolicy"] = "Ignore"
    runs.update(webhook)
    assert [each.action for each in runs.why().changes] == ["created"]
    *_, creation, edit = list_changes(runs.recorded(), with_harmless=True).operations
    assert (len(creation.hurt), len(edit.hurt)) == (1, 0)


def test_refusal_does_not_hide_a_cordon_that_would_stop_the_job_next(runs):
    runs.run_well("v1")
    for node in runs.nodes.values():
        runs.update(node, spec={"unschedulable": True})
    runs.add_webhook()
    runs.be_refused("v1")
    assert [each.partition("/")[0] for each in runs.suspects()] == ["Node", WEBHOOKS]
