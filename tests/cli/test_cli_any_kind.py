"""`why` about kinds without a reader of their own, in files and at an API server, and `ganger dump`."""

import gzip
import json
from itertools import pairwise
from pathlib import Path

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from support.api_servers.scripted_api_server import (
    ScriptedApiServer,
    http_reply,
    recorded_body,
    small_cluster,
    write_kubeconfig,
)
from support.commands.cli_world import Ganger
from support.objects import job_objects as jobs
from support.objects.job_objects import NODE, TEMPLATE, owned, pod
from support.paths import DATA
from support.questions.creating import CREATED, thing
from support.suite.rounds import rounds

API = "lab.example.com/v3"
MESSAGE = "the licence server is out of seats"
FAULT = {"conditions": [{"type": "Synced", "status": "False", "reason": "SyncFailed", "message": MESSAGE}]}


def custom(kind, name="train", api=API, **fields):
    found = thing(kind, name, api=api, **fields)
    found["metadata"]["uid"] = f"uid-{kind}-{name}"
    return found


def warning(about):
    named = {key: about["metadata"][key] for key in ("name", "namespace", "uid")}
    involved = {"apiVersion": about["apiVersion"], "kind": about["kind"], **named}
    fields = {"type": "Warning", "reason": "NoSeat", "message": MESSAGE, "lastTimestamp": CREATED}
    return thing("Event", "warned", involvedObject=involved, **fields)


def save(path: Path, *objects) -> str:
    path.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))
    return str(path)


def why(ganger: Ganger, folder: Path, asked: str, *objects):
    return ganger("why", asked, "-n", "team", "-f", save(folder / "cluster.json", NODE, *objects))


KINDS = st.builds(
    "{}{}".format,
    st.text("abcsy", min_size=1, max_size=6).map(str.capitalize),
    st.sampled_from(["Run", "Set", "Policy", "Class", "Pod", "V2"]),
)
FAULTS = [
    FAULT,
    {"conditions": [{"type": "Failed", "status": "True", "message": MESSAGE}]},
    {"conditions": [{"type": "ReconcileError", "status": "True", "message": MESSAGE}]},
    {"phase": "Error", "message": MESSAGE},
    {"state": "pending", "message": MESSAGE},
]


@settings(max_examples=rounds(8, full=100), suppress_health_check=[HealthCheck.function_scoped_fixture])
@given(
    kinds=st.lists(KINDS, min_size=1, max_size=4, unique_by=str.lower),
    fault=st.none() | st.sampled_from(FAULTS),
    phases=st.lists(st.sampled_from(["Pending", "Failed", "Succeeded"]), max_size=2),
    data=st.data(),
)
def test_why_shows_a_fault_of_any_owner_between_a_job_and_its_pods(
    ganger, folder, kinds, fault, phases, data
) -> None:
    """Without a `fault` in a status, it is a Warning Event."""
    line = [custom(kind, status={"phase": "Running"}) for kind in kinds]
    for owner, child in pairwise(line):
        owned(child, owner)
    objects = [*line, *(pod(f"train-{number}", line[-1], phase) for number, phase in enumerate(phases))]
    faulty = line[data.draw(st.integers(0, len(line) - 1))]
    if fault is None:
        objects.append(warning(faulty))
    else:
        faulty["status"] = fault
    told = why(ganger, folder, f"{kinds[0].lower()}/train", *data.draw(st.permutations(objects)))
    assert (told.code, MESSAGE in told.out) == (1, True), told


@pytest.mark.parametrize(("phase", "code"), [("Pending", 1), ("Running", 0)])
def test_why_shows_a_jobs_warning_event_only_if_its_pods_are_not_running(ganger, folder, phase, code) -> None:
    job = jobs.batch_job()
    told = why(ganger, folder, "job/train", job, pod("a", job, phase), warning(job))
    assert (told.code, MESSAGE in told.out) == (code, bool(code)), told.out
    assert "warns" not in told.out.splitlines()[0]


