"""How manifests show which volume, or which node, was chosen for a claim."""

from typing import Any

from ganger.domain.volumes.facts import BOUND_BY_CONTROLLER, SELECTED_NODE, Json, VolumeClaimFacts


def with_claim_ref(volume: Json, claim: VolumeClaimFacts) -> dict[str, Any]:
    """The manifest of `volume`, set aside for `claim`."""
    namespace, _, name = claim.key.partition("/")
    if not volume["spec"].get("claimRef"):
        volume = annotated(volume, BOUND_BY_CONTROLLER, "yes")
    kind = {"apiVersion": "v1", "kind": "PersistentVolumeClaim"}
    reference = {**kind, "name": name, "namespace": namespace, "uid": claim.uid}
    return {**volume, "spec": {**volume["spec"], "claimRef": reference}}


def with_selected_node(claim: Json, node: str) -> dict[str, Any]:
    """The manifest of `claim`, with the node for which its volume is to be made."""
    return annotated(claim, SELECTED_NODE, node)


def annotated(manifest: Json, key: str, value: str) -> dict[str, Any]:
    metadata = manifest["metadata"]
    annotations = {**(metadata.get("annotations") or {}), key: value}
    return {**manifest, "metadata": {**metadata, "annotations": annotations}}
