"""Requests which change nothing, and show whether the API server would let a replica bind."""

from collections.abc import Callable
from functools import partial
from http import HTTPStatus
from typing import Final, NamedTuple

from ganger.record.obstacles import Obstacle, Reason
from ganger.schedule.figures import SchedulerFigures
from ganger.schedule.requests import ServerAnswer, WriteRequest, pod_path
from ganger.schedule.rights import REVIEWS, NeededRight, review_of


class Probe(NamedTuple):
    """`obstacle` reads the answer to `request`. Unless `is_certain`, real requests may pass."""

    request: WriteRequest
    obstacle: Callable[[ServerAnswer], Obstacle | None]
    is_certain: bool = True


def _right_probe(reason: Reason, right: NeededRight) -> Probe:
    return Probe(WriteRequest("POST", REVIEWS, review_of(right)), partial(_missing, reason, right))


def _missing(reason: Reason, right: NeededRight, answer: ServerAnswer) -> Obstacle | None:
    if answer.ok and not (answer.body.get("status") or {}).get("allowed"):
        return Obstacle(reason, f"the API server does not allow {right}; deploy/scheduler/ has the roles")
    if answer.code in (0, HTTPStatus.UNAUTHORIZED):
        return Obstacle("cluster", f"the API server cannot be asked: {answer.message}")
    return None  # a server that fails reviews may still take bindings


def binding_probe(figures: SchedulerFigures) -> Probe:
    """A dry run for a Pod that does not exist. Admission comes before the Pod is looked up.

    A policy may refuse this Pod alone. So the probe runs only while `figures.doubts_bindings` is set.
    """

    def obstacle(answer: ServerAnswer) -> Obstacle | None:
        if answer.ok or answer.code in (HTTPStatus.NOT_FOUND, HTTPStatus.CONFLICT):
            figures.doubts_bindings = False
            return None
        return Obstacle("binding", f"the API server refuses bindings: {answer.message}")

    named = {"name": "ganger-trial"}
    binding = {"apiVersion": "v1", "kind": "Binding", "metadata": named, "target": {"kind": "Node", **named}}
    path = pod_path("kube-system/ganger-trial") + "/binding?dryRun=All"
    return Probe(WriteRequest("POST", path, binding), obstacle, is_certain=False)


MAY_BIND: Final = _right_probe("binding", NeededRight("create", "pods/binding"))
MAY_READ: Final = tuple(
    _right_probe("cluster", NeededRight(verb, resource, group))
    for resource, group in (("nodes", ""), ("pods", ""), ("jobs", "batch"))
    for verb in ("list", "watch")
)
"""Probes for a standby. A leader's watches fail if these permissions are missing."""