@pytest.mark.parametrize(
    ("fields", "code", "text"),
    [
        pytest.param({}, 1, "no controller has given it a status or a Pod", id="no status"),
        pytest.param({"spec": {"suspend": True}}, 1, "kubectl patch sweep.lab.example.com", id="suspended"),
        pytest.param({"status": {"phase": "Succeeded"}}, 0, "has succeeded", id="succeeded"),
        pytest.param({"status": {"state": "FAILED", "message": MESSAGE}}, 1, MESSAGE, id="failed"),
        pytest.param({"status": {"state": {"x": 1}}}, 1, "cannot tell from its status", id="unknown shape"),
        pytest.param({"status": {"conditions": 3}}, 1, "status.conditions: Invalid value", id="wrong type"),
    ],
)
def test_why_explains_a_custom_job_without_pods_from_its_spec_and_status(
    ganger, folder, fields, code, text
) -> None:
    told = why(ganger, folder, "sweeps.lab.example.com/train", custom("Sweep", **fields))
    assert (told.code, text in " ".join(told.out.split())) == (code, True), told.out
    assert "not enough" not in told.out
    assert "(tested)" not in told.out


def test_running_custom_job_with_only_succeeded_pods_is_undetermined(ganger, folder) -> None:
    sweep = custom("Sweep", status={"phase": "Running"})
    told = why(ganger, folder, "sweep/train", sweep, pod("first", sweep, "Succeeded"))
    assert (told.code, "cannot tell from its status" in " ".join(told.out.split())) == (1, True), told.out


def test_redacted_custom_job_with_a_running_pod_is_not_listed_as_waiting(ganger, folder) -> None:
    sweep = custom("Sweep", status={"phase": "Running"})
    assert ganger("log", "import", save(folder / "cluster.json", NODE, sweep, pod("first", sweep))).code == 0
    assert ganger("log", "export", "--redact", str(folder / "log.jsonl")).code == 0
    assert ganger("why", "-A", "-f", str(folder / "log.jsonl")).code == 0


def test_why_reports_a_cycle_of_owner_references(ganger, folder) -> None:
    first, second = custom("Sweep", status={}), custom("Trial", status={})
    told = why(ganger, folder, "sweep/train", owned(first, second), owned(second, first))
    assert (told.code, "cycle" in told.out) == (1, True), told.out


def test_appwrapper_has_not_started_while_its_child_job_lacks_pods(ganger, folder) -> None:
    top = custom("AppWrapper", api="workload.codeflare.dev/v1beta2", status={"phase": "Running"})
    job = jobs.batch_job(by=top, parallelism=2)
    assert "2 wanted, 1 created" in why(ganger, folder, "appwrapper/train", top, job, pod("a", job)).out
    assert why(ganger, folder, "appwrapper/train", top, job, pod("a", job), pod("b", job)).code == 0


def test_why_all_lists_custom_owners_of_pods_but_not_unrelated_objects(ganger, folder) -> None:
    sweep = custom("Sweep", status=FAULT)
    objects = NODE, sweep, pod("a", sweep), custom("Dashboard", "board", status=FAULT)
    told = ganger("why", "-A", "-f", save(folder / "cluster.json", *objects))
    assert (told.code, "train" in told.out, "board" in told.out) == (1, True, False)


@pytest.mark.parametrize(("kind", "code"), [("StreamCluster", 1), ("StreamTemplate", 0)])
def test_custom_kind_with_replicas_counts_as_a_job_unless_a_template(ganger, folder, kind, code) -> None:
    stream = custom(kind, api="streams.k8s.io/v1", spec={"workers": {"replicas": 2}})
    file = save(folder / "cluster.json", NODE, stream, job := jobs.batch_job("other"), pod("a", job))
    told = ganger("why", "-n", "team", "-f", file)
    assert (told.code, "streamcluster/train" in told.out) == (code, bool(code))
    assert code or "ganger looked at Pods, Jobs. For a job of another kind" in told.out


@pytest.mark.parametrize(
    ("message", "phase", "code", "text"),
    [
        ('pods "fit" is forbidden: exceeded quota: gpus', "Succeeded", 1, "exceeded quota"),
        ("PodInitializing", "Running", 0, "has started"),
    ],
)
def test_why_reports_a_pending_argo_workflow_step_only_if_it_is_blocked(
    ganger, folder, message, phase, code, text
) -> None:
    steps = {f"done-{number}": {"phase": "Succeeded", "message": "x" * 99} for number in range(3000)}
    status = {"phase": "Running", "nodes": steps | {"next": {"phase": "Pending", "message": message}}}
    flow = custom("Workflow", api="argoproj.io/v1alpha1", status=status)
    told = why(ganger, folder, "wf/train", flow, pod("first", flow, phase))
    assert (told.code, text in told.out) == (code, True), told.out
    assert "waiting may be enough" not in told.out


