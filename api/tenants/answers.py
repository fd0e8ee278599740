"""The one place through which all answers go to a user who does not see all namespaces.

Routes compute and cache their answers with all names. Phrases are rendered with `make_visibility_predicate`,
which hides by type. Then JSON, streams and plain text are filtered on their way out. A page is sent only if
it was made of `redact_page_values`. Any other answer is refused.

So a new route or field needs no code here, if it follows three rules. A sentence names an object of another
namespace as `namespace/name`. A search by name uses `make_visibility_predicate` before it counts or sorts.
The route reads through the served `Cluster`, and renders a stored cause with `Audience.render_cause`.
"""

import re
from collections.abc import Callable, Iterable, Mapping
from copy import copy
from enum import Enum
from functools import cache, partial
from http import HTTPStatus
from types import NoneType
from typing import Any, Final
from urllib.parse import quote, unquote_plus

import msgspec
from starlette.concurrency import run_in_threadpool
from starlette.datastructures import MutableHeaders
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from ganger.api.access import (
    ACCESS_KEY,
    CLUSTER_KEY,
    UNRESTRICTED,
    ResourceRight,
    list_pods_right,
    user_access_of,
)
from ganger.api.errors import error_response
from ganger.api.tenants.cluster_wide import (
    claiming_namespace,
    is_queue,
    is_volume,
    mapping_at,
    without_chosen_namespaces,
)
from ganger.api.tenants.common_words import WORD
from ganger.api.tenants.names import NameIndex
from ganger.api.tenants.read_names import ReadNames
from ganger.api.tenants.texts import (
    ErrorTextRedactor,
    PageLink,
    QuoteRedactor,
    TextRedactor,
    humanize_hidden_names,
)
from ganger.domain.errors import Forbidden, GangerError
from ganger.domain.kube.kinds import NAMESPACE, PERSISTENT_VOLUME, VOLUME_ATTACHMENT
from ganger.domain.kube.phrase import QUEUE_KINDS, TenantView, always_visible
from ganger.domain.kube.wording import HIDDEN
from ganger.history.lookup.find import without_namesake_hints
from ganger.report.rows import JobRow
from ganger.store.chain import StoredEvent

_ANSWER: Final = "ganger.filtered_answer"
"""The key in a request's scope for its _RedactingResponse, if it has one."""

_UNFILTERED = re.compile(
    r"/(?:docs|ganger/v1|openapi\.json|openapi/.*|api/v1/persistentvolumes/.*|(?:api/v1|apis/[^/]+/[^/]+)/[^/]+)"
)
"""Descriptions of the API, and the volumes and lists that need a right for the whole cluster."""

_JSON_IN: Final = {
    "application/json": re.compile(r".+"),
    "application/x-ndjson": re.compile(r".+"),
    "text/event-stream": re.compile(r"(?<=^data: ).+", re.MULTILINE),
}
"""The JSON documents in a body, by media type. Each is one line."""

_REFUSALS: Final = range(HTTPStatus.BAD_REQUEST, HTTPStatus.INTERNAL_SERVER_ERROR)

_HIDDEN_LINK = re.compile(rf"<a [^>]*/(?:{re.escape(HIDDEN)}|{quote(HIDDEN)})[^>]*>(.*?)</a>", re.DOTALL)


class TenantFilter:
    """ASGI middleware that hides other namespaces' names in responses. It runs behind `AuthGuard`."""

    def __init__(self, app: ASGIApp) -> None:
        self._app = app

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        access = scope.get(ACCESS_KEY, UNRESTRICTED)
        clusters = scope["app"].state.clusters
        if access.user is not None and not clusters.indexes_names:  # the policy was set after `create_app`
            await run_in_threadpool(clusters.index_names)
        if access.sees_all or _UNFILTERED.fullmatch(scope["path"]):
            await self._app(scope, receive, send)
            return
        answer = scope[_ANSWER] = _RedactingResponse(scope, receive, send)
        try:
            with without_namesake_hints():
                await self._app(scope, answer.receive, answer.send)
            await answer.send_buffered_body()
        finally:
            answer.drop_bodies()


