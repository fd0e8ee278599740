"""Turns a saved cluster into one with a backlog, by copying the jobs that have no Pod on a node."""

import json
import re

_JOB_GROUPS = re.compile(r"batch|apps|jobset|leaderworkerset|ray|kubeflow|trainer|workload\.codeflare")


def as_sweep(objects, copies):
    """`objects`, and so many `copies` of each such job with all that it owns, and with their Events."""
    result = list(objects)
    for top in objects:
        if top["metadata"].get("ownerReferences") or not _JOB_GROUPS.match(top["apiVersion"]):
            continue
        own = _owned_by(top, objects)
        if "uid" in top["metadata"] and not any((each.get("spec") or {}).get("nodeName") for each in own):
            for number in range(copies):
                result += _renamed_copies(own, top["metadata"]["name"], f"c{number}")
    return result


def _owned_by(top, objects):
    own = [top]
    for owner in own:
        uid = owner["metadata"].get("uid")
        own += [each for each in objects if uid in _referenced_uids(each) and each not in own]
    return own


def _referenced_uids(manifest):
    subject = manifest.get("involvedObject") or manifest.get("regarding")
    references = [subject] if subject else manifest["metadata"].get("ownerReferences") or ()
    return [each["uid"] for each in references if "uid" in each]


def _renamed_copies(own, name, mark):
    """The name of the job is part of the names of its objects, and of labels and messages."""
    uids = sorted(
        {each["metadata"]["uid"] for each in own if "uid" in each["metadata"]}, key=len, reverse=True
    )
    names = sorted({name, *(each["metadata"]["name"] for each in own)}, key=len, reverse=True)
    words = "|".join(map(re.escape, (*uids, *names)))
    copies = json.loads(re.sub(rf'(?<![\w.-])({words})(?![\w-]|":)', rf"{mark}-\1", json.dumps(own)))
    for copy, manifest in zip(copies, own, strict=True):
        if "namespace" in manifest["metadata"]:
            copy["metadata"]["namespace"] = manifest["metadata"]["namespace"]
    return copies
