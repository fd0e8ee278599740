"""The kinds that decide whether a Pod may be created, and what is added to it."""

import hashlib
from typing import Final

import msgspec

from ganger.domain.kube.kinds import Kind
from ganger.domain.kube.traits import Traits
from ganger.domain.kube.wording import plural
from ganger.interpreting.workloads.trimming.declaration import FieldContent, Fields, ReadKind, fields

RESOURCE_QUOTA: Final = ReadKind(
    Kind(
        name="ResourceQuota",
        versions=("v1",),
        plural="resourcequotas",
        short=("quota",),
        traits=Traits(only_restricts=True, shares_out=True, immutable=("spec.scopes",), tested=("spec",)),
    ),
    fields(
        spec=fields(
            "scopes",
            hard=FieldContent.AMOUNTS,
            scopeSelector=fields(matchExpressions=fields("scopeName operator", "values")),
        ),
        status=fields(used=FieldContent.AMOUNTS),
    ),
)

_BOUNDS: Final = dict.fromkeys(
    ("min", "max", "default", "defaultRequest", "maxLimitRequestRatio"), FieldContent.AMOUNTS
)

LIMIT_RANGE: Final = ReadKind(
    Kind(
        name="LimitRange",
        versions=("v1",),
        plural="limitranges",
        short=("limits",),
        traits=Traits(tested=("spec",)),
    ),
    fields(spec=fields(limits={"type": FieldContent.PLAIN, **_BOUNDS})),
)

SERVICE_ACCOUNT: Final = ReadKind(
    Kind(
        name="ServiceAccount",
        versions=("v1",),
        plural="serviceaccounts",
        short=("sa",),
        traits=Traits(tested=("metadata.name",)),
    ),
    fields(),
)

RUNTIME_CLASS: Final = ReadKind(
    Kind(
        name="RuntimeClass",
        group="node.k8s.io",
        versions=("v1",),
        plural="runtimeclasses",
        namespaced=False,
        traits=Traits(tested=("overhead", "scheduling")),
    ),
    fields(
        overhead=fields(podFixed=FieldContent.AMOUNTS),
        scheduling=fields(
            nodeSelector=FieldContent.LABELS, tolerations=fields("operator effect", "key value")
        ),
    ),
)


def _admission_kind(name: str, versions: tuple[str, ...], edit_sign: tuple[str, ...]) -> Kind:
    return Kind(
        name=name,
        group="admissionregistration.k8s.io",
        versions=versions,
        plural=plural(name.lower()),
        namespaced=False,
        traits=Traits(is_evaluated=False, edit_sign=edit_sign),
    )


def _declare_webhook_kind(name: str) -> ReadKind:
    """Declare a webhook configuration kind. No URL and no CA bundle is stored."""
    connection = fields(service=fields("", "namespace name"))
    webhooks = fields("failurePolicy", "name", clientConfig=connection, rules=fields("resources"))
    kept = fields(names="digest", webhooks=webhooks)
    return ReadKind(_admission_kind(name, ("v1",), ("digest",)), kept, derive=_digest_of_webhooks)


def _digest_of_webhooks(_name: str, text: bytes | msgspec.Raw) -> dict[str, str]:
    """Return a digest without the connections. The generation would also rise with a renewed certificate."""
    webhooks = msgspec.json.decode(text).get("webhooks")
    if not isinstance(webhooks, list):
        webhooks = []
    settings = [{**each, "clientConfig": None} for each in webhooks if isinstance(each, dict)]
    encoded = msgspec.json.encode(settings, order="sorted")
    return {"digest": hashlib.blake2b(encoded, digest_size=8).hexdigest()}


WEBHOOK_CONFIGURATIONS: Final = (
    _declare_webhook_kind("MutatingWebhookConfiguration"),
    _declare_webhook_kind("ValidatingWebhookConfiguration"),
)


def _declare_policy_kind(name: str, kept: Fields) -> ReadKind:
    return ReadKind(_admission_kind(name, ("v1", "v1beta1"), ("metadata", "generation")), kept)


_OF_BINDING: Final = fields(spec=fields(names="policyName"))

ADMISSION_POLICY: Final = _declare_policy_kind("ValidatingAdmissionPolicy", fields())
ADMISSION_POLICY_BINDING: Final = _declare_policy_kind("ValidatingAdmissionPolicyBinding", _OF_BINDING)
ADMISSION_POLICIES: Final = (
    _declare_policy_kind("MutatingAdmissionPolicy", fields()),
    _declare_policy_kind("MutatingAdmissionPolicyBinding", _OF_BINDING),
    ADMISSION_POLICY,
    ADMISSION_POLICY_BINDING,
)
"""Their rules are not evaluated, so only a record has them. Not every cluster serves them."""

POLICY_KINDS: Final = (
    RESOURCE_QUOTA,
    LIMIT_RANGE,
    SERVICE_ACCOUNT,
    RUNTIME_CLASS,
    *WEBHOOK_CONFIGURATIONS,
    *ADMISSION_POLICIES,
)
