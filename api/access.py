"""The rights of the user of one request.

A right has one of the two forms of RBAC. Source: authorization.k8s.io/v1, SubjectAccessReviewSpec.
"""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from typing import Any, Final, Protocol, cast

import msgspec

from ganger.domain.errors import Forbidden, Refused
from ganger.worker.clocks import steady_us

ACCESS_KEY: Final = "ganger.access"
"""The key in a request's scope for its UserAccess."""

CLUSTER_KEY: Final = "ganger.cluster"
"""The key in a request's scope for the name of the cluster, if the path has one."""


class ResourceRight(msgspec.Struct, frozen=True, omit_defaults=True):
    """An RBAC permission for a verb on a resource. An empty `namespace` or `name` means all."""

    verb: str
    resource: str
    namespace: str = ""
    group: str = ""
    subresource: str = ""
    name: str = ""

    def __str__(self) -> str:
        resource = f"{self.resource}/{self.subresource}" if self.subresource else self.resource
        where = f'in the namespace "{self.namespace}"' if self.namespace else "at the cluster scope"
        return f'{self.verb} resource "{resource}" in API group "{self.group}" {where}'


class PathRight(msgspec.Struct, frozen=True):
    """An RBAC permission for an HTTP method, in lower case, on a non-resource URL."""

    verb: str
    path: str

    def __str__(self) -> str:
        return f'{self.verb} path "{self.path}"'


Right = ResourceRight | PathRight


def job_rights(namespace: str, subresources: Iterable[str]) -> list[Right]:
    """Return the rights to a job's subresources: those to all Pods, since the response is about its Pods."""
    return [ResourceRight("get", "pods", namespace, subresource=each) for each in subresources]


def list_pods_right(namespace: str = "") -> Right:
    """Return the RBAC right to list Pods in a namespace (empty: all), which makes its names visible."""
    return ResourceRight("list", "pods", namespace)


class Unauthorized(Refused):
    """The request has no valid token."""

    reason = "Unauthorized"

    def __init__(self, message: str = "the token has expired, or is not valid for this server") -> None:
        super().__init__(message)


class Account(Protocol):
    """An authenticated user, whose rights can be checked."""

    @property
    def user(self) -> str: ...

    def has_right(self, right: Right) -> bool:
        """Return whether the user has an RBAC right. Raises ServiceUnavailable if the check fails."""

    def can_access_cluster(self, cluster: str) -> bool:
        """Return whether the user's rights apply in this cluster of the store."""


class Authority(Protocol):
    """Authenticates tokens, and provides their owners' rights."""

    def authenticate(self, token: str) -> Account:
        """Return the token's user. Raises Unauthorized, or ServiceUnavailable if it cannot be checked."""


@dataclass(frozen=True)
class AccessPolicy:
    """The access settings of a server. Without an `authority`, it asks for no token."""

    authority: Authority | None = None
    read_only: bool = False
    now_us: Callable[[], int] = steady_us

    def check_writable(self) -> None:
        """Raise Forbidden if the server must not write."""
        if self.read_only:
            raise Forbidden(
                "forbidden: this server accepts no changes, because it runs with --read-only or -f"
            )


class UserAccess:
    """Checks one user's rights, and caches the results for one request. No account means all rights.

    The first check of a right may block on the API server, so call it in a worker thread and without a lock.
    `user`, `sees_all` and `can_access_cluster` never block.
    """

    def __init__(self, account: Account | None) -> None:
        self._account = account
        self._answers: dict[Right, bool] = {}
        self.user = None if account is None else account.user
        self.sees_all = self.has_right(list_pods_right())

    def has_right(self, right: Right) -> bool:
        """Return whether the user has an RBAC right. Raises ServiceUnavailable if the check fails."""
        if self._account is None:
            return True
        if right not in self._answers:
            self._answers[right] = self._account.has_right(right)
        return self._answers[right]

    def can_see_namespace(self, namespace: str) -> bool:
        """Return whether responses to this user may mention the namespace and its objects."""
        return self.sees_all or self.has_right(list_pods_right(namespace))

    def can_access_cluster(self, cluster: str) -> bool:
        """Whether the user may use this cluster of the store, and learn its name."""
        return self._account is None or self._account.can_access_cluster(cluster)

    def require_rights(self, *rights: Right) -> None:
        """Raise Forbidden, in Kubernetes' words, for the first of `rights` that is missing."""
        for right in rights:
            if not self.has_right(right):
                raise Forbidden(f'forbidden: User "{self.user}" cannot {right}')

    def require_cluster_access(self, cluster: str) -> None:
        """Raise Forbidden unless the user may use `cluster`. The text does not reveal whether it exists."""
        if not self.can_access_cluster(cluster):
            raise Forbidden(f'forbidden: User "{self.user}" has no rights in the cluster "{cluster}"')

    def right_checks_so_far(self) -> dict[Right, bool]:
        """Each right that was asked about so far, and whether the user has it."""
        return self._answers.copy()

    @property
    def sharing_group(self) -> str | None:
        """Users who see all namespaces can share results. A tenant shares only with its own requests."""
        return None if self.sees_all else self.user

    def may_share_result_of(self, other: UserAccess) -> bool:
        """Compare each right on which a result for `other` has depended so far. It can block.

        Two tokens of one user can have different rights, and rights can change.
        """
        if self.sharing_group != other.sharing_group:
            return False
        if self.sees_all:
            return True
        return all(self.has_right(right) == has for right, has in other.right_checks_so_far().items())

    def rights_granted_so_far(self) -> list[Right]:
        return [right for right, has in self.right_checks_so_far().items() if has]


UNRESTRICTED: Final = UserAccess(None)


def user_access_of(request: Mapping[str, Any]) -> UserAccess:
    """Return the UserAccess that the auth guard stored in a request. It is not set on public routes."""
    return cast(UserAccess, request[ACCESS_KEY])


def access_policy_of(request: Mapping[str, Any]) -> AccessPolicy:
    return cast(AccessPolicy, request["app"].state.policy)
