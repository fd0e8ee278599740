"""Rights, in the two forms of Kubernetes' RBAC. Source: authorization.k8s.io/v1, SubjectAccessReviewSpec."""

from typing import TypeAlias

import msgspec


class ResourceRight(msgspec.Struct, frozen=True, omit_defaults=True):
    """A verb on objects. An empty `namespace` or `name` means all of them."""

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
    """An HTTP method, in lower case, on a non-resource URL."""

    verb: str
    path: str

    def __str__(self) -> str:
        return f'{self.verb} path "{self.path}"'


Right: TypeAlias = ResourceRight | PathRight


def right_to_see(namespace: str = "") -> Right:
    """The right of users who may learn the names in `namespace`, or in all namespaces."""
    return ResourceRight("list", "pods", namespace)
