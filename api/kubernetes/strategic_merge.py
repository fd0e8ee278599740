"""Strategic merge patches: merge patches that merge some lists item by item, by their merge keys.

All other lists are replaced as a whole, such as tolerations, taints and templates of groups. Sources:
k8s.io/apimachinery, util/strategicpatch; the struct tags patchStrategy and patchMergeKey of k8s.io/api 1.37.
"""

from collections import Counter, deque
from collections.abc import Hashable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Final

from ganger.domain.errors import BadRequest
from ganger.domain.kube.kinds import (
    COMPOSITE_POD_GROUP,
    CSI_NODE,
    DEVICE_TAINT_RULE,
    NAMESPACE,
    NODE,
    PERSISTENT_VOLUME_CLAIM,
    POD,
    POD_DISRUPTION_BUDGET,
    POD_GROUP,
    RESOURCE_CLAIM,
    Kind,
)

_DIRECTIVE: Final = "$patch"
_RETAIN_KEYS: Final = "$retainKeys"
_ORDER: Final = "$setElementOrder/"
_DELETE: Final = "$deleteFromPrimitiveList/"
_BAD_RETAIN_KEYS: Final = "invalid patch format of retainKeys"

MAX_SAME_KEY: Final = 20
"""Most items with one merge key in a list of a patch. Each of them copies the merged item."""


@dataclass(frozen=True)
class MergeRule:
    """The strategic merge rule of one field, with the rules of its nested fields in `within`.

    `key` is the merge key of a list of objects. `is_set` marks a list of scalars to which a patch adds.
    `replaced` marks an object that a patch replaces as a whole.
    """

    key: str | None = None
    is_set: bool = False
    replaced: bool = False
    within: Rules = field(default_factory=dict)


Rules = Mapping[str, MergeRule]
"""Rules by the names of fields; other fields have no rule."""

_SET: Final = MergeRule(is_set=True)
_METADATA: Final = MergeRule(within={"finalizers": _SET, "ownerReferences": MergeRule("uid")})
_CONDITIONS: Final = MergeRule("type")
_CONTAINERS: Final = MergeRule(
    "name",
    within={
        "env": MergeRule("name"),
        "ports": MergeRule("containerPort"),
        "volumeDevices": MergeRule("devicePath"),
        "volumeMounts": MergeRule("mountPath"),
    },
)

_KINDS: Final[Mapping[Kind, Rules]] = {
    POD: {
        "spec": MergeRule(
            within={
                "containers": _CONTAINERS,
                "ephemeralContainers": _CONTAINERS,
                "evictionResponders": MergeRule("name"),
                "hostAliases": MergeRule("ip"),
                "imagePullSecrets": MergeRule("name"),
                "initContainers": _CONTAINERS,
                "resourceClaims": MergeRule("name"),
                "schedulingGates": MergeRule("name"),
                "topologySpreadConstraints": MergeRule("topologyKey"),
                "volumes": MergeRule("name"),
            }
        ),
        "status": MergeRule(
            within={
                "conditions": _CONDITIONS,
                "hostIPs": MergeRule("ip"),
                "podIPs": MergeRule("ip"),
                "resourceClaimStatuses": MergeRule("name"),
            }
        ),
    },
    NODE: {
        "spec": MergeRule(within={"podCIDRs": _SET}),
        "status": MergeRule(within={"addresses": MergeRule("type"), "conditions": _CONDITIONS}),
    },
    NAMESPACE: {"status": MergeRule(within={"conditions": _CONDITIONS})},
    POD_GROUP: {
        "spec": MergeRule(within={"resourceClaims": MergeRule("name")}),
        "status": MergeRule(within={"conditions": _CONDITIONS, "resourceClaimStatuses": MergeRule("name")}),
    },
    COMPOSITE_POD_GROUP: {"status": MergeRule(within={"conditions": _CONDITIONS})},
    PERSISTENT_VOLUME_CLAIM: {"status": MergeRule(within={"conditions": _CONDITIONS})},
    CSI_NODE: {"spec": MergeRule(within={"drivers": MergeRule("name")})},
    RESOURCE_CLAIM: {"status": MergeRule(within={"reservedFor": MergeRule("uid")})},
    DEVICE_TAINT_RULE: {"status": MergeRule(within={"conditions": _CONDITIONS})},
    POD_DISRUPTION_BUDGET: {
        "spec": MergeRule(within={"selector": MergeRule(replaced=True)}),
        "status": MergeRule(within={"conditions": _CONDITIONS}),
    },
}