def redact_page_values(
    request: Mapping[str, Any], values: Mapping[str, object], status: int = HTTPStatus.OK
) -> dict[str, object]:
    """Redact the names that the user may not see from template values. It can block: use a thread."""
    answer = request.get(_ANSWER)
    if answer is None:
        return dict(values)
    answer.is_filtered_page = True
    texts = answer.make_text_redactor(is_refusal=status in _REFUSALS)
    return {name: redact_value(value, texts) for name, value in values.items()}


def redact_streamed_json(request: Mapping[str, Any], part: dict[str, Any]) -> dict[str, Any]:
    """Redact a part of a JSON document that is streamed. Each part must pass through here. It can block."""
    answer = request.get(_ANSWER)
    if answer is None:
        return part
    answer.is_filtered_page = True
    plain = msgspec.json.decode(msgspec.json.encode(part))
    return dict(redact_value(plain, answer.make_text_redactor(is_refusal=False)))


def show_own_names(request: Mapping[str, Any], jobs: Iterable[JobRow]) -> None:
    """Show the namespaces and queues of the user's jobs, which the index lacks if they come from a cache."""
    if (answer := request.get(_ANSWER)) is not None:
        answer.known_words.update(name for job in jobs for name in (job.namespace, job.queue))


def make_redactor(request: Mapping[str, Any]) -> Callable[[str], str] | None:
    """Return a function that hides others' names in a text; None if the user sees all. It can block."""
    answer = request.get(_ANSWER)
    return None if answer is None else cache(answer.make_text_redactor(is_refusal=False))


def visible_event(request: Mapping[str, Any], stored: StoredEvent) -> StoredEvent | None:
    """Return an event as the user gets it from the log; None if its object is hidden. It can block."""
    answer = request.get(_ANSWER)
    if answer is None:
        return stored
    texts = answer.make_text_redactor(is_refusal=False)
    line = msgspec.json.decode(stored.line)
    if _is_about_hidden_object(line, texts):
        return None
    return stored._replace(line=msgspec.json.encode(redact_value(line, texts)))


def make_visibility_predicate(request: Mapping[str, Any]) -> Callable[[str], bool]:
    """Return a function that checks whether the user may see an object, given as `Kind/namespace/name`.

    That function can block, so call it in a thread and without holding a lock.
    """
    if user_access_of(request).sees_all:
        return always_visible
    return _RequestView(request)


class _RequestView(TenantView):
    """Shows a queue, or a word of a quote, only if the index has it in a namespace that the user sees.

    So an index that lacks a part of the log hides more, and never less.
    """

    def __init__(self, request: Mapping[str, Any]) -> None:
        self._access = user_access_of(request)
        self._index = _names_of(request) or NameIndex()
        self._answer: _RedactingResponse = request[_ANSWER]

    def __call__(self, subject: str) -> bool:
        # To look for a volume, or to be told to change it, a user needs a cluster-wide right.
        return not is_volume(subject) and self._index.may_see(subject, self._access.can_see_namespace)

    def redact_quote(self, text: str, namespace: str) -> str:
        return self._answer.make_quote_redactor(namespace)(text)

    def note_cause(self, sentence: str) -> None:
        self._answer.causes.add(sentence)


def _cluster_name_of(request: Mapping[str, Any]) -> str:
    return str(request.get(CLUSTER_KEY, request["app"].state.clusters.default))


def _names_of(request: Mapping[str, Any]) -> ReadNames | None:
    """Return the index of the request's cluster; None if the server has never opened that cluster."""
    names: Mapping[str, ReadNames] = request["app"].state.clusters.names
    return names.get(_cluster_name_of(request))


