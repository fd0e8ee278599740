"""The simulated ephemeral volume controller: a claim for each ephemeral volume, as long as its Pod exists.

Source: Kubernetes 1.37, the ephemeral volume controller and the garbage collector.
"""

from collections.abc import Iterable
from copy import deepcopy
from typing import Any

from ganger.domain import events as ev
from ganger.domain.kube.kinds import PERSISTENT_VOLUME_CLAIM, POD
from ganger.domain.objects import Pod
from ganger.domain.state.state import State
from ganger.domain.volumes.facts import Json
from ganger.worker.batch import Batch
from ganger.worker.controllers.controller import Controller, derived_uid, existing_manifest


class EphemeralVolumeController(Controller):
    """Creates and deletes the claims of ephemeral volumes. Its keys are `namespace/<pod>-<volume>`."""

    def __init__(self) -> None:
        self._claims_of: dict[str, list[str]] = {}
        """By the key of the Pod, since the event of its deletion does not name them."""

    @staticmethod
    def is_needed(state: State) -> bool:
        return bool(state.volumes.claims) or state.claims.any_pod_uses_claims or state.observed is not None

    def initial_keys(self, state: State) -> Iterable[str]:
        wanted = [
            key
            for pod in state.pods.values()
            if pod.spec.volumes is not None
            for key in self._track_pod_claims(pod)
        ]
        if state.observed is not None:  # a claim or an owner that is missing may only be unread
            return ()
        return sorted({*wanted, *(key for key, claim in state.volumes.claims.items() if claim.owner_uid)})

    def keys_for_event(self, state: State, payload: ev.Payload) -> Iterable[str]:
        match payload:
            case ev.PodAdded() if payload.key in state.pods:
                return self._track_pod_claims(state.pods[payload.key])
            case ev.PodDeleted():
                return self._claims_of.pop(payload.key, ())
            case ev.PersistentVolumeClaimDeleted():
                return (payload.key,)
            case _:
                return ()

    def _track_pod_claims(self, pod: Pod) -> list[str]:
        uses = () if pod.spec.volumes is None else pod.spec.volumes.claims
        if keys := [use.claim_key_for_pod(pod.key) for use in uses if use.ephemeral]:
            self._claims_of[pod.key] = keys
        return keys

    def reconcile(self, state: State, batch: Batch, key: str) -> None:
        # The name of the Pod ends at one of the hyphens.
        prefixes = (key[:end] for end, letter in enumerate(key) if letter == "-")
        pods = [state.pods[prefix] for prefix in prefixes if prefix in state.pods]
        if (claim := state.volumes.claims.get(key)) is None:
            asking = (pod for pod in pods if key in self._claims_of.get(pod.key, ()) and pod.deletion is None)
            if (owner := next(asking, None)) is not None:
                batch.create(
                    _ephemeral_claim_manifest(batch, owner, key.removeprefix(f"{owner.key}-")),
                    namespace=owner.namespace,
                )
        elif not claim.deleting and _is_orphan(
            state, existing_manifest(batch, PERSISTENT_VOLUME_CLAIM, key)["metadata"]
        ):
            batch.delete(PERSISTENT_VOLUME_CLAIM, key)


def _is_orphan(state: State, metadata: Json) -> bool:
    """Whether the only owner of an object is a Pod that no longer exists."""
    match metadata.get("ownerReferences"):
        case [{"kind": "Pod", "name": name, "uid": uid}]:
            pod = state.pods.get(f"{metadata['namespace']}/{name}")
            return pod is None or pod.uid != uid
        case _:
            return False


def _ephemeral_claim_manifest(batch: Batch, pod: Pod, volume: str) -> dict[str, Any]:
    volumes = existing_manifest(batch, POD, pod.key)["spec"]["volumes"]
    source = next(
        each["ephemeral"] for each in volumes if "ephemeral" in each and (each.get("name") or "") == volume
    )
    template = deepcopy(source.get("volumeClaimTemplate") or {})
    owner = {"apiVersion": "v1", "kind": POD.name, "name": pod.name, "uid": pod.uid}
    metadata = {
        **(template.get("metadata") or {}),
        "name": f"{pod.name}-{volume}",
        "uid": derived_uid(pod.uid, f"volume/{volume}"),
        "ownerReferences": [{**owner, "controller": True, "blockOwnerDeletion": True}],
    }
    return {
        "apiVersion": "v1",
        "kind": PERSISTENT_VOLUME_CLAIM.name,
        "metadata": metadata,
        "spec": template.get("spec"),
    }
