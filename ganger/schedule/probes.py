"""The rights that a scheduler needs, and requests which change nothing but show whether it has them."""

import logging
from collections.abc import Callable
from functools import partial
from http import HTTPStatus
from typing import Final, NamedTuple

import msgspec

from ganger.interpreting.workloads.needed_kinds import SCHEDULING_KINDS_BY_NAME
from ganger.record.obstacles import Obstacle, ObstacleReason
from ganger.record.reflectors import discover_collections
from ganger.schedule.api_requests import ServerAnswer, WriteRequest, pod_api_path
from ganger.schedule.leading import RENEW_DEADLINE_S
from ganger.schedule.scheduler_metrics import SchedulerMetrics
from ganger.sources.api_server.client import ApiClient
from ganger.sources.api_server.errors import RequestRefused

ACCESS_REVIEWS_PATH: Final = "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews"

log = logging.getLogger("ganger.recorder")


class NeededRight(NamedTuple):
    """A verb on a resource such as `pods/binding`, in all namespaces."""

    verb: str
    resource: str
    group: str = ""

    def __str__(self) -> str:
        return f"`{self.verb}` on `{self.resource}`" + (f' in API group "{self.group}"' if self.group else "")


_WRITE_RIGHTS: Final = (
    NeededRight("create", "pods/binding"),
    NeededRight("get", "pods"),
    NeededRight("delete", "pods"),
    NeededRight("patch", "pods/status"),
    NeededRight("create", "events", "events.k8s.io"),
    NeededRight("patch", "events", "events.k8s.io"),
)
"""The permissions that any gang can need. A claim that may not be written affects only its own gang."""


class _Permission(msgspec.Struct):
    allowed: bool = False


class _OwnReview(msgspec.Struct):
    status: _Permission


def check_rbac_permissions(client: ApiClient) -> None:
    """Raise RequestRefused, listing every RBAC permission that the scheduler needs but lacks.

    Read permissions count too, since a kind that cannot be listed would seem to have no objects.
    """
    kinds = [
        each.kind
        for each in discover_collections(client, ())
        if (each.kind.group, each.kind.name) in SCHEDULING_KINDS_BY_NAME
    ]
    reads = [NeededRight(verb, kind.plural, kind.group) for kind in kinds for verb in ("list", "watch")]
    try:
        missing = [right for right in (*_WRITE_RIGHTS, *reads) if not _has_rbac_permission(client, right)]
    except RequestRefused as error:
        log.warning("cannot tell whether a permission is missing: %s", error)
        return
    if missing:
        raise RequestRefused(
            f"{client.who} does not allow what a scheduler needs: {', '.join(map(str, missing))}; "
            "deploy/scheduler/ has the roles",
            code=HTTPStatus.FORBIDDEN,
        )


def _has_rbac_permission(client: ApiClient, right: NeededRight) -> bool:
    return client.post_auth_review(
        ACCESS_REVIEWS_PATH, msgspec.json.encode(build_access_review(right)), _OwnReview
    ).status.allowed


def build_access_review(right: NeededRight) -> dict[str, object]:
    """Build the SelfSubjectAccessReview for `right`."""
    resource, _, part = right.resource.partition("/")
    asked = {"verb": right.verb, "group": right.group, "resource": resource, "subresource": part}
    return {
        "apiVersion": "authorization.k8s.io/v1",
        "kind": "SelfSubjectAccessReview",
        "spec": {"resourceAttributes": asked},
    }


class Probe(NamedTuple):
    """A harmless test request, and a function that turns its response into an Obstacle or None.

    If `is_certain` is False, real requests may succeed although the probe fails.
    """

    request: WriteRequest
    obstacle: Callable[[ServerAnswer], Obstacle | None]
    is_certain: bool = True


def _build_rbac_probe(reason: ObstacleReason, right: NeededRight) -> Probe:
    return Probe(
        WriteRequest("POST", ACCESS_REVIEWS_PATH, build_access_review(right)),
        partial(_access_review_obstacle, reason, right),
    )


def _access_review_obstacle(
    reason: ObstacleReason, right: NeededRight, answer: ServerAnswer
) -> Obstacle | None:
    if answer.ok and not (answer.body.get("status") or {}).get("allowed"):
        return Obstacle(reason, f"the API server does not allow {right}; deploy/scheduler/ has the roles")
    if answer.code in (0, HTTPStatus.UNAUTHORIZED):
        return Obstacle("cluster", f"the API server cannot be asked: {answer.message}")
    return None  # a server that fails reviews may still take bindings


def build_binding_dry_run_probe(figures: SchedulerMetrics) -> Probe:
    """Build a probe that dry-runs a binding of a nonexistent Pod, to test admission control.

    Admission runs before the Pod is looked up. A policy might refuse only this Pod, so the probe is used only
    after a real binding has failed.
    """

    def obstacle_from_answer(answer: ServerAnswer) -> Obstacle | None:
        if answer.ok or answer.code in (HTTPStatus.NOT_FOUND, HTTPStatus.CONFLICT):
            figures.doubts_bindings = False
            return None
        return Obstacle("binding", f"the API server refuses bindings: {answer.message}")

    named = {"name": "ganger-trial"}
    binding = {"apiVersion": "v1", "kind": "Binding", "metadata": named, "target": {"kind": "Node", **named}}
    path = pod_api_path("kube-system/ganger-trial") + "/binding?dryRun=All"
    return Probe(WriteRequest("POST", path, binding), obstacle_from_answer, is_certain=False)


def _silence_obstacle(answer: ServerAnswer) -> Obstacle | None:
    return None if answer.code else Obstacle("cluster", f"the API server cannot be asked: {answer.message}")


CONNECTION_PROBE: Final = Probe(WriteRequest("GET", "/livez", patience_s=RENEW_DEADLINE_S), _silence_obstacle)
"""Tells a dead connection from a busy server, which may queue any other probe. Any status will do."""
BIND_RIGHT_PROBE: Final = _build_rbac_probe("binding", NeededRight("create", "pods/binding"))
READ_RIGHT_PROBES: Final = tuple(
    _build_rbac_probe("cluster", NeededRight(verb, resource, group))
    for resource, group in (("nodes", ""), ("pods", ""), ("jobs", "batch"))
    for verb in ("list", "watch")
)
"""Probes for a standby. A leader's watches fail if these permissions are missing."""
