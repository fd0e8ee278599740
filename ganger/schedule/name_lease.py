"""Prevents two schedulers with different stores from using one name.

The store's lease cannot see another store. So the leader also holds a Lease of Kubernetes in kube-system,
which is named after the scheduler. No dates are compared: while a Lease changes, its holder runs.
"""

import logging
import uuid
from collections.abc import Callable
from concurrent.futures import Future
from contextlib import suppress
from http import HTTPStatus
from typing import Final

from ganger.domain.errors import GangerError
from ganger.domain.events import SchedulerConfigured
from ganger.domain.kube.times import SECOND, rfc3339
from ganger.interpreting.workloads.read_kinds.published_policy import LEASES, POLICY, policy_annotation
from ganger.record.handover import LEASE_POLL_S, SchedulerRole
from ganger.record.obstacles import Obstacle
from ganger.schedule.api_requests import RequestSender, ServerAnswer, WriteRequest
from ganger.schedule.leading import RENEW_DEADLINE_S, Leadership
from ganger.schedule.probes import Probe
from ganger.sources.api_server.watches import parse_resource_version
from ganger.worker.clocks import wall_us
from ganger.worker.peers import TTL_S, Peers
from ganger.worker.pool import HEARTBEAT_INTERVAL_S

_APPLY: Final = "application/apply-patch+yaml"
_OTHER_LEASES: Final = {"default-scheduler": "kube-scheduler"}
"""kube-scheduler holds the Lease of its program, not of its profile."""
_RELEASE_TIMEOUT_S: Final = 2
_NO_LEASES_CODES: Final = (
    HTTPStatus.NOT_FOUND,
    HTTPStatus.METHOD_NOT_ALLOWED,
    HTTPStatus.NOT_IMPLEMENTED,
)

log = logging.getLogger("ganger.recorder")


class NameTaken(GangerError):
    """The error raised if a scheduler with another store has the same name."""