def merge_rules_of(kind: Kind) -> Rules:
    return {"metadata": _METADATA, **_KINDS.get(kind, {})}


_PLAIN: Final = MergeRule()


def strategic_merge(current: Mapping[str, Any], patch: Mapping[str, Any], rules: Rules) -> dict[str, Any]:
    """Return a copy of `current` with the strategic merge `patch` applied. Raises BadRequest."""
    match patch.get(_DIRECTIVE, "merge"):
        case "delete":
            return {}
        case "replace":
            return dict(_without_directives(patch))
        case "merge":
            pass
        case other:
            raise _unknown_directive_error(other, patch)
    merged = dict(_apply_retain_keys(current, patch))
    for name in _patched_field_names(patch):
        rule = rules.get(name, _PLAIN)
        if name in patch and patch[name] is None:
            merged.pop(name, None)
        elif isinstance(merged.get(name), list):
            merged[name] = _patch_list_with_directives(name, merged[name], patch, rule)
        elif name in patch:
            merged[name] = _patched_value(merged.get(name), patch[name], rule)
    return merged


def _patched_field_names(patch: Mapping[str, Any]) -> list[str]:
    """The fields that `patch` changes, directly or with a directive."""
    named = (
        name.removeprefix(_ORDER).removeprefix(_DELETE)
        for name in patch
        if name not in (_DIRECTIVE, _RETAIN_KEYS)
    )
    return list(dict.fromkeys(named))


def _apply_retain_keys(current: Mapping[str, Any], patch: Mapping[str, Any]) -> Mapping[str, Any]:
    if _RETAIN_KEYS not in patch:
        return current
    keys = patch[_RETAIN_KEYS]
    if not isinstance(keys, list):
        raise BadRequest(_BAD_RETAIN_KEYS)
    retained = {name for name in keys if isinstance(name, str)}
    if any(name not in retained for name in patch if not name.startswith("$")):
        raise BadRequest(_BAD_RETAIN_KEYS)
    return {name: value for name, value in current.items() if name in retained}


def _patched_value(current: Any, value: Any, rule: MergeRule) -> Any:
    if isinstance(current, Mapping) and isinstance(value, Mapping) and not rule.replaced:
        return strategic_merge(current, value, rule.within)
    return _without_directives(value)


def _patch_list_with_directives(
    name: str, current: list[Any], patch: Mapping[str, Any], rule: MergeRule
) -> Any:
    """Apply the deletions, merges and element order that `patch` has for the list field `name`."""
    gone = set(_require_scalar_list(patch.get(_DELETE + name, []), "invalid patch format of primitive list"))
    merged: Any = [item for item in current if isinstance(item, Mapping | list) or item not in gone]
    if name in patch:
        merged = _merged_list(merged, patch[name], rule)
    order = patch.get(_ORDER + name)
    if order is None or not isinstance(merged, list) or not (rule.is_set or rule.key):
        return merged
    if not isinstance(order, list):
        raise BadRequest("invalid patch format of setElementOrder list")
    return _apply_element_order(merged, order, current, rule)


def _merged_list(current: list[Any], value: Any, rule: MergeRule) -> Any:
    if not isinstance(value, list) or not (rule.is_set or rule.key):
        return _without_directives(value)
    if rule.is_set:
        return list(
            dict.fromkeys([*current, *_require_scalar_list(value, "invalid patch format of primitive list")])
        )
    return _merge_items_by_key(current, value, rule)