@pytest.mark.parametrize(
    ("kind", "field"), [("TFJob", "tf"), ("XGBoostJob", "xgb"), ("PaddleJob", "paddle"), ("JAXJob", "jax")]
)
def test_why_reads_suspend_and_replicas_of_training_operator_jobs(ganger, folder, kind, field) -> None:
    spec = {f"{field}ReplicaSpecs": {"Worker": {"replicas": 2, "template": TEMPLATE}}}
    told = why(ganger, folder, f"{kind}/train", jobs.new_job(kind, runPolicy={"suspend": True}, **spec))
    assert (told.code, "it is suspended" in told.out, "2 wanted" in told.out) == (1, True, True)


def test_apply_rejects_an_argo_workflow_for_unknown_pod_requests(ganger, folder) -> None:
    file = save(folder / "flow.json", custom("Workflow", api="argoproj.io/v1alpha1"))
    assert "does not say what its Pods request" in ganger.error("apply", "-f", file)


# At an API server


def lab_server() -> ScriptedApiServer:
    """Return an API server in which a Sweep owns a Trial, which reports a fault and has a Pod."""
    sweep = custom("Sweep", spec={"script": "hunter2"}, status={"phase": "Running"})
    trial = owned(custom("Trial", status=FAULT), sweep)
    member = pod(
        "train-0",
        trial,
        "Pending",
        annotations={"kubectl.kubernetes.io/last-applied-configuration": "hunter2"},
    )
    private = {"env": [{"name": "KEY", "value": "hunter2"}], "args": ["hunter2"]}
    member["spec"] = {"containers": [TEMPLATE["spec"]["containers"][0] | private]}
    resources = [
        {
            "resource": f"{kind.lower()}s",
            "responseKind": {"kind": kind},
            "scope": "Namespaced",
            "shortNames": [kind[:2].lower()],
            "verbs": ["list"],
        }
        for kind in ("Sweep", "Trial", "SealedSecret", "Dashboard")
    ]
    groups = json.loads(recorded_body("discovery/aggregated-apis"))
    versions = [{"version": "v3", "resources": resources}]
    groups["items"].append({"metadata": {"name": "lab.example.com"}, "versions": versions})
    server = small_cluster(ScriptedApiServer()).answer("/apis", http_reply(groups))
    server.answer("/api/v1/pods", http_reply({"items": [member]}))
    for inside in ("", "/namespaces/team"):
        server.answer(f"/apis/{API}{inside}/sweeps", http_reply({"items": [sweep]}))
    return server.answer(f"/apis/{API}/namespaces/team/trials", http_reply({"items": [trial]}))


def test_why_resolves_custom_kinds_by_discovery_and_never_lists_secrets(ganger: Ganger, folder: Path) -> None:
    with lab_server().running() as server:
        access = "--kubeconfig", str(write_kubeconfig(folder, server.url)), "-n", "team"
        told = ganger("why", "sweep/train", *access)
        assert (told.code, MESSAGE in told.out) == (1, True), told.out
        assert ganger("why", "sw/train", *access).out == told.out
        assert ganger("why", "se/train", *access).code == 2
        assert "similar: sweep/train" in ganger("why", "sweep/trains", *access).err
        assert 'resource type "swoop"' in ganger("why", "swoop/train", *access).err
        assert ganger("why", "sealedsecret/train", *access).code == 2
        assert not [each for each in server.requests if "secret" in each.path or "dashboard" in each.path]
        server.forbid("sweeps")
        refused = ganger("why", "sweep/other", *access)
        assert (refused.code, "needs `list` on sweeps.lab.example.com" in refused.err) == (2, True)


def test_why_gives_the_same_output_from_a_dump_as_from_the_api_server(ganger: Ganger, folder: Path) -> None:
    file = folder / "dump.json"
    with lab_server().running() as server:
        server.forbid("resourcequotas")
        access = "--kubeconfig", str(write_kubeconfig(folder, server.url))
        live = ganger("why", "sweep/train", "-n", "team", "--level", "2", *access)
        assert ganger("dump", "-o", str(file), *access).code == 0
        printed = ganger("dump", *access).out
    saved = ganger("why", "sweep/train", "-n", "team", "--level", "2", "-f", str(file))
    assert (saved.code, saved.out) == (live.code, live.out)
    assert saved.err.partition("the rules of")[2] == live.err.partition("the rules of")[2] != ""
    assert "`list` on resourcequotas" in saved.err
    assert json.loads(printed)["items"] == json.loads(file.read_text())["items"]
    assert json.loads(printed)["kind"] == "List"
    assert "hunter2" not in printed


