"""A recorder on a real API server, without and with the right to watch admission policies."""

import json
from datetime import UTC, datetime, timedelta
from pathlib import Path

import yaml

from support.api_servers.real_api_server import needs_assets, wait_until
from support.commands.cli_world import Ganger
from support.real_cluster.cluster import shared_cluster
from support.real_cluster.programs import recording, run_kubectl

pytestmark = needs_assets

API = "/apis/admissionregistration.k8s.io/v1"
RULE = {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]}
POLICY = {
    "matchConstraints": {"resourceRules": [RULE]},
    "validations": [{"expression": "'confidential' != ''"}],
}
BINDING = {"policyName": "cost", "validationActions": ["Deny"]}


def post(real, path, manifest):
    real.client.post(path, json=manifest).raise_for_status()


def grant_role(real, name, *, with_policies):
    documents = yaml.safe_load_all((Path(__file__).parents[2] / "deploy/base/recorder-role.yaml").read_text())
    rules = next(each["rules"] for each in documents if each["kind"] == "ClusterRole")
    for rule in rules:
        rule["resources"] = [
            each for each in rule["resources"] if with_policies or "admissionpolic" not in each
        ]
    post(
        real, "/apis/rbac.authorization.k8s.io/v1/clusterroles", {"metadata": {"name": name}, "rules": rules}
    )
    run_kubectl(real, f"kubectl create clusterrolebinding {name} --clusterrole {name} --user reader")


def test_older_role_leaves_no_gap_and_the_new_role_records_policies(tmp_path, capsys, monkeypatch):
    ganger = Ganger(capsys, monkeypatch)
    store = str(tmp_path / "record.db")

    def logged():
        return ganger("--store", store, "log", "export").out

    def changes():
        return json.loads(ganger("--store", store, "changes", "--all", "-o", "json").out)

    with shared_cluster(tmp_path) as real:
        grant_role(real, "older", with_policies=False)
        with recording(real, store, token="reader"):
            wait_until(lambda: "role does not allow" in real.notes(), "the recorder names the missing rule")
            assert "validatingadmissionpolicies" in real.notes()
            run_kubectl(real, "kubectl create priorityclass low --value 1")
            wait_until(lambda: "PriorityClass/low" in logged(), "the recorder goes on")
            assert not changes().get("unexamined")
        assert "admissionpolic" not in logged().lower()

        grant_role(real, "newer", with_policies=True)
        with recording(real, store, token="reader"):
            wait_until(lambda: logged().count('"kind":"ValidatingAdmissionPolicy') == 2, "both are listed")
            for resource, spec in (("policies", POLICY), ("policybindings", BINDING)):
                path = f"{API}/validatingadmission{resource}?fieldManager=secops"
                post(real, path, {"metadata": {"name": "cost"}, "spec": spec})
            next_second = datetime.now(UTC).replace(microsecond=0) + timedelta(seconds=1)
            wait_until(lambda: datetime.now(UTC) > next_second, "the managers' times differ")
            patch = json.dumps({"spec": {"failurePolicy": "Ignore"}})
            run_kubectl(real, f"kubectl patch validatingadmissionpolicy cost -p '{patch}'")
            wait_until(lambda: '"generation":2' in logged(), "the edit is recorded")

    assert {
        (each["writer"], each["summary"]) for each in changes()["operations"] if "cost" in each["summary"]
    } == {
        ("secops", "ValidatingAdmissionPolicy cost was created"),
        ("secops", "ValidatingAdmissionPolicyBinding cost was created"),
        ("kubectl-patch", "ValidatingAdmissionPolicy cost was edited"),
    }
    assert "confidential" not in logged()
    assert '"cause":"forbidden"' not in logged()
