"""Lists of one kind, page by page, so that a large cluster never is in memory as a whole.

A list is of one moment, which the API server forgets after some minutes. Then the list is begun anew, and
objects that have gone since are reported as deleted. An observer reports only differences, so repeats do no
harm.
"""

import math
from collections.abc import Iterator
from http import HTTPStatus
from typing import Final, NamedTuple

import msgspec

from ganger.domain.kube.kinds import EVENT, Kind
from ganger.interpreting.observing.observer import Observation
from ganger.interpreting.workloads.read_kinds.autoscaler_status import (
    AUTOSCALER_STATUS,
    STATUS_NAME,
)
from ganger.sources.api_server.client import ApiClient
from ganger.sources.api_server.errors import RequestRefused

PAGE_SIZE: Final = 500
MAX_LIST_ATTEMPTS: Final = 3

_ROUTINE_REASONS: Final = (
    "Created PodBindSuccessful Scheduled SuccessfulCreate SuccessfulDelete TaskCompleted".split()
)
"""The reasons of most Events. None of them is stored, so the server need not send them.

`Killing` is as frequent, but only its message shows whether a probe has failed.
"""


class _ListMeta(msgspec.Struct, frozen=True, rename="camel"):
    continue_: str = msgspec.field(default="", name="continue")
    resource_version: str = ""


class _List(msgspec.Struct, frozen=True):
    items: list[msgspec.Raw] | None = None
    metadata: _ListMeta = _ListMeta()


class _ObjectMeta(msgspec.Struct, frozen=True):
    name: str
    namespace: str = ""
    uid: str = ""


class _Object(msgspec.Struct, frozen=True):
    metadata: _ObjectMeta


class Collection(NamedTuple):
    """The objects of a kind, in one namespace or everywhere (None)."""

    kind: Kind
    namespace: str | None = None

    @property
    def path(self) -> str:
        """Return the URL path at which the objects are listed."""
        root = f"/apis/{self.kind.api_version}" if self.kind.group else f"/api/{self.kind.api_version}"
        inside = "" if self.namespace is None else f"/namespaces/{self.namespace}"
        return f"{root}{inside}/{self.kind.plural}"

    def field_selector(self, *, watch: bool = False) -> dict[str, str]:
        """Return the query parameter that filters out routine Events, and all ConfigMaps but one.

        Watches also drop `Started` Events: they help to diagnose postStart hooks, but are too frequent.
        """
        if self.kind.resource == AUTOSCALER_STATUS.kind.resource:
            return {"fieldSelector": f"metadata.name={STATUS_NAME}"}  # a rule with resourceNames requires it
        unwanted = (*_ROUTINE_REASONS, "Started") if watch else _ROUTINE_REASONS
        is_event = self.kind.resource == EVENT.resource
        return {"fieldSelector": ",".join(f"reason!={each}" for each in unwanted)} if is_event else {}


class Page(NamedTuple):
    """One page of a list response, with its objects as JSON.

    `rest` is the continue token, empty on the last page. `version` is the list's resourceVersion. `at` is
    when the server sent the page.
    """

    objects: list[msgspec.Raw]
    at: int
    rest: str
    version: str


class ListItem(NamedTuple):
    """One object of a list response, with the time when its page was sent and the object's key."""

    at: int
    seen: Observation
    name: str


def fetch_page(
    client: ApiClient, collection: Collection, rest: str = "", patience_s: float = math.inf
) -> Page:
    """Fetch the first page, or the one for the continue token `rest`. Raises as `ApiClient.get`."""
    path = collection.path
    query: dict[str, str | int] = {"limit": PAGE_SIZE, **collection.field_selector()}
    answer = client.get(path, {**query, "continue": rest} if rest else query, patience_s=patience_s)
    page = client.decode_body(answer.body, _List, path)
    return Page(page.items or [], answer.at, page.metadata.continue_, page.metadata.resource_version)


def list_all_objects(client: ApiClient, collection: Collection, first: Page) -> Iterator[ListItem]:
    """Yield the objects of the `first` page, then fetch the other pages. Raises as `ApiClient.get`."""
    kind = collection.kind
    page, begun = first, 1
    listed: dict[str, _Object] = {}
    before: dict[str, _Object] = {}
    while True:
        for item in page.objects:
            identity = msgspec.json.decode(item, type=_Object)
            name = kind.key_of(identity.metadata.namespace, identity.metadata.name)
            listed[name] = identity
            yield ListItem(
                page.at, Observation("ADDED", kind.group, kind.name, item, version=kind.version), name
            )
        if not page.rest:
            break
        try:
            page = fetch_page(client, collection, page.rest)
        except RequestRefused as error:
            if error.code != HTTPStatus.GONE or begun == MAX_LIST_ATTEMPTS:
                raise
            begun += 1
            before |= listed
            listed = {}
            page = fetch_page(client, collection)
    for name, identity in before.items():
        if name not in listed:
            gone = msgspec.to_builtins(identity)
            yield ListItem(page.at, Observation("DELETED", kind.group, kind.name, gone), name)
