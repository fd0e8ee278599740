"""Asks Kubernetes whose a token is (TokenReview), and what that user may do (SubjectAccessReview).

Answers are cached for some seconds. Without an answer, a request is refused: an older one is never used.
Source: the delegated authentication and authorization of k8s.io/apiserver.
"""

import logging
from collections.abc import Callable, Hashable
from dataclasses import dataclass
from functools import partial
from hashlib import sha256
from http import HTTPStatus
from queue import Empty, LifoQueue
from typing import Any, Final

import msgspec

from ganger.api.access import Account, PathRight, Right, Unauthorized, list_pods_right
from ganger.api.errors import ServiceUnavailable
from ganger.sources.api_server.client import ApiClient
from ganger.sources.api_server.errors import ClusterError, RequestRefused
from ganger.sources.api_server.kubeconfig import ClusterAccess
from ganger.sources.api_server.link import ServerLink
from ganger.store.bounded_store import BoundedStore
from ganger.worker.clocks import steady_us

CACHE_TTL_US: Final = 10_000_000
MAX_CACHED_TOKENS: Final = 4096
MAX_CACHED_RIGHTS: Final = 32_768
CONNECTIONS: Final = 8
TIMEOUT_S: Final = 5
"""Seconds to wait for a free connection, and then for the answer."""

TOKEN_REVIEWS: Final = "/apis/authentication.k8s.io/v1/tokenreviews"
ACCESS_REVIEWS: Final = "/apis/authorization.k8s.io/v1/subjectaccessreviews"

log = logging.getLogger("ganger.auth")


class TtlCache[Value]:
    """A thread-safe cache of bounded size, whose values expire after a fixed time."""

    def __init__(self, most: int, keep_us: int, now_us: Callable[[], int]) -> None:
        self._keep_us = keep_us
        self._now_us = now_us
        self._kept: BoundedStore[tuple[int, Value]] = BoundedStore(most)

    def get_or_compute(self, question: Hashable, ask: Callable[[], Value]) -> Value:
        """Return the cached value for a key, or compute and cache it. Exceptions are not cached."""
        now = self._now_us()
        known = self._kept.get(question)
        if known is not None and now < known[0]:
            return known[1]
        value = ask()
        self._kept.put(question, (now + self._keep_us, value))
        return value


class _UserInfo(msgspec.Struct, frozen=True):
    username: str = ""
    uid: str = ""
    groups: tuple[str, ...] = ()
    extra: dict[str, list[str]] = {}


class _ReviewStatus(msgspec.Struct, frozen=True):
    authenticated: bool = False
    user: _UserInfo = _UserInfo()
    audiences: tuple[str, ...] = ()
    allowed: bool = False


class _ReviewBody(msgspec.Struct, frozen=True):
    status: _ReviewStatus


@dataclass(frozen=True)
class _ReviewedAccount:
    user: str
    cluster: str
    ask: Callable[[Right], bool]

    def has_right(self, right: Right) -> bool:
        return self.ask(right)

    def can_access_cluster(self, cluster: str) -> bool:
        return cluster == self.cluster


class KubernetesAuthority:
    """Authenticates and authorizes users by TokenReviews and SubjectAccessReviews.

    The rights apply only in `cluster`: a namespace of the same name in another cluster of the store may have
    other owners. A token must be for one of `audiences`; without any, for the API server itself.
    """

    def __init__(
        self,
        access: ClusterAccess,
        cluster: str,
        now_us: Callable[[], int] = steady_us,
        *,
        audiences: tuple[str, ...] = (),
    ) -> None:
        self.audiences = audiences
        self._cluster = cluster
        self._tokens = TtlCache[_ReviewStatus](MAX_CACHED_TOKENS, CACHE_TTL_US, now_us)
        self._rights = TtlCache[_ReviewStatus](MAX_CACHED_RIGHTS, CACHE_TTL_US, now_us)
        link = ServerLink(access, warn=log.warning)
        self._clients = [ApiClient(link, patience_s=TIMEOUT_S) for _ in range(CONNECTIONS)]
        self._free: LifoQueue[ApiClient] = LifoQueue()
        for client in self._clients:
            self._free.put(client)

    def check_reviews_allowed(self) -> None:
        """Raise ClusterError unless ganger may create TokenReviews and SubjectAccessReviews."""
        try:
            self._post_review(TOKEN_REVIEWS, _token_review_body("none", self.audiences))
            self._post_review(
                ACCESS_REVIEWS, _access_review_body(_UserInfo("system:anonymous"), list_pods_right())
            )
        except RequestRefused as error:
            if error.code != HTTPStatus.FORBIDDEN:
                raise
            raise ClusterError(f"{error}: bind this user to the ClusterRole system:auth-delegator") from error

    def close(self) -> None:
        for client in self._clients:
            client.close()

    def authenticate(self, token: str) -> Account:
        status = self._cached_review_status(
            self._tokens, TOKEN_REVIEWS, _token_review_body(token, self.audiences)
        )
        # An authenticator that knows no audiences accepts the API server's tokens.
        if self.audiences and set(self.audiences).isdisjoint(status.audiences):
            raise Unauthorized(f'the token has expired, or is not for the audience "{self.audiences[0]}"')
        if not status.authenticated or not status.user.username:
            raise Unauthorized
        return _ReviewedAccount(status.user.username, self._cluster, partial(self._is_allowed, status.user))

    def _is_allowed(self, user: _UserInfo, right: Right) -> bool:
        return self._cached_review_status(
            self._rights, ACCESS_REVIEWS, _access_review_body(user, right)
        ).allowed

    def _cached_review_status(
        self, recent: TtlCache[_ReviewStatus], path: str, review: bytes
    ) -> _ReviewStatus:
        try:  # a digest as the key has a fixed size, and contains no token
            return recent.get_or_compute(sha256(review).digest(), partial(self._post_review, path, review))
        except ClusterError as error:
            log.warning("%s", error)
            raise ServiceUnavailable("permissions cannot be checked now; see the server's log") from error

    def _post_review(self, path: str, review: bytes) -> _ReviewStatus:
        try:
            client = self._free.get(timeout=TIMEOUT_S)
        except Empty:
            raise ClusterError(f"all {CONNECTIONS} connections to the API server are busy") from None
        try:
            return client.post_auth_review(path, review, _ReviewBody).status
        finally:
            self._free.put(client)


def _token_review_body(token: str, audiences: tuple[str, ...]) -> bytes:
    spec = {"token": token, "audiences": audiences} if audiences else {"token": token}
    return _encode_review("authentication.k8s.io/v1", "TokenReview", spec)


def _access_review_body(user: _UserInfo, right: Right) -> bytes:
    field = "nonResourceAttributes" if isinstance(right, PathRight) else "resourceAttributes"
    spec = {"user": user.username, "uid": user.uid, "groups": user.groups, "extra": user.extra, field: right}
    return _encode_review("authorization.k8s.io/v1", "SubjectAccessReview", spec)


def _encode_review(api_version: str, kind: str, spec: dict[str, Any]) -> bytes:
    return msgspec.json.encode({"apiVersion": api_version, "kind": kind, "spec": spec})
