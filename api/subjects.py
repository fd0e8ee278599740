"""Reading names of objects in ganger's own routes."""

from collections.abc import Callable

from fastapi import Request

from ganger.api.access import list_pods_right, user_access_of
from ganger.api.errors import bad_value_error
from ganger.api.tenants.answers import make_visibility_predicate
from ganger.api.tenants.name_resolver import TenantNameResolver
from ganger.api.tenants.names import namespace_of
from ganger.api.url_parameters import copy_of_state_as_of
from ganger.domain.errors import BadRequest, NotFound
from ganger.domain.findings.phrase import CROSS_NAMESPACE_KINDS
from ganger.domain.kube.kinds import Kind, kind_named
from ganger.domain.state.state import State
from ganger.history.lookup.recorded_kinds import find_recorded_kind
from ganger.questions.errors import WrongUse
from ganger.questions.named_objects import NameResolver, Purpose, ResolvedName
from ganger.questions.targets import NAME_FORMS, NameQuery
from ganger.worker.cluster import Cluster


def parse_path_kind(text: str, *, namespaced: bool) -> Kind:
    """Return the Kind for a URL path segment, which may be any name that kubectl accepts.

    Raises NotFound, also if the path has a namespace and the kind does not, or the reverse.
    """
    return _require_scope(kind_named(text), namespaced=namespaced)


def parse_history_kind(text: str, *, namespaced: bool) -> Kind:
    """Return the Kind like `parse_path_kind`, but also a kind that is only recorded, such as a quota."""
    return _require_scope(find_recorded_kind(text) or kind_named(text), namespaced=namespaced)


def _require_scope(kind: Kind, *, namespaced: bool) -> Kind:
    if kind.namespaced and not namespaced:
        raise NotFound(f"{kind.plural} are in namespaces: /ganger/v1/namespaces/NAMESPACE/{kind.plural}/NAME")
    if namespaced and not kind.namespaced:
        raise NotFound(f"{kind.plural} are in no namespace: /ganger/v1/{kind.plural}/NAME")
    return kind


def parse_subject(request: Request, text: str, field: str = "entity") -> str:
    """Expand a query parameter such as `pg/trainer` to `PodGroup/default/trainer`.

    Raises BadRequest, or Forbidden if the user may not see the namespace. The access check can block the
    thread.
    """
    word, _, key = text.partition("/")
    kind = kind_named(word)
    parts = key.split("/")
    if kind.namespaced and len(parts) == 1:
        parts = ["default", *parts]
    if len(parts) != 1 + kind.namespaced or not all(parts):
        form = "KIND/NAMESPACE/NAME" if kind.namespaced else "KIND/NAME"
        raise BadRequest(f'{field}: Invalid value: "{text}": must be of the form {form}')
    subject = f"{kind.name}/{'/'.join(parts)}"
    access, namespace = user_access_of(request), namespace_of(subject)
    if namespace is not None and not access.sees_all:
        access.require_rights(list_pods_right(namespace))
    if kind.name in CROSS_NAMESPACE_KINDS:
        access.require_rights(list_pods_right())
    return subject


def resolve_parameter(
    request: Request,
    cluster: Cluster,
    text: str,
    purpose: Purpose,
    *,
    namespace: str | None = None,
    preferred: str = "default",
    at: str | None = None,
) -> ResolvedName:
    """Resolve the parameter `object` within the user's rights, in `namespace`, or else first in `preferred`.

    It can block. Raises BadRequest, Forbidden or NotFound.
    """
    resolver = make_name_resolver(request, cluster, purpose, lambda: copy_of_state_as_of(cluster, at)[0])
    try:
        return resolver.resolve(NameQuery((text,), namespace or preferred, only=bool(namespace)))
    except WrongUse as error:
        raise bad_value_error("object", text, f"must be {NAME_FORMS}") from error


def make_name_resolver(
    request: Request, cluster: Cluster, purpose: Purpose, load_state: Callable[[], State]
) -> NameResolver:
    """Return a resolver that finds only what the request's user may see."""
    access = user_access_of(request)
    if access.sees_all:
        return NameResolver(cluster, purpose, load_state)
    return TenantNameResolver(cluster, purpose, load_state, access, make_visibility_predicate(request))
