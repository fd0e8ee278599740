"""A real control plane on the loopback address, where the variable KUBEBUILDER_ASSETS names its programs.

There are no packages of them for Python. tests/README.md says where to get them.
"""

import json
import os
import re
import socket
import ssl
import subprocess
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager, suppress
from enum import StrEnum, auto
from functools import cache
from http import HTTPStatus
from pathlib import Path
from typing import Any, NamedTuple

import httpx2
import pytest

from support.suite.programs import NO_POD_GROUPS

ASSETS = os.environ.get("KUBEBUILDER_ASSETS")
TIMEOUT_S = 120
SERVICE_ADDRESS = "10.0.0.1"
"""The address of the Service `kubernetes`, at which Pods look for the API server."""
POD_GROUPS_SINCE = 37
"""The minor version of Kubernetes which first has PodGroups in v1beta1."""
_ALPHA_GATES = (
    "WorkloadWithJob",
    "TopologyAwareWorkloadScheduling",
    "CompositePodGroup",
    "PodGroupPreemptionPolicy",
    "DRAWorkloadResourceClaims",
)

HOW_TO_INSTALL = """\
This needs the programs of a control plane: etcd, kube-apiserver, kube-controller-manager and kube-scheduler.
Install them, and name their folder:

    micromamba create --prefix ~/kube --channel conda-forge kubernetes-server=1.34 etcd
    export KUBEBUILDER_ASSETS=~/kube/bin"""

needs_assets = pytest.mark.skipif(
    not ASSETS, reason="KUBEBUILDER_ASSETS names no folder with kube-apiserver and etcd"
)


class Gates(StrEnum):
    """Which feature gates of PodGroups are on. A control plane without PodGroups has none in either case."""

    BETA = auto()
    """Only GenericWorkload, as in most clusters."""
    ALPHA = auto()
    """Also the gates of Jobs, topology, trees, preemption policies and claims."""

    @property
    def options(self) -> dict[str, str]:
        """For kube-apiserver, kube-controller-manager and kube-scheduler alike."""
        names = ("GenericWorkload", *(_ALPHA_GATES if self is Gates.ALPHA else ()))
        return {"feature_gates": ",".join(f"{name}=true" for name in names)} if has_pod_groups() else {}

    @property
    def runtime_config(self) -> str:
        """The versions of the API that the gates need."""
        versions = ("v1beta1", "v1alpha3") if self is Gates.ALPHA else ("v1beta1",)
        return ",".join(f"scheduling.k8s.io/{each}=true" for each in versions) if has_pod_groups() else ""


class RealApiServer(NamedTuple):
    """A running kube-apiserver, what its kubeconfig says of it, and a client with all rights."""

    url: str
    cluster: Mapping[str, Any]
    client: httpx2.Client
    etcd_url: str
    gates: Gates

    @property
    def serves_pod_groups(self) -> bool:
        return self.client.get("/apis/scheduling.k8s.io/v1beta1/podgroups").status_code == HTTPStatus.OK

    def post(self, path: str, *manifests: Any) -> None:
        """Create objects."""
        for manifest in manifests:
            reply = self.client.post(path, json=manifest)
            assert reply.status_code == 201, reply.text


def has_programs() -> bool:
    programs = ("etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler")
    return bool(ASSETS) and all(Path(ASSETS or "", each).is_file() for each in programs)


@cache
def has_pod_groups() -> bool:
    if not has_programs():
        return False
    printed = subprocess.check_output([Path(ASSETS or "", "kube-apiserver"), "--version"], text=True)
    return int(re.findall(r"v1\.(\d+)", printed)[0]) >= POD_GROUPS_SINCE


needs_pod_groups = pytest.mark.skipif(not has_pod_groups(), reason=NO_POD_GROUPS)
"""In place of `needs_assets`. CI may skip such a test."""


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as taken:
        port: int = taken.getsockname()[1]
        return port


@contextmanager
def run_program(folder: Path, program: str, **options: object) -> Iterator[subprocess.Popen[bytes]]:
    """A program of the control plane, with its log in `folder`."""
    words = [f"--{name.replace('_', '-')}={value}" for name, value in options.items()]
    with (folder / f"{program}.log").open("wb") as log:
        process = subprocess.Popen([Path(ASSETS or "", program), *words], cwd=folder, stdout=log, stderr=log)
        try:
            yield process
        finally:
            process.kill()  # its data is thrown away, and an orderly end waits for open watches
            process.wait(TIMEOUT_S)


@contextmanager
def real_api_server(
    folder: Path, *, controllers: str = "", scheduler: bool = False, gates: Gates = Gates.BETA
) -> Iterator[RealApiServer]:
    """A new, empty cluster. With the token `admin` all is allowed; with `reader`, what a role says.

    `controllers` are those that kube-controller-manager runs, as in its flag: `job,resourcequota`, or `*`.
    Pods need a ServiceAccount only if the controller which makes the default one runs. There is no kubelet,
    so a new Node has the taint `not-ready` until a test removes it.
    """
    with (
        bare_api_server(folder, has_accounts=creates_accounts(controllers), gates=gates) as server,
        run_components(server, folder, controllers=controllers, scheduler=scheduler),
    ):
        yield server


