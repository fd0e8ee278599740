"""Reading names of objects in ganger's own routes."""

from collections.abc import Callable, Sequence
from urllib.parse import quote

from fastapi import Request, Response

from ganger.api.access import job_rights, list_pods_right, user_access_of
from ganger.api.errors import WrongPath, bad_value_error
from ganger.api.tenants.answers import make_visibility_predicate
from ganger.api.tenants.name_resolver import TenantNameResolver
from ganger.api.tenants.names import namespace_of
from ganger.api.url_parameters import copy_of_state_as_of
from ganger.domain.errors import BadRequest, NotFound
from ganger.domain.kube.kinds import POD_GROUP, Kind, find_kind, kind_named
from ganger.domain.kube.phrase import CROSS_NAMESPACE_KINDS, Ref
from ganger.domain.state.state import State
from ganger.history.lookup.made_by import is_workload_kind
from ganger.history.lookup.named_jobs import JobFinder, NameMatch
from ganger.history.lookup.recorded_kinds import find_recorded_kind
from ganger.history.times.moments import Moment
from ganger.questions.errors import WrongUse
from ganger.questions.named_objects import NameResolver, Purpose, ResolvedName
from ganger.questions.targets import NAME_FORMS, NameQuery
from ganger.worker.cluster_view import ClusterView


def parse_path_kind(text: str, *, namespaced: bool) -> Kind:
    """Return the Kind for a URL path segment, which may be any name that kubectl accepts.

    Raises WrongPath, also if the path has a namespace and the kind does not, or the reverse.
    """
    return _require_scope(_kind_in_path(text, namespaced), namespaced=namespaced)


def parse_history_kind(text: str, *, namespaced: bool) -> Kind:
    """Return the Kind like `parse_path_kind`, but also a kind that is only recorded, such as a quota."""
    return _require_scope(find_recorded_kind(text) or _kind_in_path(text, namespaced), namespaced=namespaced)


def find_job_in_path(cluster: ClusterView, state: State, named: Ref) -> NameMatch:
    """Return the job of a path, or what is left of it. Raises NotFound, and WrongPath for an unknown kind."""
    try:
        return JobFinder(cluster, state, named.namespace, only=True).find_in_namespace(named.kind, named.name)
    except NotFound as error:
        is_kind_unknown = error.kind == named.kind and not error.name
        if is_kind_unknown:
            raise WrongPath(error.message, kind=error.kind) from error
        raise


def _kind_in_path(text: str, has_namespace: bool) -> Kind:
    is_job = find_kind(text) is None and is_workload_kind(text)
    if is_job and not has_namespace:
        raise WrongPath("jobs are in namespaces")
    try:
        return kind_named(text)
    except NotFound as error:
        raise WrongPath(error.message, kind=error.kind) from error


def _require_scope(kind: Kind, *, namespaced: bool) -> Kind:
    if kind.namespaced and not namespaced:
        raise WrongPath(f"{kind.plural} are in namespaces")
    if namespaced and not kind.namespaced:
        raise WrongPath(f"{kind.plural} are not namespaced")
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
    cluster: ClusterView,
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


def find_job_for_path(
    request: Request,
    cluster: ClusterView,
    named: Ref,
    purpose: Purpose,
    at: Moment | None,
    subresources: Sequence[str],
) -> ResolvedName | None:
    """Return the job that stands for the object in a path, if that is a gang without Pods. It can block.

    The result is None for a user who may not get these `subresources` of a job.
    """
    if named.kind != POD_GROUP.name:
        return None

    def load_state() -> State:
        return copy_of_state_as_of(cluster, None)[0] if at is None else cluster.state_at(at.position)

    resolver = make_name_resolver(request, cluster, purpose, load_state)
    job = resolver.find_job_for_gang(named.namespace, named.name, None if at is None else at.position)
    rights = job_rights(named.namespace, subresources)
    return job if job is not None and all(map(user_access_of(request).has_right, rights)) else None


def with_location_of_job(request: Request, response: Response, job: Ref) -> Response:
    """Name the same route of `job` in Content-Location (RFC 9110 §8.7), relative to the gang's route."""
    route = request.url.path.rpartition("/")[2]
    path = quote(f"../../{job.kind.lower()}/{job.name}/{route}")
    response.headers["Content-Location"] = f"{path}?{request.query_params}".removesuffix("?")
    return response


def make_name_resolver(
    request: Request, cluster: ClusterView, purpose: Purpose, load_state: Callable[[], State]
) -> NameResolver:
    """Return a resolver that finds only what the request's user may see."""
    access = user_access_of(request)
    if access.sees_all:
        return NameResolver(cluster, purpose, load_state)
    return TenantNameResolver(cluster, purpose, load_state, access, make_visibility_predicate(request))
