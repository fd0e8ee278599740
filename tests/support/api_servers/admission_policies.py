"""ValidatingAdmissionPolicies on a real API server, which loads a change up to a second later."""

from collections.abc import Mapping

import httpx2

from support.api_servers.real_api_server import wait_until

_POLICIES = "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicies"
_BINDINGS = "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicybindings"


def enforce_policy(
    client: httpx2.Client,
    name: str,
    resource: str,
    *validations: Mapping[str, str],
    operation: str = "CREATE",
) -> None:
    """Deny the requests for `resource` that fail a validation. Return once the policy is in force.

    The policy also denies a ConfigMap of its own name, whose dry run shows whether the policy is loaded.
    """
    any_group = {"apiGroups": ["*"], "apiVersions": ["*"]}
    rules = [
        any_group | {"operations": [operation], "resources": [resource]},
        any_group | {"operations": ["CREATE"], "resources": ["configmaps"], "resourceNames": [name]},
    ]
    policy = {
        "matchConstraints": {"resourceRules": rules},
        "validations": [{"expression": "request.kind.kind != 'ConfigMap'"}, *validations],
    }
    binding = {"policyName": name, "validationActions": ["Deny"]}
    for path, spec in ((_POLICIES, policy), (_BINDINGS, binding)):
        client.post(path, json={"metadata": {"name": name}, "spec": spec}).raise_for_status()
    wait_until(lambda: _is_in_force(client, name), f"the policy {name} is in force")


def lift_policy(client: httpx2.Client, name: str) -> None:
    """Undo `enforce_policy`. Return once the policy denies no more requests."""
    for path in (_BINDINGS, _POLICIES):
        client.delete(f"{path}/{name}").raise_for_status()
    wait_until(lambda: not _is_in_force(client, name), f"the policy {name} is lifted")


def _is_in_force(client: httpx2.Client, name: str) -> bool:
    reply = client.post("/api/v1/namespaces/default/configmaps?dryRun=All", json={"metadata": {"name": name}})
    return f"ValidatingAdmissionPolicy '{name}'" in reply.text