def creates_accounts(controllers: str) -> bool:
    return not {"*", "serviceaccount"}.isdisjoint(controllers.split(","))


@contextmanager
def bare_api_server(folder: Path, *, has_accounts: bool, gates: Gates) -> Iterator[RealApiServer]:
    """etcd and kube-apiserver alone."""
    import trustme  # conftest.py loads this module, also where only the extra `testing` is installed

    authority = trustme.CA()
    certificate = authority.issue_cert("127.0.0.1", SERVICE_ADDRESS)
    authority.cert_pem.write_to_path(folder / "ca.crt")
    certificate.private_key_and_cert_chain_pem.write_to_path(folder / "server.pem")
    (folder / "tokens.csv").write_text('admin,admin,1,"system:masters"\nreader,reader,2\n')
    etcd, port = f"http://127.0.0.1:{free_port()}", free_port()
    peers = f"http://127.0.0.1:{free_port()}"
    with ExitStack() as stack:
        stack.enter_context(
            run_program(
                folder,
                "etcd",
                advertise_client_urls=etcd,
                data_dir=folder / "etcd",
                initial_advertise_peer_urls=peers,
                initial_cluster=f"default={peers}",
                listen_client_urls=etcd,
                listen_peer_urls=peers,
                unsafe_no_fsync=True,
            )
        )
        stack.enter_context(
            run_program(
                folder,
                "kube-apiserver",
                advertise_address="127.0.0.1",
                allow_privileged=True,
                authorization_mode="RBAC",
                bind_address="127.0.0.1",
                disable_admission_plugins="" if has_accounts else "ServiceAccount",
                endpoint_reconciler_type="none",
                etcd_servers=etcd,
                runtime_config=gates.runtime_config,
                secure_port=port,
                service_account_issuer="https://kube.example.com",
                service_account_key_file=folder / "server.pem",
                service_account_signing_key_file=folder / "server.pem",
                service_cluster_ip_range="10.0.0.0/24",
                tls_cert_file=folder / "server.pem",
                tls_private_key_file=folder / "server.pem",
                token_auth_file=folder / "tokens.csv",
                **gates.options,
            )
        )
        url = f"https://127.0.0.1:{port}"
        client = httpx2.Client(
            base_url=url,
            headers={"Authorization": "Bearer admin"},
            timeout=TIMEOUT_S,
            verify=_tls_context(folder / "ca.crt"),
        )
        with client:
            wait_until(lambda: _is_ready(client), "kube-apiserver is ready", backs_off=True)
            yield RealApiServer(url, {"certificate-authority": str(folder / "ca.crt")}, client, etcd, gates)


@contextmanager
def run_components(
    server: RealApiServer, folder: Path, *, controllers: str, scheduler: bool
) -> Iterator[None]:
    """kube-controller-manager and kube-scheduler, as far as they are wanted. Writes `admin.kubeconfig`."""
    common = {
        "kubeconfig": _write_kubeconfig(folder, server),
        "leader_elect": False,
        "secure_port": 0,
        **server.gates.options,
    }
    with ExitStack() as stack:
        if controllers:
            own = {"kube_api_qps": 1000, "kube_api_burst": 1000}
            own |= {"root_ca_file": server.cluster["certificate-authority"]}  # for the Pods
            stack.enter_context(
                run_program(folder, "kube-controller-manager", controllers=controllers, **own, **common)
            )
        if scheduler:
            stack.enter_context(run_program(folder, "kube-scheduler", **common))
        yield


def _write_kubeconfig(folder: Path, server: RealApiServer) -> Path:
    config = {
        "clusters": [{"name": "real", "cluster": {"server": server.url, **server.cluster}}],
        "users": [{"name": "admin", "user": {"token": "admin"}}],
        "contexts": [{"name": "real", "context": {"cluster": "real", "user": "admin"}}],
        "current-context": "real",
    }
    (folder / "admin.kubeconfig").write_text(json.dumps(config))
    return folder / "admin.kubeconfig"


def wait_until(condition: Callable[[], object], what: str, *, backs_off: bool = False) -> None:
    """Wait for a program of the control plane. With `backs_off`, ask less often the longer it takes."""
    began = time.monotonic()
    while not condition():
        waited_s = time.monotonic() - began
        assert waited_s < TIMEOUT_S, f"timed out before {what}; the logs are beside ca.crt"
        time.sleep(min(0.05 + waited_s / 10, 0.25) if backs_off else 0.05)


def _tls_context(authority: Path) -> ssl.SSLContext:
    context = ssl.create_default_context(cafile=authority)
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    return context


def _is_ready(client: httpx2.Client) -> bool:
    """Whether the server is ready, and has made the namespace `default`."""
    with suppress(httpx2.TransportError):
        return all(client.get(path).is_success for path in ("/readyz", "/api/v1/namespaces/default"))
    return False