class _RedactingResponse:
    """Redacts one response: a stream line by line, any other body when it is complete."""

    def __init__(self, scope: Scope, receive: Receive, send: Send) -> None:
        self.is_filtered_page = False
        self._scope, self._receive, self._send = scope, receive, send
        self._access = user_access_of(scope)
        self._asked = {
            each.namespace for each in self._access.rights_granted_so_far() if isinstance(each, ResourceRight)
        }
        self.causes: set[str] = set()
        """The sentences that were rendered for this user from typed parts."""
        self.known_words = {_cluster_name_of(scope)}
        self._request = bytearray(f"{scope['path']} ".encode() + scope["query_string"] + b" ")
        self._start: Message = {}
        self._is_stream = False
        self._unsent = b""

    def make_text_redactor(self, *, is_refusal: bool) -> TextRedactor:
        """Build a redactor from the names that were read. Call it after reading the response's data."""
        index = _names_of(self._scope)
        sees = partial(self._can_see_namespace, index)
        if not is_refusal:
            if index is not None:
                index.forget_pruned_names()
                for namespace in self._asked:
                    index.read_manifests_of(namespace)
            return TextRedactor(index or NameIndex(), sees, self.known_words, self.causes)
        written = WORD.findall(unquote_plus(self._request.decode("latin-1")))
        return ErrorTextRedactor(sees, set(written))

    def make_quote_redactor(self, namespace: str) -> QuoteRedactor:
        """Build a redactor for the texts that other programs wrote about the objects of a namespace."""
        index = _names_of(self._scope)
        sees = partial(self._can_see_namespace, index)
        known = self.known_words
        if index is not None and namespace and sees(namespace):
            index.read_manifests_of(namespace)
            known = known | {namespace}
        return QuoteRedactor(index or NameIndex(), sees, known)

    def _can_see_namespace(self, index: ReadNames | None, namespace: str) -> bool:
        """Return whether the user may see a namespace. That of an authorized request is always visible.

        Kubernetes is asked for access only to namespaces that occur in the log.
        """
        if namespace in self._asked:
            return True
        if index is None or not index.is_namespace(namespace):
            return list_pods_right(namespace) in self._access.rights_granted_so_far()
        if not self._access.can_see_namespace(namespace):
            return False
        index.read_manifests_of(namespace)
        return True

    async def receive(self) -> Message:
        message = await self._receive()
        self._request += message.get("body", b"")
        return message

    async def send(self, message: Message) -> None:
        if message["type"] == "http.response.start":
            self._start = message
            self._is_stream = "content-length" not in self._headers
            if self._is_stream:
                await run_in_threadpool(self._redact_headers)
                await self._send(self._start)
            return
        self._unsent += message.get("body", b"")
        if self._is_stream:
            in_lines = message.get("more_body") and not self.is_filtered_page
            end = self._unsent.rfind(b"\n") + 1 if in_lines else len(self._unsent)
            whole, self._unsent = self._unsent[:end], self._unsent[end:]
            await self._send({**message, "body": await run_in_threadpool(self._redact_body, whole)})

    async def send_buffered_body(self) -> None:
        if self._is_stream or not self._start:
            return
        try:
            await run_in_threadpool(self._redact_headers)
            body = await run_in_threadpool(self._redact_body, self._unsent)
        except GangerError as error:
            await error_response(error)(self._scope, self._receive, self._send)
            return
        self._headers["content-length"] = str(len(body))
        await self._send(self._start)
        await self._send({"type": "http.response.body", "body": body})

    def drop_bodies(self) -> None:
        """Free the request and the answer. This object and its scope wait for the garbage collector."""
        self._request, self._unsent = bytearray(), b""
        self.causes.clear()

    @property
    def _headers(self) -> MutableHeaders:
        return MutableHeaders(scope=self._start)

    def _redact_headers(self) -> None:
        del self._headers["etag"]  # it is a hash of what was not filtered
        self._start["headers"] = [
            (name, self._redact_header(name, value)) for name, value in self._start["headers"]
        ]

    def _redact_header(self, name: bytes, value: bytes) -> bytes:
        if name == b"location":
            return self.make_text_redactor(is_refusal=False).redact_link(value.decode()).encode()
        return (
            self.make_text_redactor(is_refusal=True)(value.decode()).encode() if name == b"warning" else value
        )

    def _redact_body(self, body: bytes) -> bytes:
        """Redact a response body. Raises Forbidden for a media type that cannot be redacted."""
        if not body:
            return body
        media_type = self._headers.get("content-type", "").partition(";")[0]
        if media_type == "text/html" and self.is_filtered_page:
            return humanize_hidden_names(_HIDDEN_LINK.sub(r"<span>\1</span>", body.decode())).encode()
        if media_type == "text/csv" and self.is_filtered_page:
            return body
        if media_type == "application/json" and self.is_filtered_page and self._is_stream:
            return body
        texts = self.make_text_redactor(is_refusal=self._start["status"] in _REFUSALS)
        if media_type == "text/plain":
            return texts(body.decode()).encode()
        if media_type in _JSON_IN:
            return (
                _JSON_IN[media_type].sub(lambda found: _redact_json(found[0], texts), body.decode()).encode()
            )
        raise Forbidden(f"forbidden: this answer ({media_type}) is only for users who see all namespaces")


