"""Control planes that the tests of one process use one after the other, since a start takes seconds.

etcd and kube-apiserver stay. Each user gets its own controllers, scheduler and folder. After each user, etcd
gets back the content that it had at the start: no finalizer, grace period or namespace can prevent that.
"""

import shutil
import time
from base64 import b64decode, b64encode
from collections.abc import Generator, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import httpx2
import pytest

from support.api_servers.admission_policies import enforce_policy, lift_policy
from support.api_servers.real_api_server import (
    TIMEOUT_S,
    Gates,
    RealApiServer,
    bare_api_server,
    creates_accounts,
    needs_assets,
    needs_pod_groups,
    run_components,
    wait_until,
)

IDLE_S = 60
"""A plane without a user ends after this time, in which it has used a third of the CPU of a start."""

_OWN_LEASE = "/registry/leases/kube-system/apiserver-"
_DEFINITIONS = "/registry/apiextensions.k8s.io/customresourcedefinitions/"
_POLICIES = "/registry/validatingadmissionpolic"
_OTHER_ADMISSION = ("/registry/validatingwebhook", "/registry/mutating")
_DISCOVERY = ("application/json", "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList")
_IN_ONE_TRANSACTION = 128


class _Plane:
    def __init__(self, *, has_accounts: bool, gates: Gates) -> None:
        self.has_accounts, self.idle_since = has_accounts, 0.0
        with ExitStack() as stack:
            self.folder = Path(stack.enter_context(TemporaryDirectory(prefix="ganger-plane-")))
            self.server = stack.enter_context(
                bare_api_server(self.folder, has_accounts=has_accounts, gates=gates)
            )
            self._etcd = stack.enter_context(
                httpx2.Client(base_url=self.server.etcd_url, timeout=TIMEOUT_S, trust_env=False)
            )
            self._at_start = self._read_etcd()
            self.end = stack.pop_all().close

    def reset(self) -> bool:
        """Empty the cluster. Return False after a webhook or a mutating policy, which may stay cached."""
        keys = self._read_etcd().keys() - self._at_start.keys()
        if any(key.startswith(_OTHER_ADMISSION) for key in keys):
            return False
        groups = {key.removeprefix(_DEFINITIONS).partition(".")[2] for key in keys if _DEFINITIONS in key}
        wait_until(
            lambda: not self._restore() and not any(map(self._serves_group, groups)), "the cluster is empty"
        )
        if any(key.startswith(_POLICIES) for key in keys):
            # The server loads changes of policies in their order. So with this one, it has the deletions.
            enforce_policy(self.server.client, "last", "configmaps")
            lift_policy(self.server.client, "last")
        return True

    def _restore(self) -> bool:
        """Write etcd's initial content back. Return whether there was a change to undo."""
        now = self._read_etcd()
        steps = [
            {"request_delete_range": {"key": _base64(key)}} for key in now.keys() - self._at_start.keys()
        ]
        steps += [
            {"request_put": {"key": _base64(key), "value": value}}
            for key, value in self._at_start.items() - now.items()
        ]
        for first in range(0, len(steps), _IN_ONE_TRANSACTION):
            self._call_etcd("txn", success=steps[first : first + _IN_ONE_TRANSACTION])
        return bool(steps)

    def _read_etcd(self) -> dict[str, str]:
        found = self._call_etcd("range", key=_base64("/registry/"), range_end=_base64("/registry0"))["kvs"]
        content = {b64decode(each["key"]).decode(): each["value"] for each in found}
        return {key: value for key, value in content.items() if not key.startswith(_OWN_LEASE)}

    def _serves_group(self, group: str) -> bool:
        lists = (self.server.client.get("/apis", headers={"Accept": media}) for media in _DISCOVERY)
        return any(f'"{group}"' in each.raise_for_status().text for each in lists)

    def _call_etcd(self, method: str, **body: object) -> Any:
        return self._etcd.post(f"/v3/kv/{method}", json=body).raise_for_status().json()


_idle: list[_Plane] = []


@contextmanager
def shared_api_server(
    folder: Path, *, controllers: str = "", scheduler: bool = False, gates: Gates = Gates.BETA
) -> Iterator[RealApiServer]:
    """As `real_api_server`, and nobody else uses the cluster meanwhile. After an error, its plane ends."""
    plane = _acquire_plane(has_accounts=creates_accounts(controllers), gates=gates)
    with ExitStack() as ending:
        ending.callback(plane.end)
        for name in ("ca.crt", "server.pem"):
            shutil.copy(plane.folder / name, folder)
        try:
            with run_components(plane.server, folder, controllers=controllers, scheduler=scheduler):
                yield plane.server
        finally:
            for log in plane.folder.glob("*.log"):
                shutil.copy(log, folder)
        if plane.reset():
            ending.pop_all()
            plane.idle_since = time.monotonic()
            _idle.append(plane)


@pytest.hookimpl(wrapper=True)
def pytest_collection_modifyitems(items: list[pytest.Item]) -> Generator[None]:
    """Put the tests of a control plane first, so that one worker runs them all on the same few planes.

    These tests often wait. Meanwhile the other workers keep the cores busy.
    """
    yield
    marks = (needs_assets.mark, needs_pod_groups.mark)
    items.sort(key=lambda item: not any(each in marks for each in item.iter_markers("skipif")))


def pytest_runtest_logfinish() -> None:
    _stop_idle_planes(IDLE_S)


def pytest_unconfigure() -> None:
    _stop_idle_planes(0)


def _acquire_plane(*, has_accounts: bool, gates: Gates) -> _Plane:
    for plane in reversed(_idle):
        if (plane.has_accounts, plane.server.gates) == (has_accounts, gates):
            _idle.remove(plane)
            return plane
    return _Plane(has_accounts=has_accounts, gates=gates)


def _stop_idle_planes(after_s: float) -> None:
    while _idle and time.monotonic() - _idle[0].idle_since >= after_s:
        _idle.pop(0).end()


def _base64(key: str) -> str:
    return b64encode(key.encode()).decode()
