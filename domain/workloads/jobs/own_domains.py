"""The labels and affinities by which an operator gives each unit of a job a domain of its own.

Sources: pod_webhook.go of JobSet 0.12 and of LeaderWorkerSet 0.10. They give the first Pod of a unit these
terms, and the others a nodeSelector for its domain, which has the same effect.
"""

from collections.abc import Iterator, Mapping
from itertools import chain, count, repeat
from typing import Any, Final

from ganger.domain.workloads.jobs.reader import OwnDomains

_REQUIRED: Final = "requiredDuringSchedulingIgnoredDuringExecution"


def in_domains(
    domains: OwnDomains | None, labels: Mapping[str, str], spec: Mapping[str, Any]
) -> Iterator[tuple[Mapping[str, str], Mapping[str, Any]]]:
    """The labels and the spec of each missing Pod of a role, without end."""
    if domains is None:
        yield from repeat((labels, spec))
        return
    new = ((f"{domains.family[:40]}-new-{index}", max(domains.size, 1)) for index in count())
    alike = {domains.priority_label: str(spec.get("priority") or 0)} if domains.priority_label else {}
    for key, number in chain(domains.begun, new):
        own = _among(domains.label, key)
        others = [{"key": domains.label, "operator": "Exists"}, {**own, "operator": "NotIn"}]
        others += (_among(*each) for each in alike.items())
        affinity = dict(spec.get("affinity") or {})
        for field, expressions in (("podAffinity", [own]), ("podAntiAffinity", others)):
            term = {"labelSelector": {"matchExpressions": expressions}, "topologyKey": domains.topology}
            rules = affinity.get(field) or {}
            everywhere: dict[str, Any] = {"namespaceSelector": {}} if alike else {}
            affinity[field] = {**rules, _REQUIRED: [*(rules.get(_REQUIRED) or ()), term | everywhere]}
        yield from repeat(({**labels, **alike, domains.label: key}, {**spec, "affinity": affinity}), number)


def _among(label: str, value: str) -> dict[str, Any]:
    return {"key": label, "operator": "In", "values": [value]}
