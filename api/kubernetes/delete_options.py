"""The options of a DELETE, which a client can give in the body or in the URL.

Source of the rules: k8s.io/apimachinery, ValidateDeleteOptions.
"""

from collections.abc import Mapping
from typing import Any, Final

import msgspec
from pydantic import BaseModel, Field

from ganger.api.errors import bad_value_error
from ganger.api.kubernetes.listing import OWNER_UIDS, Lister, Selection
from ganger.api.served_cluster import ServedCluster
from ganger.api.url_parameters import DRY_RUN_HELP, MAX_INT64
from ganger.domain.errors import BadRequest, Conflict
from ganger.domain.kube.kinds import KINDS, Kind
from ganger.interpreting.admission import faults
from ganger.interpreting.admission.label_selectors import SelectorRequirement

_POLICIES: Final = ("Foreground", "Background", "Orphan")
_ONLY_IF_CORRUPT: Final = "ignoreStoreReadErrorWithClusterBreakingPotential"
_OPTIONS: Final = Kind(
    name="DeleteOptions", group="meta.k8s.io", versions=("v1",), plural="deleteoptions", short=()
)


class DeleteQuery(BaseModel):
    """The parameters of a DELETE."""

    dry_run: list[str] | None = Field(None, alias="dryRun", description=DRY_RUN_HELP)
    grace_period_seconds: int | None = Field(
        None, alias="gracePeriodSeconds", description="0: at once; default: that of the object"
    )
    propagation_policy: str | None = Field(
        None,
        alias="propagationPolicy",
        description="`Background`; `Orphan` and `Foreground` only for an object without dependents",
    )
    orphan_dependents: bool | None = Field(None, alias="orphanDependents", description="as `Orphan`")
    uid: str | None = Field(None, description="a precondition: the object's uid")
    only_if_corrupt: bool | None = Field(
        None, alias=_ONLY_IF_CORRUPT, description="refused, since it deletes only a corrupt object"
    )


class DeleteOneQuery(DeleteQuery):
    """The parameters of a DELETE of one object."""

    resource_version: str | None = Field(
        None, alias="resourceVersion", description="a precondition: the object's resourceVersion"
    )


class Preconditions(msgspec.Struct, frozen=True, rename="camel"):
    """Values that the object must have; otherwise it is not deleted."""

    uid: str | None = None
    resource_version: str | None = None


class DeleteOptions(msgspec.Struct, frozen=True, rename="camel"):
    """Kubernetes' DeleteOptions. If `grace_period_seconds` is None, the object's grace period applies."""

    grace_period_seconds: int | None = None
    preconditions: Preconditions = Preconditions()
    dry_run: list[str] = []
    propagation_policy: str | None = None
    orphan_dependents: bool | None = None
    only_if_corrupt: bool | None = msgspec.field(default=None, name=_ONLY_IF_CORRUPT)

    @property
    def policy(self) -> str:
        return "Orphan" if self.orphan_dependents else self.propagation_policy or "Background"

    @property
    def concerns_dependents(self) -> bool:
        """Whether the deletion must wait for a garbage collector to release or delete the dependents."""
        return self.policy != "Background"


def parse_delete_options(body: Mapping[str, Any] | None, query: DeleteQuery) -> DeleteOptions:
    """Combine the options in the body with those in the URL. Raises BadRequest, Conflict and Invalid."""
    given = _options_from_body(body or {})
    if query.only_if_corrupt or given.only_if_corrupt:
        raise Conflict(f"{_ONLY_IF_CORRUPT} deletes only a corrupt object, and this server has none")
    version = query.resource_version if isinstance(query, DeleteOneQuery) else None
    options = DeleteOptions(
        grace_period_seconds=_either(
            "gracePeriodSeconds", query.grace_period_seconds, given.grace_period_seconds
        ),
        preconditions=Preconditions(
            _either("uid", query.uid, given.preconditions.uid),
            _either("resourceVersion", version, given.preconditions.resource_version),
        ),
        dry_run=[*given.dry_run, *(query.dry_run or ())],
        propagation_policy=_either("propagationPolicy", query.propagation_policy, given.propagation_policy),
        orphan_dependents=_either("orphanDependents", query.orphan_dependents, given.orphan_dependents),
    )
    _validate(options)
    return options


def refuse_if_dependents(served: ServedCluster, namespace: str | None, uids: set[str], policy: str) -> None:
    """Raise BadRequest if an object has an owner in `uids`. `namespace` is the owners'. It can be slow."""
    is_owned = SelectorRequirement(OWNER_UIDS, lambda found: not uids.isdisjoint((found or "").split()), None)
    for kind in KINDS:
        if namespace is not None and not kind.namespaced:
            continue
        lister = Lister(served.cluster, Selection(kind, namespace, fields=(is_owned,)), served.lists)
        if lister.page(lister.copy_candidates(None, None), limit=1).items:
            raise bad_value_error(
                "propagationPolicy",
                policy,
                f"there are dependent {kind.plural}, and this server has no garbage collector:"
                " first delete them, or remove their ownerReferences",
            )


def _options_from_body(body: Mapping[str, Any]) -> DeleteOptions:
    if body.get("kind", "DeleteOptions") != "DeleteOptions":
        raise bad_value_error("kind", body["kind"], "must be DeleteOptions")
    try:
        return msgspec.convert(
            {key: value for key, value in body.items() if value is not None}, DeleteOptions
        )
    except msgspec.ValidationError as error:
        raise BadRequest(f"DeleteOptions: {error}") from error


def _either[T](name: str, in_url: T | None, in_body: T | None) -> T | None:
    if in_url is not None and in_body is not None and in_url != in_body:
        raise bad_value_error(name, in_url, "the body has another value")
    return in_body if in_url is None else in_url


def _validate(options: DeleteOptions) -> None:
    grace, policy = options.grace_period_seconds, options.propagation_policy
    if grace is not None and grace < 0:
        raise bad_value_error("gracePeriodSeconds", grace, "must be greater than or equal to 0")
    if grace is not None and grace > MAX_INT64:
        raise bad_value_error("gracePeriodSeconds", grace, f"must be less than or equal to {MAX_INT64}")
    errors = []
    if policy is not None and options.orphan_dependents is not None:
        both = "orphanDependents and deletionPropagation cannot be both set"
        errors.append(faults.invalid("propagationPolicy", policy, both))
    if policy is not None and policy not in _POLICIES:
        errors.append(faults.not_supported("propagationPolicy", policy, _POLICIES))
    if errors:
        raise faults.invalid_object_error(_OPTIONS, "", errors)