class NameLease:
    """The Kubernetes Lease by which the leader claims its scheduler name. Only `release` blocks."""

    def __init__(
        self, name: str, lead: Leadership, requests: RequestSender, steady: Callable[[], float]
    ) -> None:
        self._name = _OTHER_LEASES.get(name, name)
        self._path = f"{LEASES}/{self._name}"
        self._lead = lead
        self._requests = requests
        self._steady = steady
        self._peers = Peers(steady)
        self._asked: tuple[str, Future[ServerAnswer]] | None = None
        self._due_s = self._asked_s = self._trusted_until_s = 0.0
        self._version: str | None = None
        """The resourceVersion of the Lease while this replica holds it."""
        self._other: tuple[str, str | None] | None = None
        """Another holder and the resourceVersion with which it was last seen."""
        self._replaced_until_s = steady() + RENEW_DEADLINE_S
        """A leader whose lease was lost with the store's last commits may renew the Lease for so long."""
        self._is_unknown = False
        """Whether the API server lacks Leases. The replica then acts without the Lease."""
        self._unanswered = Obstacle(
            "name", f"the API server has not confirmed the Lease kube-system/{self._name}", is_usual=True
        )
        self._failure: Obstacle | None = None
        """The reason why this replica has not got the Lease since it was last written."""

    def find_obstacle_to_scheduling(self) -> Obstacle | None:
        if self._is_unknown or (self._version is not None and self._steady() < self._trusted_until_s):
            return None
        return self._failure or self._unanswered

    def acquire_or_renew(self, config: SchedulerConfigured, role: SchedulerRole) -> None:
        """Acquire or renew the Lease without blocking, and publish the policy on it. Raises NameTaken."""
        if self._asked is not None and self._asked[1].done():
            (method, answer), self._asked = self._asked, None
            self._handle_answer(method, answer.result())
        if self._asked is None and self._steady() >= self._due_s:
            if self._version is None:
                self._send_request(WriteRequest("GET", self._path))
            else:
                holder = self._lead.lease.holder
                policy = policy_annotation(
                    config, holder, single_zone_node_groups=role.single_zone_node_groups
                )
                self._send_request(self._build_set_holder_request(self._version, holder, policy))

    def release(self) -> None:
        """Clear the Lease's holder, so that the next leader need not wait for it to expire."""
        with suppress(TimeoutError):
            if self._asked is not None and self._asked[0] != "GET":
                answer = self._asked[1].result(_RELEASE_TIMEOUT_S)
                self._version = answer.resource_version if answer.ok else self._version
            if self._version is not None:
                self._requests.send(self._build_set_holder_request(self._version, "")).result(
                    _RELEASE_TIMEOUT_S
                )

    def _send_request(self, request: WriteRequest) -> None:
        self._asked_s = self._steady()
        # A later answer could not confirm the Lease.
        request = request._replace(urgent=True, lane=self._path, patience_s=RENEW_DEADLINE_S)
        self._asked = request.method, self._requests.send(request)

    def _handle_answer(self, method: str, answer: ServerAnswer) -> None:
        self._due_s = self._steady() + (
            LEASE_POLL_S if self._version is None and not self._is_unknown else HEARTBEAT_INTERVAL_S
        )
        if answer.ok and method == "GET":
            self._acquire_or_wait(answer)
        elif answer.ok:
            self._version, self._other, self._failure, self._is_unknown = (
                answer.resource_version,
                None,
                None,
                False,
            )
            self._trusted_until_s = self._asked_s + RENEW_DEADLINE_S
        elif answer.code == HTTPStatus.NOT_FOUND and method == "GET":
            self._send_request(self._build_set_holder_request(None, self._lead.lease.holder))
        elif answer.code == HTTPStatus.CONFLICT or (answer.code == HTTPStatus.NOT_FOUND and self._version):
            # Another write came first, so the Lease is read again. A webhook may give this answer for ever.
            self._due_s = self._steady() + (LEASE_POLL_S if self._version is None else 0)
            self._version, self._failure = (
                None,
                _lease_failure_obstacle(self._name, answer)._replace(is_usual=True),
            )
        elif answer.code in _NO_LEASES_CODES:
            if not self._is_unknown:
                log.warning(
                    "cannot tell whether another scheduler is named %r: %s", self._name, answer.message
                )
            self._version, self._is_unknown = None, True
        else:
            self._failure = _lease_failure_obstacle(self._name, answer)
            if answer.is_permanent_refusal:
                self._due_s, self._is_unknown = self._steady() + HEARTBEAT_INTERVAL_S, False

    def _acquire_or_wait(self, lease: ServerAnswer) -> None:
        """Take the Lease if it is free or abandoned, or wait. Raises NameTaken if its holder renews it."""
        spec, own_identity = lease.body.get("spec") or {}, self._lead.lease.holder
        holder, given = spec.get("holderIdentity"), spec.get("leaseDurationSeconds")
        lasts_s = given if type(given) is int and given > 0 else TTL_S
        beat = parse_resource_version(lease.resource_version or "")
        if holder in (None, "", own_identity, self._lead.after) or self._peers.has_process_ended(
            holder, beat, lasts_s
        ):
            self._send_request(self._build_set_holder_request(lease.resource_version, own_identity))
        elif (
            self._other is None
            or self._other[0] != holder
            or self._other[1] == lease.resource_version
            or self._asked_s < self._replaced_until_s
        ):
            self._other, self._is_unknown = (holder, lease.resource_version), False
            self._failure = Obstacle(
                "name",
                f"{holder} holds the Lease kube-system/{self._name}: waiting up to {lasts_s:.0f}s to see "
                "whether it is still running",
            )
        else:
            self._lead.renew()  # it may be the replica that has replaced this one
            self._lead.raise_if_lost()
            raise NameTaken(
                f"a scheduler named {self._name!r} is already running with another store ({holder} holds "
                f"the Lease kube-system/{self._name}): use its --store and --cluster, or choose another "
                "--name"
            )

    def _build_set_holder_request(
        self, version: str | None, holder: str, policy: str | None = None
    ) -> WriteRequest:
        """Build a request that sets the Lease's holder at a resourceVersion, or with None creates it.

        A missing Lease is created by server-side apply, because RBAC can allow an apply for one name, but not
        a POST. The apply conflicts with an apply by another field manager. A patch without a `policy` removes
        the policy that the last holder has published.
        """
        if version is None:
            return _build_lease_apply_request(self._name, holder)
        metadata = {"resourceVersion": version, "annotations": {POLICY: policy}}
        return WriteRequest("PATCH", self._path, {"metadata": metadata, "spec": _lease_spec(holder)})


def build_lease_dry_run_probe(name: str, holder: str) -> Probe:
    name = _OTHER_LEASES.get(name, name)

    def obstacle_from_answer(answer: ServerAnswer) -> Obstacle | None:
        return None if answer.ok or answer.code in _NO_LEASES_CODES else _lease_failure_obstacle(name, answer)

    return Probe(_build_lease_apply_request(name, holder, "&force=true&dryRun=All"), obstacle_from_answer)


def _build_lease_apply_request(name: str, holder: str, options: str = "") -> WriteRequest:
    lease = {"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": {"name": name}}
    path = f"{LEASES}/{name}?fieldManager={uuid.uuid4().hex}{options}"
    return WriteRequest("PATCH", path, {**lease, "spec": _lease_spec(holder)}, _APPLY)


def _lease_spec(holder: str) -> dict[str, object]:
    now = rfc3339(wall_us() // SECOND * SECOND).replace("Z", ".000000Z")
    return {"holderIdentity": holder, "leaseDurationSeconds": int(TTL_S), "renewTime": now}


def _lease_failure_obstacle(name: str, answer: ServerAnswer) -> Obstacle:
    return Obstacle("name", f"the Lease kube-system/{name} cannot be taken or renewed: {answer.message}")
