"""Recreate ResourceClaims or their templates so that they ask for less, or delete DeviceTaintRules."""

from collections.abc import Iterator, Sequence
from functools import partial
from itertools import islice
from typing import NamedTuple

from ganger.counterfactuals.cordons import add_toleration
from ganger.counterfactuals.search_context import SearchContext, leave_unchanged
from ganger.counterfactuals.trials import Prover
from ganger.domain.devices.device_objects import DeviceObjects
from ganger.domain.devices.resource_claims import ClaimedDevices, RequestFacts
from ganger.domain.kube.kinds import RESOURCE_CLAIM, RESOURCE_CLAIM_TEMPLATE
from ganger.domain.kube.phrase import ForExisting, Phrase
from ganger.domain.kube.taints import (
    NO_EXECUTE,
    NO_SCHEDULE,
    Taint,
    format_taint,
    indicates_broken_node_or_device,
    is_safe_to_tolerate,
    is_taint_tolerated,
    parse_taint,
)
from ganger.domain.kube.wording import count_noun, first_few, format_pod_names
from ganger.interpreting.findings.edits import DeleteObject, Edit, Manifest, RecreateObjects, Rewrite
from ganger.interpreting.findings.finding import RECREATE, Remedy
from ganger.interpreting.findings.remedy_kinds import Fix, RemedyKind

_MAX_SPECS = 4
_MAX_RULES = 8
_MAX_TAINTS = 3


class _EqualClaims(NamedTuple):
    """ResourceClaims and templates with the same spec; `users` are edits that recreate their Pods."""

    spec: ClaimedDevices
    objects: tuple[tuple[str, str], ...]
    users: tuple[Edit, ...]
    users_text: Phrase

    @property
    def requests(self) -> list[RequestFacts]:
        return [request for alternatives in self.spec.requests for request in alternatives]

    def recreate_remedy(self, kind: RemedyKind, how: str, rewrite: Rewrite) -> Remedy:
        return Remedy(
            kind=kind,
            phrase=(RECREATE, f"{first_few(map(' '.join, self.objects))} {how}", *self.users_text),
            edits=(RecreateObjects((), self.objects, rewrite), *self.users),
            subjects=tuple(map("/".join, self.objects)),
        )


def search_fewer_devices(context: SearchContext, prover: Prover) -> Iterator[Remedy]:
    """Yield a remedy that lowers the device count of one request by as little as is enough."""
    for claims in _waiting_claims_by_spec(context):
        for request in claims.requests[:_MAX_RULES]:
            count = request.count or 1
            found = prover.find_smallest_number(
                count - 1, partial(_lower_device_count_remedy, claims, request.name, count)
            )
            if found is not None and not prover.job_starts_after(claims.users):
                yield found[1]
                return


def search_looser_claims(context: SearchContext, prover: Prover) -> Iterator[Remedy]:
    """Yield a remedy that loosens a ResourceClaim: add a toleration, drop a selector or constraints."""
    for claims in _waiting_claims_by_spec(context):
        for candidate in islice(
            _looser_claim_remedies(claims, _tolerable_device_taints(context.state.devices)), _MAX_RULES
        ):
            proved = prover.prove(candidate)
            if proved is not None and not prover.job_starts_after(claims.users):
                yield proved
                return


def search_other_first_alternative(context: SearchContext, prover: Prover) -> Iterator[Remedy]:
    """Yield a remedy that moves an alternative of `firstAvailable` to the front, so that all members fit."""
    if len(context.waiting_pods) < 2:  # for one Pod, the allocator tries every alternative itself
        return
    for claims in _waiting_claims_by_spec(context):
        later = (each.name for alternatives in claims.spec.requests for each in alternatives[1:])
        for name in islice(later, _MAX_RULES):
            how = f"with the alternative {name} first in firstAvailable"
            proved = prover.prove(claims.recreate_remedy(Fix.REORDER, how, partial(_move_to_front, name)))
            if proved is not None and not prover.job_starts_after(claims.users):
                yield proved
                return


def _move_to_front(name: str, claim: Manifest) -> None:
    parent, _, alternative = name.partition("/")
    request = _requests_by_name(_devices_spec(claim)["requests"])[parent]
    request["firstAvailable"] = sorted(request["firstAvailable"], key=lambda one: one["name"] != alternative)


def _waiting_claims_by_spec(context: SearchContext) -> Iterator[_EqualClaims]:
    """Yield the waiting Pods' unallocated ResourceClaims and claim templates, grouped by equal spec."""
    devices = context.state.devices
    by_spec: dict[ClaimedDevices, list[tuple[str, str]]] = {}
    for pod in context.waiting_pods:
        for entry in pod.spec.entries:
            key = f"{pod.namespace}/{entry.claim or entry.template}"
            if entry.template and key in devices.templates:
                by_spec.setdefault(devices.templates[key], []).append((RESOURCE_CLAIM_TEMPLATE.name, key))
            elif entry.claim and key in devices.claims and devices.claims[key].allocation is None:
                by_spec.setdefault(devices.claims[key].spec, []).append((RESOURCE_CLAIM.name, key))
    for spec, found in islice(by_spec.items(), _MAX_SPECS):
        objects = tuple(dict.fromkeys(found))
        yield _EqualClaims(spec, objects, *_template_user_edits_and_text(context, objects))