def _redact_json(document: str, texts: TextRedactor) -> str:
    return msgspec.json.encode(redact_value(msgspec.json.decode(document), texts)).decode()


# Hides other namespaces in data: in decoded JSON, and in the values of a page.
#
# Every text is filtered, whatever its field is called. A record about a hidden object loses more: it retains
# only its numbers and the fields in `_VISIBLE_FIELDS`. So a new field is hidden until it is added there.


_ABOUT_OTHERS: Final = ("apiVersion", "by", "preemptor")
"""A record with a hidden object in a field is about that object, unless it is one of these fields."""

_WRAPPED: Final = ("event", "metadata", "object")
"""A record is also about the same object as the record in one of these fields."""

_VISIBLE_FIELDS: Final = frozenset(
    {"at", "begin", "created", "due", "end", "since", "started", "time", "until"}
    | {"change", "fate", "kind", "lane", "outcome", "state", "type"}
    | {"amount", "resource"}
    | {"event", "periods", "with", "without"}
)
"""Times, states, amounts, and records which have those."""

_NODE_OR_AMOUNT = re.compile(r"Node/\S+|[\d.]+ (?:\w*B )?(?:cpu|memory|pods|GPUs?|[\w-]+\.[\w.-]+/\S+)")
_PLAIN_REFERENCE = re.compile(r"[\w./-]+")
"""A sentence can begin with a subject, too."""

_NAMELESS_TYPES: Final = (NoneType, msgspec.UnsetType, int, float, Enum, range)

_UNFILTERED_FIELDS: Final = ("apiVersion", "metadata", "spec")
"""The parts of a visible manifest which stay as they are, since clients write them back."""


def redact_value(value: Any, texts: TextRedactor, *, hidden: bool = False) -> Any:
    """Return a copy of `value` with all names that the user may not see redacted.

    Set `hidden` if the value belongs to an object that the user may not see. Raises TypeError for a value
    whose fields cannot be read.
    """
    if isinstance(value, _NAMELESS_TYPES):
        return value
    if isinstance(value, str):
        shown = texts.redact_link(value) if isinstance(value, PageLink) else texts(value)
        return value if shown == value else shown  # Markup stays Markup only if it is unchanged
    if isinstance(value, msgspec.Raw):
        return redact_value(msgspec.json.decode(value), texts, hidden=hidden)
    if isinstance(value, Mapping):
        return {
            redact_value(name, texts): each
            for name, each in _redact_fields(value, texts, hidden=hidden).items()
        }
    if type(value) in (list, tuple):
        return type(value)(redact_value(each, texts, hidden=hidden) for each in value)
    return _redact_instance(value, texts, hidden=hidden)


def _redact_instance(value: Any, texts: TextRedactor, *, hidden: bool) -> Any:
    if isinstance(value, msgspec.Struct):
        return msgspec.structs.replace(
            value, **_redact_fields(msgspec.structs.asdict(value), texts, hidden=hidden)
        )
    if hasattr(value, "_asdict"):
        return value._replace(**_redact_fields(value._asdict(), texts, hidden=hidden))
    if callable(value):
        raise TypeError(f"cannot hide the names that {value!r} returns")
    shown = copy(value)
    vars(shown).update(_redact_fields(vars(value), texts, hidden=hidden))
    return shown


