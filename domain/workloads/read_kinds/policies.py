"""The kinds that decide whether a Pod may be created, and what is added to it."""

from typing import Final

from ganger.domain.kube.kinds import Kind
from ganger.domain.kube.traits import Traits
from ganger.domain.workloads.trimming.declaration import FieldContent, ReadKind, fields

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


def _declare_webhook_kind(name: str) -> ReadKind:
    """Declare a webhook configuration kind. Only names are stored: no URL and no CA bundle."""
    group, plural = "admissionregistration.k8s.io", f"{name.lower()}s"
    return ReadKind(
        Kind(
            name=name,
            group=group,
            versions=("v1",),
            plural=plural,
            namespaced=False,
            traits=Traits(is_evaluated=False),
        ),
        fields(
            webhooks=fields(
                "failurePolicy", "name", clientConfig=fields(service=fields("", "namespace name"))
            )
        ),
    )


WEBHOOK_CONFIGURATIONS: Final = (
    _declare_webhook_kind("MutatingWebhookConfiguration"),
    _declare_webhook_kind("ValidatingWebhookConfiguration"),
)

POLICY_KINDS: Final = (RESOURCE_QUOTA, LIMIT_RANGE, SERVICE_ACCOUNT, RUNTIME_CLASS, *WEBHOOK_CONFIGURATIONS)
