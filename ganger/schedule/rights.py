"""The RBAC permissions that a scheduler needs. It checks them at its start, before any gang."""

import logging
from http import HTTPStatus
from typing import Final, NamedTuple

import msgspec

from ganger.domain.workloads.needed_kinds import OWN
from ganger.record.reflectors import collections_of
from ganger.sources.api_server.client import ApiClient
from ganger.sources.api_server.errors import RequestRefused

REVIEWS: Final = "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews"

log = logging.getLogger("ganger.recorder")


class NeededRight(NamedTuple):
    """A verb on a resource such as `pods/binding`, in all namespaces."""

    verb: str
    resource: str
    group: str = ""

    def __str__(self) -> str:
        return f"`{self.verb}` on `{self.resource}`" + (f' in API group "{self.group}"' if self.group else "")


_WRITES: Final = (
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


def check_rights(client: ApiClient) -> None:
    """Raise RequestRefused with all rights that are missing. An unread kind would count as empty."""
    kinds = [each.kind for each in collections_of(client, ()) if (each.kind.group, each.kind.name) in OWN]
    reads = [NeededRight(verb, kind.plural, kind.group) for kind in kinds for verb in ("list", "watch")]
    try:
        missing = [right for right in (*_WRITES, *reads) if not _is_allowed(client, right)]
    except RequestRefused as error:
        log.warning("cannot tell whether a right is missing: %s", error)
        return
    if missing:
        raise RequestRefused(
            f"{client.who} does not allow what a scheduler needs: {', '.join(map(str, missing))}; "
            "deploy/scheduler/ has the roles",
            code=HTTPStatus.FORBIDDEN,
        )


def _is_allowed(client: ApiClient, right: NeededRight) -> bool:
    return client.review(REVIEWS, msgspec.json.encode(review_of(right)), _OwnReview).status.allowed


def review_of(right: NeededRight) -> dict[str, object]:
    """The SelfSubjectAccessReview that asks whether its sender has `right`."""
    resource, _, part = right.resource.partition("/")
    asked = {"verb": right.verb, "group": right.group, "resource": resource, "subresource": part}
    return {
        "apiVersion": "authorization.k8s.io/v1",
        "kind": "SelfSubjectAccessReview",
        "spec": {"resourceAttributes": asked},
    }