def _merge_items_by_key(current: list[Any], items: list[Any], rule: MergeRule) -> list[Any]:
    changes = []
    gone = set()
    replaced = False
    for item in items:
        if not isinstance(item, Mapping):
            raise BadRequest("the element in the list is not an object")
        match item.get(_DIRECTIVE):
            case None:
                changes.append(item)
            case "delete":
                gone.add(_require_merge_key(item, rule))
            case "replace":
                replaced = True
            case other:
                raise _unknown_directive_error(other, item)
    if replaced:
        return [_without_directives(item) for item in changes]
    merged = [item for item in current if _merge_key_or_none(item, rule) not in gone]
    places = _first_index_by_key(_merge_key_or_none(item, rule) for item in merged)
    counts: Counter[Hashable] = Counter()
    for item in changes:
        identity = _require_merge_key(item, rule)
        counts[identity] += 1
        if counts[identity] > MAX_SAME_KEY:
            raise BadRequest(
                f"a list of the patch has more than {MAX_SAME_KEY} items with {rule.key} {identity}"
            )
        place = places.setdefault(identity, len(merged))
        if place == len(merged):
            merged.append(_without_directives(item))
        else:
            merged[place] = strategic_merge(merged[place], item, rule.within)
    return merged


def _apply_element_order(
    merged: list[Any], order: list[Any], before: list[Any], rule: MergeRule
) -> list[Any]:
    """Reorder a merged list as a `$setElementOrder` directive specifies.

    Items that the directive omits retain their original order relative to the others. Newly added items go
    after them.
    """
    wanted = _first_index_by_key(_require_merge_key(item, rule) for item in order)
    was = _first_index_by_key(_merge_key_or_none(item, rule) for item in before)
    named = [item for item in merged if _merge_key_or_none(item, rule) in wanted]
    listed = deque(sorted(named, key=lambda item: wanted[_merge_key_or_none(item, rule)]))
    others = deque(item for item in merged if _merge_key_or_none(item, rule) not in wanted)
    result = []
    while listed and others:
        place, other = (was.get(_merge_key_or_none(each[0], rule)) for each in (listed, others))
        first = place is not None and other is not None and place < other
        result.append((listed if first else others).popleft())
    return [*result, *listed, *others]


def _first_index_by_key(identities: Iterable[Hashable]) -> dict[Hashable, int]:
    found: dict[Hashable, int] = {}
    for place, identity in enumerate(identities):
        found.setdefault(identity, place)
    return found


def _require_merge_key(item: Any, rule: MergeRule) -> Hashable:
    identity = _merge_key_or_none(item, rule)
    if identity is None:
        raise BadRequest(f"map: {item} does not contain declared merge key: {rule.key}")
    return identity


def _merge_key_or_none(item: Any, rule: MergeRule) -> Hashable:
    if rule.key is not None:
        item = item.get(rule.key) if isinstance(item, Mapping) else None
    return item if isinstance(item, Hashable) else None


def _require_scalar_list(items: Any, refusal: str) -> Sequence[Any]:
    if not isinstance(items, list) or any(isinstance(item, Mapping | list) for item in items):
        raise BadRequest(refusal)
    return items


def _without_directives(value: Any) -> Any:
    """Return a patch value without `$` directives, null fields, and delete or replace markers in lists."""
    if isinstance(value, Mapping):
        return {
            name: _without_directives(inner)
            for name, inner in value.items()
            if inner is not None and not _is_directive(name)
        }
    if isinstance(value, list):
        return [_without_directives(item) for item in value if not _is_delete_or_replace_item(item)]
    return value


def _is_directive(name: str) -> bool:
    return name in (_DIRECTIVE, _RETAIN_KEYS) or name.startswith((_ORDER, _DELETE))


def _is_delete_or_replace_item(item: Any) -> bool:
    return isinstance(item, Mapping) and item.get(_DIRECTIVE) in ("delete", "replace")


def _unknown_directive_error(directive: Any, patch: Mapping[str, Any]) -> BadRequest:
    return BadRequest(f"unknown patch type '{directive}' in map: {dict(patch)}")
