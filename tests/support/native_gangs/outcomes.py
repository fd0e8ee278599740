"""What a scheduler has left in a cluster, up to ties: equal Pods have no names, and nodes only their rack."""

import json
from collections import Counter
from collections.abc import Iterable

from ganger.testing.manifests import Manifest

type Outcome = list[Manifest]

_SCHEDULED_KINDS = ("CompositePodGroup", "Pod", "PodGroup")


def outcome_of(objects: Iterable[Manifest], removed: Iterable[Manifest]) -> Outcome:
    """`removed` has the Pods that the kubelets have removed so far, as they were then."""
    fates = [_fate(each) for each in objects if each["kind"] in _SCHEDULED_KINDS]
    fates += [
        _fate(each) | {"phase": "Removed"} for each in removed if "DisruptionTarget" in _conditions(each)
    ]
    return _counted(fates)


def _fate(manifest: Manifest) -> Manifest:
    metadata, spec, status = manifest["metadata"], manifest["spec"], manifest.get("status", {})
    fate = {
        "kind": manifest["kind"],
        "of": _gang_of(manifest),
        "phase": "Terminating" if "deletionTimestamp" in metadata else status.get("phase"),
        "rack": spec.get("nodeName", "")[:1],
        "nominated": status.get("nominatedNodeName", "")[:1],
        "conditions": _conditions(manifest),
    }
    return {name: value for name, value in fate.items() if value}


def _gang_of(manifest: Manifest) -> str:
    """The Job controller makes up the names of its Pods and groups."""
    metadata = manifest["metadata"]
    jobs = (each["name"] for each in metadata.get("ownerReferences", ()) if each["kind"] == "Job")
    return next(jobs, manifest["spec"].get("schedulingGroup", {}).get("podGroupName", metadata["name"]))


def _conditions(manifest: Manifest) -> dict[str, list[str]]:
    return {
        each["type"]: [each.get(part) or "" for part in ("status", "reason", "message")]
        for each in manifest.get("status", {}).get("conditions", ())
    }


def _counted(fates: Iterable[Manifest]) -> Outcome:
    counts = Counter(json.dumps(each, sort_keys=True) for each in fates)
    return [{"count": count, **json.loads(fate)} for fate, count in sorted(counts.items())]
