"""Makes ResourceClaims from the templates that Pods and PodGroups name.

Source: kube-controller-manager 1.37, resourceclaim.
"""

from collections.abc import Iterator, Mapping
from itertools import count
from typing import Any

from ganger.domain import events as ev
from ganger.domain.devices.resource_claims import ENTRY_ANNOTATION, ClaimEntry
from ganger.domain.kube.kinds import POD, POD_GROUP, RESOURCE_CLAIM, RESOURCE_CLAIM_TEMPLATE, Kind
from ganger.domain.objects import Group, Pod
from ganger.domain.state.state import State
from ganger.interpreting.admission.api_types.meta import generated_name
from ganger.worker.batch import Batch
from ganger.worker.controllers.controller import Controller, Dependents, derived_uid, existing_manifest
from ganger.worker.object_views import record_of


class ClaimsFromTemplates(Controller):
    """Creates ResourceClaims from templates, and records them in the status of the Pod or PodGroup."""

    def __init__(self) -> None:
        self._dependents = Dependents()

    @staticmethod
    def is_needed(state: State) -> bool:
        return bool(state.devices.templates)

    def initial_keys(self, state: State) -> Iterator[str]:
        yield from (group.subject for group in state.groups.values() if group.entries)
        yield from (pod.subject for pod in state.pods.values() if pod.spec.entries)

    def keys_for_event(self, state: State, payload: ev.Payload) -> Iterator[str]:
        if isinstance(
            payload,
            ev.PodAdded
            | ev.PodUpdated
            | ev.PodDeleted
            | ev.PodGroupAdded
            | ev.PodGroupUpdated
            | ev.PodGroupDeleted,
        ):
            yield f"{ev.kind_of(payload)}/{payload.key}"
        yield from self._dependents.keys_affected_by(payload)

    def reconcile(self, state: State, batch: Batch, key: str) -> None:
        self._dependents.forget(key)
        owner = record_of(state, *key.split("/", 1))
        if not isinstance(owner, Pod | Group) or is_done_with_devices(owner):
            return
        claim_names = dict(owner.generated)
        for entry in owner.spec.entries if isinstance(owner, Pod) else owner.entries:
            if (
                entry.template
                and self._lacks_claim(state, owner, entry)
                and (name := self._resolve_claim_name(state, batch, owner, entry))
            ):
                claim_names[entry.name] = name
        if claim_names != dict(owner.generated):
            _write_claim_statuses(batch, owner, claim_names)

    def _lacks_claim(self, state: State, owner: Pod | Group, entry: ClaimEntry) -> bool:
        """Return True if the entry's claim was never created or, in a simulated cluster, was deleted."""
        made = dict(owner.generated)
        if made.get(entry.name) is None or state.observed is not None:
            return entry.name not in made
        key = f"{owner.namespace}/{made[entry.name]}"
        self._dependents.add(owner.subject, RESOURCE_CLAIM.name, key)
        return key not in state.devices.claims

    def _resolve_claim_name(
        self, state: State, batch: Batch, owner: Pod | Group, entry: ClaimEntry
    ) -> str | None:
        """The name of the claim for `entry`; None while its template or the group of the Pod is missing."""
        if isinstance(owner, Pod) and owner.group is not None:
            self._dependents.add(owner.subject, POD_GROUP.name, owner.group)
            group = state.groups.get(owner.group)
            if group is None or entry in group.entries:
                return None if group is None else dict(group.generated).get(entry.name)
        key = f"{owner.namespace}/{entry.template}"
        self._dependents.add(owner.subject, RESOURCE_CLAIM_TEMPLATE.name, key)
        template = batch.get(RESOURCE_CLAIM_TEMPLATE.name, key)
        return None if template is None else _ensure_claim(batch, owner, entry, template.get("spec") or {})


def is_done_with_devices(user: Pod | Group) -> bool:
    """Return True for a Pod that has ended, or is deleted while unbound. Always False for a group."""
    return isinstance(user, Pod) and (user.terminal or (user.deletion is not None and user.node is None))


def _ensure_claim(batch: Batch, owner: Pod | Group, entry: ClaimEntry, template: Mapping[str, Any]) -> str:
    """Create the claim unless it exists, and return its name. On a name collision, try another name."""
    uids = (derived_uid(owner.uid, f"{entry.name}/{attempt}") for attempt in count())
    while True:
        uid = next(uids)
        name = generated_name(f"{owner.name}-{entry.name}-", uid)
        found = batch.get(RESOURCE_CLAIM.name, f"{owner.namespace}/{name}")
        if found is None:
            batch.create(
                _claim_manifest(owner, entry, template, name=name, uid=uid), namespace=owner.namespace
            )
        if found is None or found["metadata"]["uid"] == uid:
            return name


def _claim_manifest(
    owner: Pod | Group, entry: ClaimEntry, template: Mapping[str, Any], *, name: str, uid: str
) -> dict[str, Any]:
    kind, template_metadata = _owner_kind(owner), template.get("metadata") or {}
    reference = {"apiVersion": kind.api_version, "kind": kind.name, "name": owner.name, "uid": owner.uid}
    return {
        "apiVersion": RESOURCE_CLAIM.api_version,
        "kind": RESOURCE_CLAIM.name,
        "metadata": {
            "name": name,
            "uid": uid,
            "labels": template_metadata.get("labels"),
            "annotations": {**(template_metadata.get("annotations") or {}), ENTRY_ANNOTATION: entry.name},
            "ownerReferences": [{**reference, "controller": True}],
        },
        "spec": template.get("spec") or {},
    }


def _write_claim_statuses(batch: Batch, owner: Pod | Group, claim_names: Mapping[str, str | None]) -> None:
    kind = _owner_kind(owner)
    stored = existing_manifest(batch, kind, owner.key)
    names = [
        {"name": entry} | ({"resourceClaimName": claim} if claim else {})
        for entry, claim in claim_names.items()
    ]
    status = {**stored.get("status", {}), "resourceClaimStatuses": names}
    batch.replace_without_admission(kind, owner.key, {**stored, "status": status})


def _owner_kind(owner: Pod | Group) -> Kind:
    return POD if isinstance(owner, Pod) else POD_GROUP