def _template_user_edits_and_text(
    context: SearchContext, objects: tuple[tuple[str, str], ...]
) -> tuple[tuple[Edit, ...], Phrase]:
    """Return the edits that recreate the Pods or groups using the claim templates, and their description.

    A changed template affects only Pods and groups that are created afterwards.
    """
    templates = {key.partition("/")[2] for kind, key in objects if kind == RESOURCE_CLAIM_TEMPLATE.name}
    of_group = any(entry.template in templates for group in context.groups for entry in group.entries)
    if of_group and (recreated := context.recreate_entity_edit(leave_unchanged)) is not None:
        step = f", then recreate {context.entity.kind} {context.entity.key} with all its members"
        return (recreated,), (step,)
    if pods := [
        pod for pod in context.waiting_pods if any(one.template in templates for one in pod.spec.entries)
    ]:
        again = ForExisting(f", then recreate {format_pod_names(pods)}", is_about_pods=True)
        return (context.recreate_pods_edit(pods, leave_unchanged),), (again,)
    return (), ()


def _lower_device_count_remedy(claims: _EqualClaims, request: str, count: int, by: int) -> Remedy:
    how = f"with {count_noun(count - by, 'device')} instead of {count} in request {request}"
    return claims.recreate_remedy(
        Fix.LOWER_REQUEST, how, _rewrite_for_device_request(request, lambda one: one.update(count=count - by))
    )


def _looser_claim_remedies(claims: _EqualClaims, taints: list[Taint]) -> Iterator[Remedy]:
    for request in claims.requests:
        for taint in [one for one in taints if not is_taint_tolerated(one, request.tolerations)][
            :_MAX_TAINTS
        ]:
            how = f"with a toleration of the taint {format_taint(taint)} in request {request.name}"
            yield claims.recreate_remedy(
                Fix.TOLERATE, how, _rewrite_for_device_request(request.name, partial(add_toleration, taint))
            )
        for text in request.selectors:
            how = f"without the selector `{' '.join(text.split())}` in request {request.name}"
            yield claims.recreate_remedy(
                Fix.DROP_CONSTRAINT,
                how,
                _rewrite_for_device_request(request.name, partial(_remove_selector, text)),
            )
    if claims.spec.constraints:
        how = f"without constraints on {first_few(one.attribute for one in claims.spec.constraints)}"
        yield claims.recreate_remedy(
            Fix.DROP_CONSTRAINT, how, lambda claim: _devices_spec(claim).pop("constraints", None)
        )


def _tolerable_device_taints(objects: DeviceObjects) -> list[Taint]:
    """Return the NoSchedule and NoExecute device taints that are safe to tolerate: they mark no fault."""
    devices = (device for one in objects.pools.slices.values() for device in one.devices)
    taints = {parse_taint(taint) for device in devices for taint in device.get("taints") or ()}
    taints.update(rule.taint for rule in objects.taint_rules.values())
    repelling = (taint for taint in taints if taint.effect in (NO_SCHEDULE, NO_EXECUTE))
    return sorted(filter(is_safe_to_tolerate, repelling), key=format_taint)


def _remove_selector(text: str, request: Manifest) -> None:
    request["selectors"] = [one for one in request.get("selectors") or () if one["cel"]["expression"] != text]


def _rewrite_for_device_request(name: str, change: Rewrite) -> Rewrite:
    """Return a function that applies `change` to the named device request of a claim or template."""
    parent, _, alternative = name.partition("/")

    def rewrite(claim: Manifest) -> None:
        request = _requests_by_name(_devices_spec(claim)["requests"])[parent]
        change(
            _requests_by_name(request["firstAvailable"])[alternative] if alternative else request["exactly"]
        )

    return rewrite


def _requests_by_name(requests: list[Manifest]) -> dict[str, Manifest]:
    return {request["name"]: request for request in requests}


def _devices_spec(claim: Manifest) -> Manifest:
    spec = claim["spec"] if claim["kind"] == RESOURCE_CLAIM.name else claim["spec"]["spec"]
    devices: Manifest = spec["devices"]
    return devices


def search_taint_rule_deletions(context: SearchContext, prover: Prover) -> Iterator[Remedy]:
    rules = sorted(context.state.devices.taint_rules) if context.waiting_claims.any_devices else []
    proved = prover.find_fewest_items(rules, lambda names: _delete_taint_rules_remedy(context, names))
    if proved is not None:
        yield proved


def _delete_taint_rules_remedy(context: SearchContext, names: Sequence[str]) -> Remedy:
    rules = context.state.devices.taint_rules
    first = (
        "repair the devices, then "
        if any(indicates_broken_node_or_device(rules[name].taint) for name in names)
        else ""
    )
    return Remedy(
        kind=Fix.UNTAINT_DEVICES,
        phrase=(f"{first}delete {first_few(f'DeviceTaintRule {name}' for name in names)}",),
        edits=tuple(DeleteObject("DeviceTaintRule", name) for name in names),
        subjects=tuple(f"DeviceTaintRule/{name}" for name in names),
    )
