"""The manifests that `kubectl kustomize` renders from deploy/."""

import ssl
import subprocess
from functools import cache
from itertools import product
from pathlib import Path
from typing import Any

import trustme
import yaml

from support.paths import REPO
from support.suite.programs import require_kubectl

POSTGRESQL, SQLITE = VARIANTS = REPO / "deploy", REPO / "deploy" / "sqlite"
SCHEDULER = REPO / "deploy" / "scheduler"


@cache
def kustomized(folder: Path) -> list[Any]:
    command = [require_kubectl(), "kustomize", folder]
    run = subprocess.run(command, capture_output=True, text=True, check=False)
    assert (run.returncode, run.stderr) == (0, "")
    return list(yaml.safe_load_all(run.stdout))


def deployed(kind: str, folder: Path = POSTGRESQL) -> dict[str, Any]:
    """The manifests of `kind`, by name."""
    return {each["metadata"]["name"]: each for each in kustomized(folder) if each["kind"] == kind}


def containers(folder: Path) -> list[tuple[Any, Any]]:
    """Each container after its Pod's template; those of a Pod in the order in which they start."""
    pods = [each["spec"]["template"] for each in deployed("Deployment", folder).values()]
    return [
        (pod, each)
        for pod in pods
        for each in (*pod["spec"].get("initContainers", ()), *pod["spec"]["containers"])
    ]


def arguments(container: Any, root: Path) -> list[str]:
    """The arguments of `container` as the kubelet passes them, with its volumes below `root`."""
    words = container["args"]
    for variable in container["env"]:
        if variable.get("valueFrom") == {"fieldRef": {"fieldPath": "metadata.namespace"}}:
            words = [word.replace(f"$({variable['name']})", "ganger") for word in words]
    for mount in container["volumeMounts"]:
        path = mount["mountPath"]
        words = [word.replace(f"={path}/", f"={{root}}{path}/") for word in words]
    return [word.format(root=root) for word in words]


def mount_certificate(root: Path) -> ssl.SSLContext:
    """Put the files of the Secret ganger-tls below `root`; a context that trusts them."""
    authority, folder, context = trustme.CA(), root / "etc/ganger/tls", ssl.create_default_context()
    certificate = authority.issue_cert("127.0.0.1")
    folder.mkdir(parents=True)
    certificate.cert_chain_pems[0].write_to_path(folder / "tls.crt")
    certificate.private_key_pem.write_to_path(folder / "tls.key")
    authority.cert_pem.write_to_path(folder / "ca.crt")
    authority.configure_trust(context)
    return context


def grants(*roles: str) -> set[tuple[str, ...]]:
    """Return the permissions of ClusterRoles, as (verb, API group, resource) and (verb, URL)."""
    found: set[tuple[str, ...]] = set()
    for rule in (rule for role in roles for rule in deployed("ClusterRole")[role]["rules"]):
        found.update(product(rule["verbs"], rule.get("apiGroups", ()), rule.get("resources", ())))
        found.update(product(rule["verbs"], rule.get("nonResourceURLs", ())))
    return found
