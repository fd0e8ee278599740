"""Reading names of objects in ganger's own routes."""

from fastapi import Request

from ganger.api.access import list_pods_right, user_access_of
from ganger.api.tenants.names import namespace_of
from ganger.domain.errors import BadRequest, NotFound
from ganger.domain.findings.phrase import CROSS_NAMESPACE_KINDS
from ganger.domain.kube.kinds import Kind, kind_named
from ganger.history.lookup.recorded_kinds import find_recorded_kind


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