def _redact_fields(fields: Mapping[str, Any], texts: TextRedactor, *, hidden: bool) -> dict[str, Any]:
    if hidden or _is_about_hidden_object(fields, texts):
        return {
            name: redact_value(each, texts, hidden=True)
            if name in _VISIBLE_FIELDS
            else _redact_all_but_amounts(each, texts)
            for name, each in fields.items()
        }
    as_written = _UNFILTERED_FIELDS if "metadata" in fields else ("apiVersion",)
    return {
        name: each if name in as_written else redact_value(each, texts)
        for name, each in {**fields, **_replace_revealing_fields(fields, texts)}.items()
    }


def _replace_revealing_fields(fields: Mapping[str, Any], texts: TextRedactor) -> dict[str, Any]:
    """Return new values for the fields of a visible record in which hiding single words is not enough."""
    replaced: dict[str, Any] = {}
    if "source" in fields and isinstance(fields.get("lacks"), list):
        # ClusterObserved names the namespace which was read, and quotes errors of the API server.
        replaced["lacks"] = _redact_all_but_amounts(fields["lacks"], texts)
    if "source" in fields and isinstance(scope := fields.get("scope"), dict) and "namespaces" in scope:
        replaced["scope"] = {**scope, "namespaces": [HIDDEN]}
    metadata = mapping_at(fields, "metadata")
    if "spec" in fields and "uid" in metadata and "namespace" not in metadata:
        replaced["spec"] = without_chosen_namespaces(fields["spec"])
    if fields.get("field") == "spec.namespaceSelector":
        replaced |= {side: HIDDEN for side in ("before", "after") if fields.get(side)}
    commands = fields.get("commands")
    if isinstance(commands, list | tuple) and redact_value(commands, texts) != commands:
        replaced["commands"] = ()  # a command with a gap cannot be run
    return replaced


def _is_about_hidden_object(fields: Mapping[str, Any], texts: TextRedactor) -> bool:
    if "payload" in fields and not isinstance(fields["payload"], str):  # an event of the log, not a label
        payload = fields["payload"]
        facts = msgspec.json.decode(payload) if isinstance(payload, msgspec.Raw) else payload
        return any(map(texts.is_hidden_object, fields["subjects"])) or _is_about_hidden_object(facts, texts)
    if "error" in fields and fields.get("kind") in (PERSISTENT_VOLUME.name, VOLUME_ATTACHMENT.name):
        return True  # it could not be read, so its claim is not known
    if "error" in fields and str(fields.get("kind")).partition(".")[0] in QUEUE_KINDS:
        return True  # the error can quote its selector
    namespace = fields.get("namespace")
    if fields.get("kind") == NAMESPACE.name:
        namespace = (mapping_at(fields, "metadata") or fields).get("name") or fields.get("key")
    if fields.get("kind") == PERSISTENT_VOLUME.name:
        namespace = claiming_namespace(fields)
    if namespace and isinstance(namespace, str):
        return not texts.sees(namespace)
    named = (each for name, each in fields.items() if isinstance(each, str) and name not in _ABOUT_OTHERS)
    wrapped = (each for name in _WRAPPED if isinstance(each := fields.get(name), Mapping))
    return any(map(texts.is_hidden_object, named)) or any(
        _is_about_hidden_object(each, texts) for each in wrapped
    )


def _redact_all_but_amounts(value: Any, texts: TextRedactor) -> Any:
    """Redact everything in `value` except numbers, resource amounts and visible object references."""
    if isinstance(value, _NAMELESS_TYPES):
        return value
    if isinstance(value, str):
        is_reference = (texts.namespace_of_reference(value) or is_queue(value)) and (
            texts.is_hidden_object(value) or _PLAIN_REFERENCE.fullmatch(value)
        )
        return texts(value) if not value or is_reference or _NODE_OR_AMOUNT.fullmatch(value) else HIDDEN
    if type(value) in (list, tuple):
        return type(value)(_redact_all_but_amounts(each, texts) for each in value if isinstance(each, str))
    if isinstance(value, Mapping | msgspec.Raw):
        return {}
    return redact_value(value, texts, hidden=True)