def test_a_dump_has_the_owners_of_pods_and_the_kinds_that_are_asked_for(ganger: Ganger, folder: Path) -> None:
    file, agent = folder / "dump.json", custom("DaemonSet", "agent", api="apps/v1")
    with lab_server().running() as server:
        server.answer(f"/apis/{API}/dashboards", http_reply({"items": [custom("Dashboard", "board")]}))
        server.answer("/api/v1/pods", http_reply({"items": [pod("agent-1", agent)]}))
        server.answer("/apis/apps/v1/namespaces/team/daemonsets", http_reply({"items": [agent]}))
        dump = "dump", "-o", str(file), "--kubeconfig", str(write_kubeconfig(folder, server.url))
        assert "did you mean sweeps.lab.example.com?" in ganger.error(*dump, "--also", "swep")
        for word in ("secrets", "cm", "SealedSecret"):
            assert "Secrets and ConfigMaps cannot be added" in ganger.error(*dump, "--also", word)
        assert ganger(*dump, "--also", "da", "--also", "sweeps", "--also", "pods").code == 0
    kinds = {each["kind"] for each in json.loads(file.read_text())["items"]}
    assert {"DaemonSet", "Dashboard", "Sweep"} <= kinds
    assert "dashboard/board" in ganger("why", "-n", "team", "-f", str(file)).out


def test_a_dump_that_fails_leaves_the_old_file(ganger: Ganger, folder: Path) -> None:
    (file := folder / "dump.json").write_text("old")
    with small_cluster(ScriptedApiServer()).running() as server:
        server.answer("/api/v1/pods", "list/pages-1", "refused/one-kind-403")
        access = "--kubeconfig", str(write_kubeconfig(folder, server.url))
        ganger.error("dump", "-o", str(file), *access)
    assert file.read_text() == "old"
    assert not list(folder.glob(".part*"))


# What files leave out


@pytest.mark.parametrize(
    ("name", "content", "code"),
    [
        (
            "operators.yaml",
            "kind: Operator\nmetadata: {name: a}\nspec:\n  kind: Deployment\n  a: ***HIDDEN***\n",
            0,
        ),
        ("events.json", '{"kind": "EventList", "items": [{"involvedObject": {"kind": "Pod"', 0),
        ("pods.json", '{"kind": "PodList", "items": [{"metadata"', 2),
        ("jobs.json", '{"kind": "List", "items": [{"kind": "Job"', 2),
    ],
)
def test_broken_file_in_a_bundle_is_fatal_only_if_its_kind_is_needed(
    ganger, folder, name, content, code
) -> None:
    (bundle := folder / "bundle").mkdir()
    save(bundle / "cluster.json", NODE, job := jobs.batch_job(), pod("a", job))
    (bundle / name).write_text(content)
    told = ganger("why", "job/train", "-n", "team", "-f", str(bundle))
    assert (told.code, name in told.err) == (code, True), told.err


@pytest.mark.parametrize("is_said", [True, False], ids=["the scheduler says so", "an empty list"])
def test_why_names_a_missing_device_class_instead_of_asking_for_its_dump(ganger, folder, is_said) -> None:
    objects = json.loads(
        gzip.decompress((DATA / "saved_clusters/devices/class-missing.json.gz").read_bytes())
    )["items"]
    files = ["-f", str(folder / "cluster.json")]
    if not is_said:
        objects = json.loads(json.dumps(objects).replace("does not exist", "is unknown"))
        files += ["-f", save(folder / "deviceclasses.json")]
    save(folder / "cluster.json", *objects)
    told = ganger("why", "job/probe", "-n", "lab", *files).out
    assert "kubectl get deviceclasses -A" not in " ".join(told.split())
    assert "gpu.nvidia.com" in told.partition("Said by")[0]
    assert "parallelism" not in told
    assert "create DeviceClass gpu.nvidia.com" in told or not is_said
